/* See replica.h. */
#include <limits.h>
#include <unistd.h>

#include "drivers/replica/replica_int.h"
#include "drivers/rules/replica_filter.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/field.h"
#include "lib/port/data_disk.h"

/*
 * A peer is dead after two ping intervals (s) and a ping's timeout (0.1 s); its kernel responds to
 * pings without its disk. A peer whose disk hangs is dropped after ko-count timeouts (0.1 s).
 */
#define NET_OPTIONS                                                                          \
    "--protocol=C --ping-int=2 --ping-timeout=30 --timeout=50 --ko-count=6 --connect-int=2 " \
    "--socket-check-timeout=%d --cram-hmac-alg=sha256 --after-sb-0pri=disconnect "           \
    "--after-sb-1pri=disconnect --after-sb-2pri=disconnect"
_Static_assert((2 * 2 + 3) * 1000 < REPLICA_DETECTION_MS, "see NET_OPTIONS");

#define DEVICE_MAX_BYTES ((int64_t)1 << 49)

enum { DEMOTE_ROUNDS = 10 };

enum member { NAME = 1, DIRECTORY = 2, SIZE = 4, STATE = 8 };

static int run(const struct replica_job *job, const char *command, const char *option)
{
    return replica_host_run(job, NULL, "drbdsetup-84 %s %u%s", command, job->minor, option);
}

static int no_copy(const struct replica_job *job)
{
    return err_set(job->err, E_NOT_FOUND, "there is no copy of %s in %s", job->call->name,
                   job->call->directory);
}

static int open_copy(const struct replica_job *job, bool create, struct replica_copy *copy)
{
    const int rc = replica_copy_open(job, create, copy);
    return rc == 0 && !create && !copy->exists ? no_copy(job) : rc;
}

/* ---- reading ---- */

static int read_generation(const struct replica_job *job, const struct replica_copy *copy,
                           uint64_t *ret_generation)
{
    uint64_t ids[REPLICA_IDS];
    struct drbd_status s;
    int rc = replica_device_status(job, &s);
    if (rc < 0 || s.link == DRBD_UNCONFIGURED || (rc = replica_device_check_name(job)) < 0 ||
        !copy->exists || !drbd_is_in_sync(&s))
        return rc;
    if ((rc = replica_device_ids(job, ids)) < 0 || ids[REPLICA_ID_BITMAP])
        return rc;
    *ret_generation = str_hash_stable(str_make(ids, sizeof ids)) | 1;
    return 0;
}

static int inspect(const struct replica_job *job, struct buf *out)
{
    REPLICA_COPY(copy);
    CLEANUP_BUF struct buf text;
    struct drbd_status s;
    uint64_t generation = 0;
    buf_init(&text, REPLICA_OUTPUT_MAX_BYTES);
    int rc = replica_host_check(job);
    if (rc < 0 || (rc = replica_copy_open(job, false, &copy)) < 0)
        return rc;
    if (copy.exists) {
        replica_copy_fill_holes(job, &copy);
        field_put(out, REPLICA_FIELD_STATE, str_make(copy.state, copy.state_bytes));
    }
    const int mounted = replica_is_mounted(job);
    if ((rc = mounted) < 0 || (rc = read_generation(job, &copy, &generation)) < 0 ||
        (rc = replica_device_read_all(&text, job->err)) < 0 ||
        (rc = drbd_status_find(buf_str(&text), job->minor, &s, job->err)) < 0)
        return rc;
    field_put_u64(out, REPLICA_FIELD_MOUNTED, (uint64_t)mounted);
    field_put(out, REPLICA_FIELD_STATUS, buf_str(&text));
    field_put_u64(out, REPLICA_FIELD_GENERATION, drbd_is_in_sync(&s) ? generation : 0);
    return 0;
}

/* ---- joining an epoch ---- */

static int disconnect_own(const struct replica_job *job, struct drbd_status *ret_status)
{
    int rc = replica_device_status(job, ret_status);
    if (rc == 0 && ret_status->link != DRBD_UNCONFIGURED)
        rc = replica_device_check_name(job);
    return rc < 0 ? rc : replica_device_disconnect(job, ret_status);
}

/* Without a new current ID, DRBD would take the copies for equal, and never send the writes that
 * follow. It creates one in each case that is known, which the bitmap ID shows. */
static int resume_and_promote(const struct replica_job *job)
{
    uint64_t ids[REPLICA_IDS];
    struct drbd_status s;
    int rc = replica_device_status(job, &s);
    if (rc == 0 && s.suspended)
        rc = run(job, "resume-io", "");
    if (rc == 0 && !s.primary)
        rc = run(job, "primary", job->call->force && s.disk == DRBD_OUTDATED ? " --force" : "");
    if (rc == 0 && (rc = replica_device_ids(job, ids)) == 0 && !ids[REPLICA_ID_BITMAP])
        rc = run(job, "new-current-uuid", "");
    return rc;
}

static int promote(const struct replica_job *job)
{
    REPLICA_COPY(copy);
    struct replica_job growth = *job;
    struct drbd_status s;
    growth.err = &(struct err){0};
    int rc = disconnect_own(job, &s);
    if (rc < 0)
        return rc;
    const bool stays = s.disk == DRBD_UP_TO_DATE;
    if (job->call->verify && !stays)
        return err_set(job->err, E_CONFLICT, "the disk of /dev/drbd%u is not UpToDate", job->minor);
    if ((!stays && (rc = replica_device_down(job)) < 0) ||
        (rc = open_copy(job, !stays && job->call->create != REPLICA_EXISTING, &copy)) < 0)
        return rc;
    /* A full disk must not keep the volume suspended. REPLICA_CONNECT tries again. */
    int grown = replica_copy_grow(copy.exists ? &growth : job, &copy);
    if (grown < 0 && !copy.exists)
        return grown;
    if (!stays)
        rc = replica_device_attach(job, &copy);
    else if ((rc = replica_copy_store_state(job, &copy)) == 0)
        rc = run(job, "disk-options", " --fencing=dont-care");
    if (rc < 0 || (rc = resume_and_promote(job)) < 0)
        return rc;
    /* Resizing a suspended device can deadlock with the requests that it holds. */
    if (stays && grown == 0)
        grown = replica_device_grow(&growth, &copy);
    *job->err = *growth.err;
    return grown;
}

static int join(const struct replica_job *job)
{
    REPLICA_COPY(copy);
    int rc = replica_device_down(job);
    if (rc < 0 || (rc = open_copy(job, job->call->create != REPLICA_EXISTING, &copy)) < 0 ||
        (rc = replica_copy_grow(job, &copy)) < 0)
        return rc;
    return replica_device_attach(job, &copy);
}

static int connect_to_peer(const struct replica_job *job)
{
    const struct replica_call *call = job->call;
    REPLICA_COPY(copy);
    char own[NET_ADDR_TEXT], peer[NET_ADDR_TEXT];
    struct drbd_status s;
    int rc = disconnect_own(job, &s);
    if (rc == 0 && s.disk == DRBD_DISKLESS)
        return err_set(job->err, E_CONFLICT, "/dev/drbd%u has no disk", job->minor);
    if (rc < 0 || (rc = open_copy(job, false, &copy)) < 0 ||
        (rc = replica_copy_grow(job, &copy)) < 0 || (rc = replica_device_grow(job, &copy)) < 0 ||
        (rc = replica_copy_store_state(job, &copy)) < 0 ||
        (rc = run(job, "disk-options", " --fencing=resource-and-stonith")) < 0 ||
        (rc = replica_filter_allow(&call->address, &call->peer_address, job->err)) < 0)
        return rc;
    return replica_host_run(
        job, NULL, "drbdsetup-84 connect %s ipv%d:%s ipv%d:%s --shared-secret=%s " NET_OPTIONS,
        job->resource, call->address.family, net_addr_format(&call->address, true, own),
        call->address.family, net_addr_format(&call->peer_address, true, peer), call->secret,
        REPLICA_CONNECT_DELAY_MS / 100);
}

static int disconnect(const struct replica_job *job)
{
    struct drbd_status s;
    return replica_device_disconnect(job, &s);
}

static int down(const struct replica_job *job)
{
    const int rc = replica_device_down(job);
    return rc < 0 ? rc : replica_filter_remove(job->call->port, job->err);
}

/* ---- the primary ---- */

static int mount_primary(const struct replica_job *job)
{
    struct drbd_status s;
    int rc = replica_device_status(job, &s);
    if (rc == 0 && !s.primary)
        return err_set(job->err, E_CONFLICT, "/dev/drbd%u is not the primary", job->minor);
    return rc < 0 || (rc = replica_device_check_name(job)) < 0 ? rc : replica_mount(job);
}

static int finish_unmounting(const void *job)
{
    return process_close_from(STDERR_FILENO + 1, false) < 0 || replica_unmount(job) < 0;
}

static int demote(const struct replica_job *job)
{
    struct drbd_status s;
    pid_t pid;
    int rc = replica_device_status(job, &s);
    if (rc < 0 || !s.primary || (rc = replica_kill_users(job)) < 0)
        return rc;
    const int mounted = replica_is_mounted(job);
    for (int round = 0; !mounted && round < DEMOTE_ROUNDS; round++) {
        usleep(round ? REPLICA_WAIT_US : 0);
        if (run(job, "secondary", "") == 0) {
            err_clear(job->err);
            return 0;
        }
    }
    /* An interrupted REPLICA_UNMOUNT leaves mounts in other namespaces. Removing them may hang. */
    if (!mounted)
        (void)!subprocess_fork(finish_unmounting, job, &pid);
    return mounted < 0 ? mounted
                       : err_set(job->err, E_BUSY, "/dev/drbd%u is still %s", job->minor,
                                 mounted ? "mounted" : "open");
}

/* Once the disk is detached, no new write can succeed. So the second search finds every process
 * that waits for one that can. */
static int abandon(const struct replica_job *job)
{
    struct drbd_status s;
    int rc = replica_device_status(job, &s);
    if (rc < 0 || s.link == DRBD_UNCONFIGURED || (rc = replica_kill_users(job)) < 0 ||
        (rc = replica_device_disconnect(job, &s)) < 0)
        return rc;
    /* The detach needs an idle disk, and the file system also writes by itself. */
    if ((s.primary && !s.suspended && (rc = run(job, "suspend-io", "")) < 0) ||
        (rc = replica_device_detach(job, &s)) < 0)
        return rc;
    return (rc = replica_kill_users(job)) < 0 ? rc : run(job, "resume-io", "");
}

/* ---- the calls ---- */

static const struct {
    int (*perform)(const struct replica_job *job); /* NULL: it has output */
    unsigned members;
} actions[] = {
    [REPLICA_STATUS] = {NULL, 0},
    [REPLICA_INSPECT] = {NULL, NAME | DIRECTORY},
    [REPLICA_PROMOTE] = {promote, NAME | DIRECTORY | SIZE | STATE},
    [REPLICA_JOIN] = {join, NAME | DIRECTORY | SIZE | STATE},
    [REPLICA_CONNECT] = {connect_to_peer, NAME | DIRECTORY | STATE},
    [REPLICA_DISCONNECT] = {disconnect, 0},
    [REPLICA_MOUNT] = {mount_primary, NAME},
    [REPLICA_UNMOUNT] = {replica_unmount, 0},
    [REPLICA_DEMOTE] = {demote, 0},
    [REPLICA_ABANDON] = {abandon, 0},
    [REPLICA_DOWN] = {down, 0},
};
_Static_assert(sizeof actions / sizeof actions[0] == REPLICA_ACTIONS, "a row for each action");

static bool is_endpoint(const struct net_addr *a, const struct replica_call *call)
{
    return (a->family == 4 || a->family == 6) && a->family == call->address.family &&
           a->port == call->port && !a->scope;
}

/* NULL if there is none. replica_copy_open checks that the directory is one of volumes. */
static const char *find_invalid(const struct replica_call *c)
{
    const unsigned members = actions[c->action].members;
    if (c->port < REPLICA_FIRST_PORT || c->port >= REPLICA_FIRST_PORT + REPLICA_PORTS)
        return "port";
    if ((members & NAME || c->name[0]) && (!str_starts(str_of(c->name), STR("pvc-")) ||
                                           !data_disk_id_ok(str_of(c->name + strlen("pvc-")))))
        return "name";
    if (members & DIRECTORY && (c->directory[0] != '/' || strlen(c->directory) > PATH_MAX / 2 ||
                                strstr(c->directory, "/" REPLICA_MOUNTS "/pvc-")))
        return "directory";
    if (c->device_bytes < (members & SIZE ? REPLICA_MIB : 0) || c->device_bytes % REPLICA_MIB ||
        c->device_bytes > DEVICE_MAX_BYTES)
        return "size";
    if (members & STATE && (!c->state.n || c->state.n > REPLICA_STATE_MAX_BYTES))
        return "state";
    if (c->key.n && c->key.n != REPLICA_KEY_BYTES)
        return "key";
    if (c->action != REPLICA_CONNECT)
        return NULL;
    if (!is_endpoint(&c->address, c) || !is_endpoint(&c->peer_address, c))
        return "address";
    const size_t digits = strspn(c->secret, "0123456789abcdefABCDEF");
    return digits != REPLICA_SECRET_DIGITS || c->secret[digits] ? "secret" : NULL;
}

int replica_call_check(const struct replica_call *call, struct err *err)
{
    if (call->action == REPLICA_STATUS)
        return 0;
    const char *member = (unsigned)call->action < REPLICA_ACTIONS ? find_invalid(call) : "action";
    return member ? err_set(err, E_BAD_REQUEST, "replicated volume %.80s: invalid %s", call->name,
                            member)
                  : 0;
}

int replica_job_perform(const struct replica_job *job, struct buf *out)
{
    const enum replica_action action = job->call->action;
    if (action == REPLICA_STATUS)
        return replica_host_has_own_module() ? replica_device_read_all(out, job->err) : 0;
    return action == REPLICA_INSPECT ? inspect(job, out) : actions[action].perform(job);
}
