/* lib/port/volume_copy_call.h for the engine: checks a call, and starts its worker. Also the sweep.
 */
#include "drivers/runtime/volume_copies.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/mman.h>

#include "drivers/runtime/freezer.h"
#include "drivers/volume/data_disk_dir.h"
#include "kernel-glue/abi/path.h"

/* A flush or the removal of a tree is one step. */
enum { DEADLINE_MS = 10 * 60 * 1000, PAUSE_DEADLINE_MS = 2 * VOLUME_COPY_MAX_PAUSE_MS };

struct call {
    struct engine *e;
    runtime_done_fn *done;
    void *ctx;
    bool pauses;
    /* Valid in the child: */
    const struct volume_copy_call *request;
    const struct local_volumes *own;
};

static bool is_leftover(const char *name, const char *const *kept)
{
    const char *infix = strstr(name, VOLUME_COPY_INFIX);
    for (; infix && *kept; kept++)
        if (str_starts(str_of(infix + strlen(VOLUME_COPY_INFIX)), str_of(*kept)))
            return false;
    return infix;
}

static const char *next_leftover(DIR *dir, const char *const *kept)
{
    const char *name;
    while ((name = path_next_name(dir)) && !is_leftover(name, kept))
        continue;
    return name;
}

static bool may_have_leftovers(int dir_fd, const char *const *kept)
{
    DIR *dir = path_open_dir(dir_fd, ".");
    const bool found = !dir || next_leftover(dir, kept) || errno;
    if (dir)
        closedir(dir);
    return found;
}

static int remove_leftover(int dir_fd, const char *name, struct err *err)
{
    CLEANUP_FD int fd = -1;
    if ((path_open_plain(dir_fd, name, O_RDONLY | O_DIRECTORY, true, &fd) == 0 &&
         flock(fd, LOCK_EX) < 0) ||
        path_remove_tree(dir_fd, name) < 0)
        return err_set_errno(err, "cannot remove %s", name);
    return 0;
}

static int sweep(const struct call *c, struct worker_output *out)
{
    const char *directory = c->request->directory;
    CLEANUP_FD int disk_fd = -1;
    int rc = 0;
    if (!cstr_eq(directory, c->own->path) &&
        (rc = data_disk_dir_open(directory, &disk_fd, &out->err)) < 0)
        return rc;
    DIR *dir = path_open_dir(disk_fd >= 0 ? disk_fd : c->own->fd, ".");
    if (!dir)
        return err_set_errno(&out->err, "%s", directory);
    for (const char *name; (name = next_leftover(dir, c->request->kept)); out->progress++) {
        const int result = remove_leftover(dirfd(dir), name, &out->err);
        rc = result < 0 ? result : rc;
    }
    if (errno)
        rc = err_set_errno(&out->err, "%s", directory);
    closedir(dir);
    return rc;
}

static int run_in_child(void *ctx, struct worker_output *out)
{
    const struct call *c = ctx;
    return c->request->action == VOLUME_COPY_SWEEP
               ? sweep(c, out)
               : volume_copy_step(c->e, c->own, c->request, out);
}

static void worked(void *ctx, const struct worker_output *out)
{
    CLEANUP_FREE struct call *c = ctx;
    struct map_iter it;
    void *pod;
    if (c->pauses && out->rc < 0)
        for (map_iter_init(&c->e->pods, &it); map_iter_next(&c->e->pods, &it, NULL, &pod);)
            freezer_thaw_pod(pod);
    c->done(c->ctx, &(struct runtime_result){out->rc, out->rc < 0 ? out->err.text : out->data});
}

static bool is_valid(const struct local_volumes *own, const struct volume_copy_call *r)
{
    size_t count = 0;
    if (r->action == VOLUME_COPY_SWEEP)
        return cstr_eq(r->directory, own->path) ||
               data_disk_id_of_directory(str_of(r->directory)).n;
    while (r->sources[count])
        count++;
    return strlen(r->id) == VOLUME_COPY_ID_DIGITS && !r->id[strspn(r->id, "0123456789abcdef")] &&
           count && count <= (r->clone[0] ? 1 : VOLUME_COPY_MAX_SOURCES) &&
           r->max_pause_ms <= VOLUME_COPY_MAX_PAUSE_MS;
}

/* Workers of any other copy notice that, and give up. */
static int set_current(struct engine *e, const char *id, struct err *err)
{
    void *shared = e->current_copy ? e->current_copy
                                   : mmap(NULL, sizeof *e->current_copy, PROT_READ | PROT_WRITE,
                                          MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED)
        return err_set(err, E_NOMEM, "out of memory");
    e->current_copy = shared;
    __atomic_store_n(e->current_copy, str_hash_stable(str_of(id)), __ATOMIC_SEQ_CST);
    return 0;
}

static void cancel_unless_kept(struct engine *e, const char *const *kept)
{
    if (!e->current_copy)
        return;
    while (*kept && str_hash_stable(str_of(*kept)) != *e->current_copy)
        kept++;
    if (!*kept)
        __atomic_store_n(e->current_copy, 0, __ATOMIC_SEQ_CST);
}

void volume_copies_call(void *self, const struct volume_copy_call *request, runtime_done_fn *done,
                        void *ctx)
{
    struct engine *e = self;
    char own_path[PATH_MAX];
    const struct local_volumes own = local_volumes_own(e, own_path);
    const struct call call = {e, done, ctx, request->action == VOLUME_COPY_PAUSE, request, &own};
    const bool sweeps = request->action == VOLUME_COPY_SWEEP;
    const int fds[] = {e->volumes_dir, e->cgroup};
    struct err err = {0};
    struct call *c = NULL;
    int rc = 0;
    if (!is_valid(&own, request))
        rc = err_set(&err, E_BAD_REQUEST, "copy of volumes: bad request");
    else if (sweeps)
        cancel_unless_kept(e, request->kept);
    else
        rc = set_current(e, request->id, &err);
    const bool idle = sweeps && cstr_eq(request->directory, own_path) &&
                      !may_have_leftovers(own.fd, request->kept);
    if (rc == 0 && !idle && !(c = mem_dup(&call, sizeof call)))
        rc = err_set(&err, E_NOMEM, "out of memory");
    if (!c) {
        engine_done(done, ctx, rc, &err);
        return;
    }
    worker_start(&e->workers,
                 &(struct worker_job){.deadline_ms = call.pauses ? PAUSE_DEADLINE_MS : DEADLINE_MS,
                                      .fn = run_in_child,
                                      .done = worked,
                                      .ctx = c,
                                      .path = sweeps ? request->directory : request->sources[0],
                                      .fds = fds,
                                      .fd_count = 2});
}

void volume_copies_close(struct engine *e)
{
    if (e->current_copy)
        munmap(e->current_copy, sizeof *e->current_copy);
}
