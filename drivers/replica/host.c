/* The module and the programs: those of the system image, or of a Linux host. */
#include <fcntl.h>
#include <unistd.h>

#include "drivers/boot/system_image.h"
#include "drivers/replica/replica_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

/* No such program exists, so each call of a handler fails, and a suspension lasts. */
#define NO_HELPER "disabled"
#define MODULE    "/sys/module/drbd"
#define HELPER    MODULE "/parameters/usermode_helper"
#define NEEDS_8_4 "this host has DRBD 9; remove it, so that the kernel's own module is used"

enum { LINE_BYTES = 1024, WORDS_MAX = 32, OUTPUT_BYTES = 16 * 1024 };

int replica_host_find(const struct replica_job *job, const char *tool,
                      char ret_path[REPLICA_WORD_BYTES])
{
    static const char *const directories[] = {SYSTEM_DIR "/sbin", "/usr/sbin", "/sbin",
                                              "/usr/lib/drbd", "/lib/drbd"};
    for (size_t i = 0; i < sizeof directories / sizeof directories[0]; i++) {
        STR_MUST_FORMAT(ret_path, REPLICA_WORD_BYTES, "%s/%s", directories[i], tool);
        if (access(ret_path, X_OK) == 0)
            return 0;
    }
    return err_set(job->err, E_UNSUPPORTED,
                   "this host lacks %s; install drbd-utils, e2fsprogs and kmod", tool);
}

/* A tool must not act after its call has ended. */
static bool die_with_parent(const void *ctx)
{
    (void)ctx;
    process_die_with_parent();
    return true;
}

int replica_host_run(const struct replica_job *job, struct buf *out, const char *format, ...)
{
    char line[LINE_BYTES], path[REPLICA_WORD_BYTES];
    const char *argv[WORDS_MAX + 1] = {0};
    CLEANUP_BUF struct buf own;
    va_list arguments;
    buf_init(&own, OUTPUT_BYTES);
    out = out ? out : &own;
    va_start(arguments, format);
    STR_MUST_FIT(str_vformat(line, sizeof line, format, arguments));
    va_end(arguments);
    size_t count = 0;
    for (char *rest = line; rest; count++) {
        ASSERT(count < WORDS_MAX);
        argv[count] = strsep(&rest, " ");
    }
    const struct subprocess tool = {
        .path = path,
        .argv = argv,
        .env = (const char *[]){NULL},
        .streams = {SUBPROCESS_NULL, SUBPROCESS_CAPTURE, SUBPROCESS_CAPTURE},
        .prepare = die_with_parent};
    ++*job->progress;
    int rc = replica_host_find(job, argv[0], path);
    if (rc < 0 || (rc = subprocess_run(&tool, out, job->err)) <= 0)
        return rc;
    for (char *c = out->data; c && c < out->data + out->len; c++)
        *c = *c == '\n' ? ' ' : *c;
    return err_set(job->err, E_IO, "%s %s exited with status %d: " STR_FMT, argv[0], argv[1], rc,
                   STR_ARG(str_trim(buf_str(out))));
}

static bool has_own_resources(void)
{
    CLEANUP_FD const int fd = open("/etc/drbd.d", O_PATH | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : path_open_dir(fd, ".");
    bool found = false;
    for (const char *name; dir && !found && (name = path_next_name(dir));)
        found = str_ends(str_of(name), STR(".res"));
    if (dir)
        closedir(dir);
    return found;
}

static bool starts_with(const char *path, const char *prefix)
{
    char text[128];
    size_t n;
    return file_read(FILE_HERE, path, text, sizeof text, &n, NULL) == 0 &&
           str_starts(str_of(text), str_of(prefix));
}

/* Only the initial network namespace has this setting. */
static bool is_in_initial_namespaces(void)
{
    return process_is_real_root() &&
           file_exists(FILE_HERE, "/proc/sys/net/core/netdev_max_backlog");
}

bool replica_host_has_own_module(void)
{
    return is_in_initial_namespaces() && starts_with(MODULE "/version", "8.4.") &&
           starts_with(HELPER, NO_HELPER "\n");
}

/* Without one, it has two short lines. */
static bool has_devices(void)
{
    char text[128];
    size_t n;
    return file_read(FILE_HERE, "/proc/drbd", text, sizeof text, &n, NULL) < 0 ||
           strstr(text, " cs:");
}

/* NULL if there is none. */
static const char *find_obstacle(const struct replica_job *job)
{
    if (!is_in_initial_namespaces())
        return "DRBD does not work in a network or user namespace; run the node on the host itself";
    if (has_own_resources())
        return "this host uses DRBD itself; remove /etc/drbd.d/*.res, or use other nodes";
    if (replica_host_has_own_module())
        return NULL;
    if (starts_with(MODULE "/version", "8.4."))
        return has_devices() ? "this host uses DRBD itself; remove the devices in /proc/drbd, or "
                               "use other nodes"
                             : NULL;
    if (file_exists(FILE_HERE, "/proc/drbd"))
        return NEEDS_8_4;
    if (replica_host_run(job, NULL, "modprobe -n drbd") < 0)
        return "the kernel lacks the module drbd; install the running kernel's extra modules";
    return replica_host_run(job, NULL, "modprobe -n drbd_transport_tcp") == 0 ? NEEDS_8_4 : NULL;
}

int replica_host_check(const struct replica_job *job)
{
    static const char *const tools[] = {"drbdsetup-84", "drbdmeta", "mke2fs", "e2fsck", "modprobe"};
    char path[REPLICA_WORD_BYTES];
    for (size_t i = 0; i < sizeof tools / sizeof tools[0]; i++)
        if (replica_host_find(job, tools[i], path) < 0)
            return -E_UNSUPPORTED;
    const char *obstacle = find_obstacle(job);
    err_clear(job->err);
    return obstacle ? err_set(job->err, E_UNSUPPORTED, "%s", obstacle) : 0;
}

/* minor_count only sizes the pools of pages. The module may be loaded already: Debian's drbd-utils
 * has that done at each boot. */
int replica_host_load_module(const struct replica_job *job)
{
    int rc = replica_host_check(job);
    if (rc < 0 || replica_host_has_own_module())
        return rc;
    if ((rc = replica_host_run(job, NULL, "modprobe drbd minor_count=1")) < 0 ||
        (rc = replica_host_check(job)) < 0)
        return rc;
    return file_put(HELPER, NO_HELPER, job->err);
}
