/* The driver of fake_csi.h, and its registrar. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fake_csi.h"
#include "lib/net/http/grpc_server.h"
#include "node/kubelet/plugins/proto.h"

enum { TEXT_BYTES = 512 };

static struct fake_csi *const f = &fake_csi;

struct call {
    struct list link;
    struct loop_timer timer;
    struct grpc_call *caller; /* NULL: it has given up */
    enum csi_method method;
    enum fake_csi_fault fault;
    struct fake_csi_volume *volume; /* NULL: inline */
    char handle[TEXT_BYTES], staging[TEXT_BYTES], target[TEXT_BYTES];
    bool has_secret;
};

/* ---- the rules ---- */

static void require(bool condition, const struct call *c, const char *rule)
{
    if (!condition)
        fake_csi_fail("%s of %s (%s): %s", csi_method_name(c->method), c->handle, c->target, rule);
}

static struct str map_value(struct str message, uint32_t number, const char *key)
{
    for (struct str entry; proto_next(&message, number, &entry);)
        if (str_is(proto_bytes(entry, 1), key))
            return proto_bytes(entry, 2);
    return STR("");
}

static bool has_targets(const struct call *c)
{
    struct map_iter it;
    struct str path;
    void *handle;
    for (map_iter_init(&f->mounted, &it); map_iter_next(&f->mounted, &it, &path, &handle);)
        if (cstr_eq(handle, c->handle) && !str_is(path, c->staging))
            return true;
    return false;
}

static bool has_record(const char *below)
{
    char path[2 * TEXT_BYTES];
    snprintf(path, sizeof path, "%.*s/vol_data.json", (int)(strrchr(below, '/') - below), below);
    return map_has(&f->files, str_of(path));
}

static bool is_in_use(const char *target)
{
    struct fake_container *c;
    LIST_EACH (c, &f->world->rt.containers, link) {
        if (c->running && !c->removed && strstr(c->spec, target))
            return true;
    }
    return false;
}

static void check_access(const struct call *c, struct str request, uint32_t secrets)
{
    char attachment[16];
    bool attaches = f->attaches && c->volume;
    snprintf(attachment, sizeof attachment, "%u", attaches ? c->volume->attachments : 0);
    require(!attaches || c->volume->attached, c, "it is not attached");
    require(str_is(map_value(request, 2, "attachment"), attaches ? attachment : ""), c,
            "the publish context is not that of its attachment");
    require(str_is(map_value(request, secrets, "password"), FAKE_CSI_SECRET), c, "no secret");
    require((c->volume && c->volume->block) || has_record(c->target[0] ? c->target : c->staging), c,
            "it has no record on disk");
}

static void check(const struct call *c, struct str request)
{
    bool stages = (f->capabilities & CSI_CAN_STAGE) && c->volume;
    if (c->method == CSI_STAGE || c->method == CSI_UNSTAGE)
        require(stages, c, "the volume is not of a kind that is staged");
    if (c->method == CSI_STAGE) {
        check_access(c, request, 5);
        require(map_has(&f->files, str_of(c->staging)), c, "there is no staging directory");
    } else if (c->method == CSI_PUBLISH) {
        check_access(c, request, 7);
        require(stages == (c->staging[0] != 0), c, "wrong staging path");
        require(!stages || c->volume->staged, c, "it is not staged");
    } else if (c->method == CSI_UNSTAGE) {
        require(!has_targets(c), c, "it is still published");
    } else if (c->method == CSI_UNPUBLISH) {
        require(!is_in_use(c->target), c, "a running container has it");
    } else {
        require(map_has(&f->mounted, str_of(c->target)), c, "it is not published there");
    }
}

/* ---- calls ---- */

static void set_mounted(const struct call *c, const char *path, bool mounted)
{
    mem_free(map_remove(&f->mounted, str_of(path)));
    if (mounted && map_set(&f->mounted, str_of(path), mem_strdup(c->handle), NULL) < 0)
        abort();
}

static void take_effect(const struct call *c)
{
    if (c->method == CSI_STAGE || c->method == CSI_UNSTAGE) {
        c->volume->staged = c->method == CSI_STAGE;
        set_mounted(c, c->staging, c->volume->staged && !c->volume->block);
    } else if (c->method == CSI_PUBLISH || c->method == CSI_UNPUBLISH) {
        set_mounted(c, c->target, c->method == CSI_PUBLISH);
    }
}

static void call_free(struct call *c)
{
    if (c->caller)
        grpc_call_set_ctx(c->caller, NULL);
    loop_timer_cancel(f->world->clock.loop, &c->timer);
    list_remove(&c->link);
    mem_free(c);
}

static void put_stats(struct buf *out)
{
    size_t start = buf_len(out);
    protowire_put_u64(out, 2, 1000);
    protowire_put_u64(out, 4, 1);
    proto_wrap(out, 1, start);
}

static void complete(void *ctx)
{
    const struct call c = *(struct call *)ctx;
    struct buf response CLEANUP_BUF;
    grpc_message_init(&response);
    call_free(ctx);
    if (c.fault != FAKE_CSI_REJECTS)
        take_effect(&c);
    if (c.method == CSI_GET_STATS)
        put_stats(&response);
    if (c.fault == FAKE_CSI_CRASHES) {
        f->down = true;
        fake_csi_driver_stop();
    } else if (c.caller && (c.fault == FAKE_CSI_WORKS || c.fault == FAKE_CSI_IS_SLOW)) {
        grpc_answer(c.caller, &response);
    } else if (c.caller) {
        grpc_finish(c.caller,
                    c.fault == FAKE_CSI_LOSES_RESULT ? GRPC_UNAVAILABLE
                                                     : (enum grpc_status)f->reject_status,
                    c.has_secret ? "login with " FAKE_CSI_SECRET " failed" : "injected");
    }
}

static void on_gone(void *server, struct grpc_call *caller)
{
    struct call *c = grpc_call_ctx(caller);
    (void)server;
    if (c)
        c->caller = NULL;
    if (c && c->method == CSI_GET_STATS)
        call_free(c);
}

static void copy_path(char *to, struct str request, uint32_t number)
{
    struct str path = proto_bytes(request, number), root = STR(FAKE_CSI_ROOT "/");
    if (path.n && !str_starts(path, root))
        fake_csi_fail(STR_FMT " is not in the kubelet's directory", STR_ARG(path));
    if (path.n)
        str_copy(to, TEXT_BYTES, str_make(path.p + root.n, path.n - root.n));
}

static struct call parse(struct grpc_call *caller, struct str request)
{
    static const uint32_t staging[CSI_METHODS] = {
        [CSI_STAGE] = 3, [CSI_UNSTAGE] = 2, [CSI_PUBLISH] = 3, [CSI_EXPAND] = 4};
    static const uint32_t target[CSI_METHODS] = {
        [CSI_PUBLISH] = 4, [CSI_UNPUBLISH] = 2, [CSI_GET_STATS] = 2, [CSI_EXPAND] = 2};
    struct call c = {.caller = caller};
    unsigned index;
    while (!cstr_eq(csi_method_path(c.method), grpc_call_method(caller)->path))
        c.method++;
    str_copy(c.handle, sizeof c.handle, proto_bytes(request, 1));
    copy_path(c.staging, request, staging[c.method]);
    copy_path(c.target, request, target[c.method]);
    c.volume = sscanf(c.handle, "vol-%u", &index) == 1 ? &f->volumes[index] : NULL;
    c.has_secret = str_find(request, STR(FAKE_CSI_SECRET)) >= 0;
    c.fault = fake_csi_chance() ? fake_csi_random(FAKE_CSI_FAULTS) : f->faults[c.method];
    /* Such a driver leaks the stage: nothing shows the kubelet that the call had an effect. */
    if (c.fault == FAKE_CSI_FAILS_AFTER && c.method == CSI_STAGE && c.volume && c.volume->block)
        c.fault = FAKE_CSI_LOSES_RESULT;
    return c;
}

static void on_volume_call(void *server, struct grpc_call *caller, struct str request)
{
    const struct call parsed = parse(caller, request);
    struct call *c;
    (void)server;
    f->calls[parsed.method]++;
    if (f->trace)
        fprintf(stderr, "%lld %s %s %s fault %d\n", (long long)loop_now_ms(f->world->clock.loop),
                csi_method_name(parsed.method), parsed.handle, parsed.target, parsed.fault);
    LIST_EACH (c, &f->running, link) {
        if (!cstr_eq(c->handle, parsed.handle))
            continue;
        require(!c->caller, &parsed, "another call for the volume is pending");
        grpc_finish(caller, GRPC_ABORTED, "another call is in progress");
        return;
    }
    check(&parsed, request);
    c = mem_dup(&parsed, sizeof parsed);
    list_push_back(&f->running, &c->link);
    grpc_call_set_ctx(caller, c);
    loop_timer_init(&c->timer, complete, c);
    loop_timer_set(f->world->clock.loop, &c->timer,
                   c->fault != FAKE_CSI_IS_SLOW ? 1
                   : f->slow_ms                 ? f->slow_ms
                                                : (int64_t)fake_csi_random(200 * 1000));
}

static void on_query(void *server, struct grpc_call *caller, struct str request)
{
    const char *name = strrchr(grpc_call_method(caller)->path, '/') + 1;
    struct buf out CLEANUP_BUF;
    (void)server, (void)request;
    grpc_message_init(&out);
    if (cstr_eq(name, "GetInfo")) {
        proto_put_text(&out, 1, "CSIPlugin");
        proto_put_text(&out, 2, FAKE_CSI_DRIVER);
        proto_put_text(&out, 3, "/csi.sock");
        proto_put_text(&out, 4, "1.0.0");
    } else if (cstr_eq(name, "NodeGetInfo")) {
        f->calls[CSI_GET_INFO]++;
        proto_put_text(&out, 1, "id-n1");
        protowire_put_i64(&out, 2, f->max_volumes);
    }
    for (unsigned type = 1; type < 32 && cstr_eq(name, "NodeGetCapabilities"); type++) {
        size_t start = buf_len(&out);
        if (!(f->capabilities >> type & 1))
            continue;
        protowire_put_u64(&out, 1, type);
        proto_wrap(&out, 1, start);
        proto_wrap(&out, 1, start);
    }
    grpc_answer(caller, &out);
}

/* ---- the socket ---- */

static int accept_backlog(void *ctx, int fd, int *ret_fd, struct net_addr *ret_peer)
{
    char byte;
    (void)ctx;
    if (read(fd, &byte, 1) != 1)
        return -E_AGAIN;
    *ret_fd = f->backlog[--f->backlog_count];
    *ret_peer = (struct net_addr){.family = 4};
    return 0;
}

static void driver_start(void)
{
    static const struct grpc_method methods[] = {
        {"/pluginregistration.Registration/GetInfo", .message = on_query},
        {"/pluginregistration.Registration/NotifyRegistrationStatus", .message = on_query},
        {"/csi.v1.Node/NodeGetInfo", .message = on_query},
        {"/csi.v1.Node/NodeGetCapabilities", .message = on_query},
        {"/csi.v1.Node/NodeStageVolume", on_volume_call, .gone = on_gone},
        {"/csi.v1.Node/NodeUnstageVolume", on_volume_call, .gone = on_gone},
        {"/csi.v1.Node/NodePublishVolume", on_volume_call, .gone = on_gone},
        {"/csi.v1.Node/NodeUnpublishVolume", on_volume_call, .gone = on_gone},
        {"/csi.v1.Node/NodeGetVolumeStats", on_volume_call, .gone = on_gone},
        {"/csi.v1.Node/NodeExpandVolume", on_volume_call, .gone = on_gone},
        {0}};
    int pair[2];
    f->net_ops = *f->world->node->o.net.ops;
    f->net_ops.accept = accept_backlog;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) < 0 ||
        grpc_server_new(f->world->clock.loop, (struct net){&f->net_ops, f->world}, pair[0], methods,
                        "driver", NULL, &f->server) < 0)
        abort();
    f->listener = pair[1];
}

int fake_csi_connect(void)
{
    int pair[2];
    if (!f->server)
        driver_start();
    if (f->backlog_count == FAKE_CSI_BACKLOG ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) < 0 ||
        write(f->listener, "x", 1) != 1)
        abort();
    f->backlog[f->backlog_count++] = pair[0];
    return pair[1];
}

void fake_csi_driver_stop(void)
{
    while (!list_empty(&f->running))
        call_free(LIST_FIRST(&f->running, struct call, link));
    while (f->backlog_count)
        close(f->backlog[--f->backlog_count]);
    if (!f->server)
        return;
    grpc_server_free(f->server);
    close(f->listener);
    f->server = NULL;
}
