/* The runtime's part of fake_csi.h: the plugin sockets and the kubelet's directory. */
#include "fake_csi.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/field.h"
#include "lib/port/volume_dir.h"

enum { PATH_BYTES = 512, REGISTRY_LISTING = -2 /* in place of a descriptor */ };

struct fake_csi fake_csi;
static struct fake_csi *const f = &fake_csi;

uint64_t fake_csi_random(uint64_t bound)
{
    f->random = f->random * 6364136223846793005u + 1442695040888963407u;
    return (f->random >> 33) % bound;
}

bool fake_csi_chance(void)
{
    return fake_csi_random(100) < f->fault_percent;
}

void fake_csi_fail(const char *fmt, ...)
{
    va_list arguments;
    va_start(arguments, fmt);
    fprintf(stderr, "at %lld ms: ", (long long)loop_now_ms(f->world->clock.loop));
    vfprintf(stderr, fmt, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    abort();
}

/* ---- responses come from the loop ---- */

struct response {
    struct list link;
    struct loop_timer timer;
    runtime_streams_fn *done;
    void *ctx;
    int rc, fd;
};

static void response_free(struct response *r)
{
    loop_timer_cancel(f->world->clock.loop, &r->timer);
    list_remove(&r->link);
    mem_free(r);
}

static int file_of(const struct buf *content)
{
    int fd = memfd_create("listing", 0);
    if (write(fd, buf_str(content).p, buf_len(content)) != (ssize_t)buf_len(content))
        abort();
    return fd;
}

/* Made on delivery: the real runtime never lets an older listing overtake a newer one. */
static int list_registry(void)
{
    struct buf listing CLEANUP_BUF;
    char identity[16];
    buf_init(&listing, PATH_BYTES);
    snprintf(identity, sizeof identity, "%08u", f->registration);
    if (f->registration) {
        field_put_cstr(&listing, 1, "/registrar.sock");
        field_put_cstr(&listing, 2, identity);
    }
    return file_of(&listing);
}

static void deliver(void *ctx)
{
    const struct response r = *(struct response *)ctx;
    int fd = r.fd == REGISTRY_LISTING ? list_registry() : r.fd;
    response_free(ctx);
    r.done(r.ctx, &(struct runtime_result){r.rc, r.rc < 0 ? err_text(r.rc) : FAKE_CSI_ROOT},
           &(struct runtime_streams){.in = -1, .out = fd, .error = -1});
}

static void respond(runtime_streams_fn *done, void *ctx, int rc, int fd)
{
    struct response *r = mem_alloc(sizeof *r);
    *r = (struct response){.done = done, .ctx = ctx, .rc = rc, .fd = fd};
    list_push_back(&f->responses, &r->link);
    loop_timer_init(&r->timer, deliver, r);
    loop_timer_set(f->world->clock.loop, &r->timer,
                   fake_csi_chance() ? (int64_t)fake_csi_random(2000) : 1);
}

static void drop_responses(void)
{
    while (!list_empty(&f->responses)) {
        struct response *r = LIST_FIRST(&f->responses, struct response, link);
        if (r->fd >= 0)
            close(r->fd);
        response_free(r);
    }
}

/* ---- sockets ---- */

static void plugin_open(void *self, enum runtime_plugin_file what, const char *name,
                        struct str input, runtime_streams_fn *done, void *ctx)
{
    int fd = -1;
    (void)self, (void)input;
    if (what == RUNTIME_PLUGINS_WATCH)
        fd = dup(f->registry[0]);
    else if (what == RUNTIME_PLUGINS_LIST)
        fd = REGISTRY_LISTING;
    else if (what != RUNTIME_PLUGIN_CONNECT)
        return; /* the kubelet's own sockets are never opened */
    else if (cstr_eq(name, "/registrar.sock") ? f->registration != 0 : !f->down)
        fd = fake_csi_connect();
    respond(done, ctx, fd == -1 ? -E_UNAVAILABLE : 0, fd);
}

void fake_csi_register(bool registered)
{
    f->registration = registered ? ++f->registrations : 0;
    if (write(f->registry[1], "x", 1) != 1)
        abort();
}

/* ---- the kubelet's directory ---- */

static bool is_below(struct str path, const char *top)
{
    return str_starts(path, str_of(top)) && (path.n == strlen(top) || path.p[strlen(top)] == '/');
}

static void put_file(const char *path, struct str content)
{
    void *old = NULL;
    if (map_set(&f->files, str_of(path), mem_strndup(content.p ? content.p : "", content.n), &old))
        abort();
    mem_free(old);
}

static void list_matches(const struct map *paths, const char *pattern, struct buf *out)
{
    struct map_iter it;
    struct str key;
    void *value;
    char path[PATH_BYTES];
    for (map_iter_init(paths, &it); map_iter_next(paths, &it, &key, &value);) {
        bool mounted = map_has(&f->mounted, key);
        str_copy(path, sizeof path, key);
        if (fnmatch(pattern, path, FNM_PATHNAME) != 0 || (mounted && paths == &f->files))
            continue;
        field_put(out, VOLUME_DIR_FIELD_PATH, key);
        field_put_u64(out, VOLUME_DIR_FIELD_MOUNTED, mounted);
        field_put_cstr(out, VOLUME_DIR_FIELD_CONTENT, mounted ? "" : value);
    }
}

static int remove_tree(const char *top)
{
    struct map_iter it;
    struct str key;
    void *value;
    for (map_iter_init(&f->mounted, &it); map_iter_next(&f->mounted, &it, &key, &value);)
        if (is_below(key, top))
            return -E_BUSY;
    for (map_iter_init(&f->files, &it); map_iter_next(&f->files, &it, &key, &value);)
        if (is_below(key, top))
            mem_free(map_remove(&f->files, key));
    return 0;
}

static int change(const struct volume_dir_call *call)
{
    char record[PATH_BYTES];
    snprintf(record, sizeof record, "%s/" VOLUME_DIR_RECORD, call->path);
    if (call->record.n && str_find(call->record, STR(FAKE_CSI_SECRET)) >= 0)
        fake_csi_fail("a secret is written to %s", record);
    if (call->action == VOLUME_DIR_REMOVE)
        return remove_tree(call->path);
    if (call->action == VOLUME_DIR_SET_GROUP) {
        if (!map_has(&f->mounted, str_of(call->path)))
            fake_csi_fail("fsGroup is applied to %s, which is not mounted", call->path);
        return 0;
    }
    put_file(call->path, STR(""));
    if (call->record.n)
        put_file(record, call->record);
    return 0;
}

static void volume_dir(void *self, const struct volume_dir_call *call, runtime_streams_fn *done,
                       void *ctx)
{
    struct buf listing CLEANUP_BUF;
    bool fails = fake_csi_chance() && fake_csi_random(3) == 0;
    (void)self;
    buf_init(&listing, 1 << 20);
    f->dir_calls++;
    if (f->trace)
        fprintf(stderr, "volume_dir %d %s%s\n", call->action, call->path, fails ? " fails" : "");
    if (call->action != VOLUME_DIR_LIST) {
        int rc = fails && fake_csi_random(2) ? 0 : change(call);
        respond(done, ctx, fails ? -E_CLOSED : rc, -1);
    } else if (fails || f->lists_fail) {
        respond(done, ctx, -E_IO, -1);
    } else {
        list_matches(&f->files, call->path, &listing);
        list_matches(&f->mounted, call->path, &listing);
        respond(done, ctx, 0, file_of(&listing));
    }
}

/* ---- containers ---- */

static void create_container(void *self, const struct runtime_container *c, runtime_done_fn *done,
                             void *ctx)
{
    struct str rest = c->oci_spec_json, path;
    ptrdiff_t at = str_find(rest, STR(FAKE_CSI_ROOT "/"));
    if (at >= 0) {
        size_t skipped = (size_t)at + strlen(FAKE_CSI_ROOT "/");
        rest = str_make(rest.p + skipped, rest.n - skipped);
        if (!str_split(&rest, '"', &path) || !map_has(&f->mounted, path))
            fake_csi_fail("%s starts while " STR_FMT " is not mounted", c->name, STR_ARG(path));
    }
    f->plain_ops->container_create(self, c, done, ctx);
}

static void stop_pod(void *self, const char *uid, runtime_done_fn *done, void *ctx)
{
    struct fake_container *c;
    LIST_EACH (c, &f->world->rt.containers, link) {
        if (cstr_eq(c->pod_uid, uid)) {
            c->running = false;
            c->exited = true;
        }
    }
    f->plain_ops->pod_stop(self, uid, done, ctx);
}

/* ---- life ---- */

void fake_csi_init(struct world *w)
{
    *f = (struct fake_csi){.world = w,
                           .capabilities = CSI_CAN_STAGE | CSI_CAN_MULTI_WRITE,
                           .attaches = true,
                           .reject_status = 13,
                           .ops = *w->rt.runtime.ops,
                           .plain_ops = w->rt.runtime.ops};
    f->ops.plugin_open = plugin_open;
    f->ops.pod_stop = stop_pod;
    f->ops.volume_dir = volume_dir;
    f->ops.container_create = create_container;
    w->rt.runtime.ops = &f->ops;
    list_init(&f->responses);
    list_init(&f->running);
    if (pipe2(f->registry, O_NONBLOCK) < 0)
        abort();
    loop_timer_init(&f->controller, fake_csi_controller_sync, NULL);
    loop_timer_set(w->clock.loop, &f->controller, 0);
}

/* The context of a pending call about a container is freed only by its response or by the end of
 * the process. Calls about volumes are interrupted wherever they are. */
static void finish_container_calls(void)
{
    while (!list_empty(&f->world->rt.waiting))
        world_run(f->world, 1);
}

void fake_csi_restart_node(void)
{
    finish_container_calls();
    drop_responses();
    world_restart_node(f->world);
}

void fake_csi_reboot(void)
{
    struct fake_pod *p;
    struct fake_container *c;
    finish_container_calls();
    fake_csi_driver_stop();
    fake_csi_register(false);
    map_done(&f->mounted, mem_free);
    map_init(&f->mounted);
    for (size_t i = 0; i < FAKE_CSI_VOLUMES; i++)
        f->volumes[i].staged = false;
    LIST_EACH (p, &f->world->rt.pods, link) {
        p->stopped = true;
    }
    LIST_EACH (c, &f->world->rt.containers, link) {
        c->code = c->running ? 137 : c->code;
        c->running = false;
        c->exited = true;
    }
    fake_csi_restart_node();
}

void fake_csi_done(void)
{
    fake_csi_driver_stop();
    drop_responses();
    loop_timer_cancel(f->world->clock.loop, &f->controller);
    close(f->registry[0]);
    close(f->registry[1]);
    map_done(&f->files, mem_free);
    map_done(&f->mounted, mem_free);
}
