/* See offloads.h. */
#include "kernel-glue/boot/offloads.h"

#include <fnmatch.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <linux/ethtool.h>
#include <linux/sockios.h>

#include "lib/base/str_buffer.h"

/* The kernel keeps features in 64 bits, and passes them in blocks of 32. */
enum { FEATURES = 64, BLOCKS = 2, BLOCK_BITS = 32 };

static const struct {
    const char *short_name, *long_name, *pattern;
} groups[] = {
    {"rx", "rx-checksumming", "rx-checksum"},
    {"tx", "tx-checksumming", "tx-checksum-*"},
    {"sg", "scatter-gather", "tx-scatter-gather*"},
    {"tso", "tcp-segmentation-offload", "tx-tcp*-segmentation"},
    {"gso", "generic-segmentation-offload", "tx-generic-segmentation"},
    {"gro", "generic-receive-offload", "rx-gro"},
    {"lro", "large-receive-offload", "rx-lro"},
    {"rxvlan", "rx-vlan-offload", "rx-vlan-hw-parse"},
    {"txvlan", "tx-vlan-offload", "tx-vlan-hw-insert"},
    {"ntuple", "ntuple-filters", "rx-ntuple-filter"},
    {"rxhash", "receive-hashing", "rx-hashing"},
};

static int ethtool(const char *interface, void *command, struct err *err)
{
    struct ifreq request = {.ifr_data = command};
    STR_MUST_COPY(request.ifr_name, sizeof request.ifr_name, str_of(interface));
    const int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const int rc =
        fd < 0 || ioctl(fd, SIOCETHTOOL, &request) < 0 ? err_set_errno(err, "ethtool request") : 0;
    if (fd >= 0)
        close(fd);
    return rc;
}

/* The kernel writes all names, whatever room the caller has. */
static int check_count(const char *interface, struct err *err)
{
    union {
        struct ethtool_sset_info head;
        char bytes[sizeof(struct ethtool_sset_info) + sizeof(uint32_t)];
    } info = {.head = {.cmd = ETHTOOL_GSSET_INFO, .sset_mask = 1U << ETH_SS_FEATURES}};
    const int rc = ethtool(interface, &info, err);
    if (rc == 0 && (!info.head.sset_mask || info.head.data[0] > FEATURES))
        return err_set(err, E_UNSUPPORTED, "the kernel has more than %d offloads", FEATURES);
    return rc;
}

int offloads_find(const char *interface, const char *name, uint64_t *ret_bits, struct err *err)
{
    union {
        struct ethtool_gstrings head;
        char bytes[sizeof(struct ethtool_gstrings) + (size_t)FEATURES * ETH_GSTRING_LEN + 1];
    } names = {.bytes = ""};
    const char *pattern = name;
    uint64_t bits = 0;
    names.head = (struct ethtool_gstrings){.cmd = ETHTOOL_GSTRINGS, .string_set = ETH_SS_FEATURES};
    int rc = check_count(interface, err);
    if (rc < 0 || (rc = ethtool(interface, &names, err)) < 0)
        return rc;
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++)
        if (cstr_eq(name, groups[i].short_name) || cstr_eq(name, groups[i].long_name))
            pattern = groups[i].pattern;
    for (size_t i = 0; i < names.head.len; i++)
        if (fnmatch(pattern, (const char *)names.head.data + i * ETH_GSTRING_LEN, 0) == 0)
            bits |= UINT64_C(1) << i;
    if (!bits)
        return err_set(err, E_NOT_FOUND, "the kernel has no offload %s", name);
    *ret_bits = bits;
    return 0;
}

int offloads_get(const char *interface, struct offloads *ret_offloads, struct err *err)
{
    union {
        struct ethtool_gfeatures head;
        char bytes[sizeof(struct ethtool_gfeatures) +
                   BLOCKS * sizeof(struct ethtool_get_features_block)];
    } get = {.bytes = ""};
    get.head = (struct ethtool_gfeatures){.cmd = ETHTOOL_GFEATURES, .size = BLOCKS};
    const int rc = ethtool(interface, &get, err);
    if (rc < 0)
        return rc;
    *ret_offloads = (struct offloads){0};
    for (unsigned i = 0; i < BLOCKS; i++) {
        const struct ethtool_get_features_block *block = &get.head.features[i];
        ret_offloads->changeable |= (uint64_t)block->available << i * BLOCK_BITS;
        ret_offloads->requested |= (uint64_t)block->requested << i * BLOCK_BITS;
        ret_offloads->active |= (uint64_t)block->active << i * BLOCK_BITS;
    }
    return 0;
}

int offloads_request(const char *interface, uint64_t mask, uint64_t bits, struct err *err)
{
    union {
        struct ethtool_sfeatures head;
        char bytes[sizeof(struct ethtool_sfeatures) +
                   BLOCKS * sizeof(struct ethtool_set_features_block)];
    } set = {.head = {.cmd = ETHTOOL_SFEATURES, .size = BLOCKS}};
    for (unsigned i = 0; i < BLOCKS; i++)
        set.head.features[i] =
            (struct ethtool_set_features_block){.valid = (uint32_t)(mask >> i * BLOCK_BITS),
                                                .requested = (uint32_t)(bits >> i * BLOCK_BITS)};
    return ethtool(interface, &set, err);
}
