/* The steps of setup that only the appliance has: modules, partitions, addresses. See setup.h. */
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "init/setup/setup_int.h"
#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/early.h"
#include "kernel-glue/boot/machine.h"
#include "kernel-glue/boot/modules.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/route.h"
#include "port/crypto.h"
#include "port/file.h"
#include "port/net_prefix.h"

enum { FIND_DISK_MS = 10000 };

/* ---- modules ---- */

/* What pods and services need whatever the machine: no device asks for these. The first set is what
 * the node's network is set up with and every pod needs; of the second nothing is used before there
 * are pods: sticky services, IPv6 ones, flows to forget. */
static const char *const container_modules[] = {
    "bridge",  "nf_tables",  "nft_chain_nat", "nft_masq", "nft_nat",     "nft_numgen", "nft_reject_ipv4",
    "nft_fib_ipv4", "veth", "overlay", NULL,
};
static const char *const later_modules[] = {
    "nf_conntrack_netlink", "nft_hash", "nft_reject_ipv6", "nft_fib_ipv6", NULL,
};

static int load_all(struct modules *m, const char *const *names, struct err *err)
{
    int rc = 0;
    for (; *names; names++) {
        struct err why = {0};
        if (modules_load(m, *names, &why) == 0)
            continue;
        log_warn("%s", why.text);
        rc = err_set(err, E_NOT_FOUND, "some modules for pods are missing");
    }
    return rc;
}

/* A disk and a card are there, so the cluster can start: the answer says that the rest is left. */
static void load_virtio(struct setup *s, struct modules *m)
{
    char card[16];
    modules_load_for_virtio(m);
    machine_cards_up();
    if (disks_any() && machine_wired_card(card))
        imsg_put_u64(s->result, TAG_STEP_FIRST, 1);
    else
        modules_load_for_devices(m);
}

int setup_modules(struct setup *s, struct err *err)
{
    struct modules m;
    int rc = modules_open(&m, err);
    if (rc < 0 || s->argc < 2)
        return rc < 0 ? rc : err_set(err, E_INVALID, "modules wants a set");
    struct str set = str_of(s->argv[1]);
    if (str_is(set, "virtio"))
        load_virtio(s, &m);
    else if (str_is(set, "devices"))
        modules_load_for_devices(&m);
    else
        rc = load_all(&m, str_is(set, "later") ? later_modules : container_modules, err);
    machine_cards_up();
    early_limits(); /* some settings are there only with their module */
    modules_close(&m);
    return rc;
}

/* ---- the state partition ---- */

static int load_file_system(const char *name)
{
    struct modules m;
    struct err err = {0};
    int rc = modules_open(&m, &err);
    if (rc < 0)
        return rc;
    rc = modules_load(&m, name, &err);
    modules_close(&m);
    return rc; /* without it the mount says what is missing */
}

int setup_state(struct setup *s, struct err *err)
{
    struct disk_partition p;
    struct err grown = {0}, uncounted = {0};
    int rc = load_file_system("ext4");
    (void)!load_file_system("quota_v2"); /* without it, an ext4 with quotas cannot be mounted */
    if (s->argc < 2)
        return err_set(err, E_INVALID, "state wants a directory");
    rc = disks_find("KEELSON-STATE", FIND_DISK_MS, &p, err);
    if (rc < 0)
        return rc;
    /* A disk that cannot be grown is still a disk. */
    if (disks_grow_partition(&p, &grown) < 0)
        log_warn("%s", grown.text);
    /* Disks of earlier images count no projects, and refuse the option. */
    rc = disks_mount(&p, "ext4", s->argv[1], false, "errors=remount-ro,prjquota", &uncounted);
    return rc == 0 ? 0 : disks_mount(&p, "ext4", s->argv[1], false, "errors=remount-ro", err);
}

/* The mounted state partition gets all of its disk. */
int setup_grow(struct setup *s, struct err *err)
{
    struct disk_partition p;
    if (s->argc < 2)
        return err_set(err, E_INVALID, "grow wants a directory");
    int rc = disks_find("KEELSON-STATE", FIND_DISK_MS, &p, err);
    return rc < 0 ? rc : disks_grow_ext4(&p, s->argv[1], err);
}

/* ---- the ESP ---- */

static int mount_esp(bool read_only, struct err *err)
{
    const struct timespec nap = {0, 20 * 1000 * 1000};
    struct disk_partition p;
    int rc = -E_IO;
    /* More than once: much happens at the same time in these first moments. */
    for (int i = 0; i < 25 && rc < 0; i++) {
        (void)load_file_system("vfat");
        (void)load_file_system("nls_cp437");
        (void)load_file_system("nls_ascii");
        if ((rc = disks_find("KEELSON-ESP", FIND_DISK_MS, &p, err)) < 0)
            return rc;
        if ((rc = disks_mount(&p, "vfat", "/esp", read_only, "umask=0077", err)) < 0)
            nanosleep(&nap, NULL);
    }
    /* Not found means that there is no ESP, or no file on it: never that it cannot be read. */
    return rc == -E_NOT_FOUND ? -(err->code = E_IO) : rc;
}

int setup_config_esp(struct setup *s, struct err *err)
{
    int fd = -1, rc = mount_esp(true, err);
    if (rc < 0)
        return rc;
    rc = file_open(FILE_HERE, "/esp/keelson.yaml", &fd, err);
    /* Read to memory: the ESP is let go before anything of it is looked at. */
    if (rc == 0) {
        CLEANUP_FREE char *text = mem_alloc(CONFIG_TEXT_MOST);
        size_t n = 0;
        rc = text ? file_read_fd(fd, text, CONFIG_TEXT_MOST, &n, err) : err_set(err, E_NOMEM, "out of memory");
        close(fd);
        fd = -1;
        if (rc == 0)
            rc = file_memory("keelson.yaml", str_make(text, n), &fd, err);
        if (text)
            mem_wipe(text, CONFIG_TEXT_MOST);
    }
    int released = disks_unmount("/esp");
    if (released < 0)
        log_warn("/esp: %s", err_text(released));
    return rc < 0 ? rc : setup_parse_config(s, fd, "keelson.yaml", err);
}

int setup_deliver_esp(struct setup *s, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(CONFIG_TEXT_MOST);
    size_t n;
    int rc = text ? mount_esp(false, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc;
    rc = file_read_fd(s->fd, text, CONFIG_TEXT_MOST, &n, err);
    if (rc == 0)
        rc = file_write_atomic(FILE_HERE, "/esp/admin.kubeconfig", str_make(text, n), 0600, err);
    mem_wipe(text, CONFIG_TEXT_MOST);
    int released = disks_unmount("/esp");
    return rc < 0 ? rc : released;
}

int setup_open_esp(struct setup *s, struct err *err)
{
    char path[START_PATH + 8];
    int fd = -1, rc = s->argc < 2 ? err_set(err, E_INVALID, "open-esp wants a file") : mount_esp(true, err);
    if (rc < 0)
        return rc;
    snprintf(path, sizeof path, "/esp/%s", s->argv[1]);
    rc = file_open(FILE_HERE, path, &fd, err);
    if (rc == 0)
        imsg_put_fd(s->result, fd); /* lives until this process ends */
    int released = disks_let_go("/esp");
    return rc < 0 ? rc : released;
}
