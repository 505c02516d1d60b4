/* The ports that the kubelet is linked with: a machine that uses what the test says, and no keys.
 */
#include "fake_world.h"
#include "lib/port/file.h"
#include "lib/port/pod_key.h"
#include "lib/port/probe_image.h"

struct machine_usage fake_machine;
struct machine_memory fake_memory;
char fake_placements[4096];

void machine_memory_read(struct machine_memory *ret_memory)
{
    *ret_memory = fake_memory;
}

/* Two NUMA nodes with 4 GiB and four cores each; CPU n + 8 is the second thread of core n. */
int machine_layout_read(struct machine_layout *ret_layout, struct err *err)
{
    (void)err;
    *ret_layout =
        (struct machine_layout){.all = {{{0xffff}}, {{4LL << 30, 4LL << 30}}}, .nodes = 3};
    for (uint8_t cpu = 0; cpu < 16; cpu++) {
        ret_layout->core[cpu] = cpu % 8;
        ret_layout->node[cpu] = cpu % 8 / 4;
    }
    return 0;
}

int file_read(int at_fd, const char *path, char *buffer, size_t size, size_t *ret_n,
              struct err *err)
{
    (void)at_fd;
    if (!cstr_eq(path, "placement.json") || !fake_placements[0] ||
        !str_copy(buffer, size, str_of(fake_placements)))
        return err_set(err, E_NOT_FOUND, "no such file");
    *ret_n = strlen(buffer);
    return 0;
}

int file_write_atomic(int at_fd, const char *path, struct str content, mode_t mode, struct err *err)
{
    (void)at_fd, (void)mode;
    if (cstr_eq(path, "placement.json") &&
        !str_copy(fake_placements, sizeof fake_placements, content))
        return err_set(err, E_IO, "no room");
    return 0;
}

int machine_usage_read(int dir_fd, struct machine_usage *ret_usage)
{
    (void)dir_fd;
    *ret_usage = fake_machine;
    return 0;
}

int pod_key_new(const char *type, struct pod_key **ret_key)
{
    (void)type, (void)ret_key;
    return -E_UNSUPPORTED;
}

void pod_key_free(struct pod_key *k)
{
    (void)k;
}

int pod_key_make(struct pod_key *k)
{
    (void)k;
    return -E_UNSUPPORTED;
}

struct str pod_key_private(const struct pod_key *k)
{
    (void)k;
    return STR("");
}

struct str pod_key_request(const struct pod_key *k)
{
    return pod_key_private(k);
}

int probe_image_open(int *ret_fd, struct err *err)
{
    (void)err;
    *ret_fd = -1; /* the fake runtime reads no archive */
    return 0;
}
