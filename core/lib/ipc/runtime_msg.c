/* See runtime_msg.h. */
#include "lib/ipc/runtime_msg.h"

#include "lib/base/map.h"

enum { ADDR_BYTES = 24 };
enum { POD_HOST_NETWORK = 1, POD_HOST_PID = 2, POD_HOST_IPC = 4, POD_OWN_USERS = 8 };
enum { CONTAINER_READ_ONLY = 1, CONTAINER_TTY = 2, CONTAINER_STDIN = 4, CONTAINER_STDIN_ONCE = 8 };
enum { EXEC_TTY = 1, EXEC_IN = 2, EXEC_OUT = 4, EXEC_ERROR = 8, EXEC_KILL_ON_CLOSE = 16, EXEC_NO_EARLY_OUTPUT = 32 };
enum { VOLUME_MAKE = 1, VOLUME_GROUP_ONCE = 2, VOLUME_READ_ONLY = 4, VOLUME_FORCE = 8, VOLUME_EXISTS = 16 };
enum { SERVICE_NODE_PORT = 1, SERVICE_MASQUERADE = 2, SERVICE_LOCAL = 4, SERVICE_CLUSTER = 8, SERVICE_IPVS = 16,
       SERVICE_SILENT = 32, SERVICE_HOST_PORT = 64 };

/* ---- fields ---- */

void runtime_put(struct buf *out, uint8_t tag, struct str bytes)
{
    field_put(out, tag, bytes);
}

void runtime_put_cstr(struct buf *out, uint8_t tag, const char *s)
{
    if (s)
        runtime_put(out, tag, str_of(s));
}

static void addr_bytes(unsigned char *p, const struct net_addr *a)
{
    memset(p, 0, ADDR_BYTES);
    p[0] = a->family;
    put_le(p + 1, a->port, 2);
    put_le(p + 3, a->scope, 4);
    memcpy(p + 8, a->ip, 16);
}

void runtime_put_addr(struct buf *out, uint8_t tag, const struct net_addr *a)
{
    unsigned char p[ADDR_BYTES];
    addr_bytes(p, a);
    runtime_put(out, tag, str_make(p, sizeof p));
}

int runtime_get_addr(struct str b, struct net_addr *ret_addr)
{
    struct net_addr a = {0};
    if (b.n < ADDR_BYTES)
        return -E_SYNTAX;
    a.family = (uint8_t)b.p[0];
    a.port = (uint16_t)get_le(b.p + 1, 2);
    a.scope = (uint32_t)get_le(b.p + 3, 4);
    memcpy(a.ip, b.p + 8, 16);
    if (a.family != 0 && a.family != 4 && a.family != 6)
        return -E_SYNTAX;
    *ret_addr = a;
    return 0;
}

void runtime_put_prefix(struct buf *out, uint8_t tag, const struct net_prefix *prefix)
{
    unsigned char p[ADDR_BYTES + 1];
    if (!prefix->addr.family)
        return;
    addr_bytes(p, &prefix->addr);
    p[ADDR_BYTES] = (unsigned char)prefix->bits;
    runtime_put(out, tag, str_make(p, sizeof p));
}

int runtime_get_prefix(struct str b, struct net_prefix *ret_prefix)
{
    struct net_prefix p;
    int rc = b.n == ADDR_BYTES + 1 ? runtime_get_addr(b, &p.addr) : -E_SYNTAX;
    if (rc < 0)
        return rc;
    p.bits = (unsigned char)b.p[ADDR_BYTES];
    if (!p.addr.family || p.bits > (p.addr.family == 6 ? 128 : 32))
        return -E_SYNTAX;
    *ret_prefix = p;
    return 0;
}

static int text(struct arena *a, struct str b, const char **ret_text)
{
    if (b.n && memchr(b.p, 0, b.n))
        return -E_SYNTAX;
    const char *copy = arena_strndup(a, b.n ? b.p : "", b.n);
    if (!copy)
        return -E_NOMEM;
    *ret_text = copy;
    return 0;
}

int runtime_get_cstr(struct arena *a, const struct imsg_in *m, uint8_t tag, const char **ret_text)
{
    struct str b;
    return imsg_get(m, tag, &b) ? text(a, b, ret_text) : -E_SYNTAX;
}

/* "" when it is missing. */
static int optional(struct arena *a, const struct imsg_in *m, uint8_t tag, const char **ret_text)
{
    struct str b = {"", 0};
    imsg_get(m, tag, &b);
    return text(a, b, ret_text);
}

uint64_t runtime_get_u64(const struct imsg_in *m, uint8_t tag, uint64_t otherwise)
{
    uint64_t v;
    return imsg_get_u64(m, tag, &v) ? v : otherwise;
}

static size_t count(const struct imsg_in *m, uint8_t wanted)
{
    struct imsg_cursor at = {0};
    uint8_t tag;
    struct str b;
    size_t n = 0;
    while (imsg_next(m, &at, &tag, &b))
        n += tag == wanted;
    return n;
}

/* All fields of a tag as a NULL-terminated list. */
int runtime_get_list(struct arena *a, const struct imsg_in *m, uint8_t wanted, const char *const **ret_list)
{
    struct imsg_cursor at = {0};
    uint8_t tag;
    struct str b;
    size_t n = 0;
    int rc = 0;
    const char **list = arena_zalloc(a, (count(m, wanted) + 1) * sizeof *list);
    if (!list)
        return -E_NOMEM;
    while (rc == 0 && imsg_next(m, &at, &tag, &b))
        if (tag == wanted)
            rc = text(a, b, &list[n++]);
    *ret_list = list;
    return rc;
}

void runtime_put_list(struct buf *out, uint8_t tag, const char *const *list)
{
    for (; list && *list; list++)
        runtime_put_cstr(out, tag, *list);
}

/* ---- pod ---- */

void runtime_put_pod(struct buf *out, const struct runtime_pod *p)
{
    runtime_put_cstr(out, RT_UID, p->uid);
    runtime_put_cstr(out, RT_NAMESPACE, p->namespace);
    runtime_put_cstr(out, RT_NAME, p->name);
    runtime_put_cstr(out, RT_HOSTNAME, p->hostname);
    runtime_put_cstr(out, RT_TYPE, p->external_runtime);
    runtime_put(out, RT_CONTENT, p->network_json);
    runtime_put_cstr(out, RT_CGROUP, p->cgroup);
    field_put_u64(out, RT_FLAGS, (p->host_network ? POD_HOST_NETWORK : 0) | (p->host_pid ? POD_HOST_PID : 0) |
                                       (p->host_ipc ? POD_HOST_IPC : 0) | (p->own_users ? POD_OWN_USERS : 0));
    for (size_t i = 0; i < p->addr_count; i++)
        runtime_put_addr(out, RT_ADDR, &p->addrs[i]);
    runtime_put_list(out, RT_SYSCTL, p->sysctls);
    runtime_put(out, RT_SPEC, p->resources_json);
}

int runtime_get_pod(struct arena *a, const struct imsg_in *m, struct runtime_pod *ret_pod)
{
    struct runtime_pod p = {0};
    struct imsg_cursor at = {0};
    uint64_t flags = runtime_get_u64(m, RT_FLAGS, 0);
    uint8_t tag;
    struct str b;
    int rc = runtime_get_cstr(a, m, RT_UID, &p.uid);
    if (rc == 0)
        rc = runtime_get_cstr(a, m, RT_NAMESPACE, &p.namespace);
    if (rc == 0)
        rc = runtime_get_cstr(a, m, RT_NAME, &p.name);
    if (rc == 0)
        rc = optional(a, m, RT_HOSTNAME, &p.hostname);
    if (rc == 0)
        rc = optional(a, m, RT_TYPE, &p.external_runtime);
    if (rc == 0)
        rc = runtime_get_cstr(a, m, RT_CGROUP, &p.cgroup);
    if (rc == 0)
        rc = runtime_get_list(a, m, RT_SYSCTL, &p.sysctls);
    while (rc == 0 && imsg_next(m, &at, &tag, &b))
        if (tag == RT_ADDR)
            rc = p.addr_count < RUNTIME_MAX_ADDRS ? runtime_get_addr(b, &p.addrs[p.addr_count++]) : -E_LIMIT;
    imsg_get(m, RT_CONTENT, &p.network_json);
    p.host_network = flags & POD_HOST_NETWORK;
    p.host_pid = flags & POD_HOST_PID;
    p.host_ipc = flags & POD_HOST_IPC;
    imsg_get(m, RT_SPEC, &p.resources_json);
    p.own_users = flags & POD_OWN_USERS;
    if (rc == 0)
        *ret_pod = p;
    return rc;
}

/* ---- container, exec ---- */

void runtime_put_container(struct buf *out, const struct runtime_container *c)
{
    runtime_put_cstr(out, RT_UID, c->pod_uid);
    runtime_put_cstr(out, RT_ID, c->id);
    runtime_put_cstr(out, RT_NAME, c->name);
    field_put_u64(out, RT_ATTEMPT, c->attempt);
    runtime_put_cstr(out, RT_IMAGE, c->image_id);
    runtime_put(out, RT_SPEC, c->oci_spec_json);
    runtime_put_cstr(out, RT_LOG_PATH, c->log_path);
    field_put_u64(out, RT_FLAGS, (c->read_only_root ? CONTAINER_READ_ONLY : 0) | (c->tty ? CONTAINER_TTY : 0) |
                                       (c->stdin_open ? CONTAINER_STDIN : 0) |
                                       (c->stdin_once ? CONTAINER_STDIN_ONCE : 0));
}

int runtime_get_container(struct arena *a, const struct imsg_in *m, struct runtime_container *ret_c)
{
    struct runtime_container c = {.attempt = (uint32_t)runtime_get_u64(m, RT_ATTEMPT, 0)};
    uint64_t flags = runtime_get_u64(m, RT_FLAGS, 0);
    int rc = runtime_get_cstr(a, m, RT_UID, &c.pod_uid);
    if (rc == 0)
        rc = runtime_get_cstr(a, m, RT_ID, &c.id);
    if (rc == 0)
        rc = runtime_get_cstr(a, m, RT_NAME, &c.name);
    if (rc == 0)
        rc = runtime_get_cstr(a, m, RT_IMAGE, &c.image_id);
    if (rc == 0)
        rc = runtime_get_cstr(a, m, RT_LOG_PATH, &c.log_path);
    if (rc == 0 && !imsg_get(m, RT_SPEC, &c.oci_spec_json))
        rc = -E_SYNTAX;
    c.read_only_root = flags & CONTAINER_READ_ONLY;
    c.tty = flags & CONTAINER_TTY;
    c.stdin_open = flags & CONTAINER_STDIN;
    c.stdin_once = flags & CONTAINER_STDIN_ONCE;
    if (rc == 0)
        *ret_c = c;
    return rc;
}

void runtime_put_exec(struct buf *out, const struct runtime_exec *x)
{
    runtime_put_cstr(out, RT_ID, x->container_id);
    runtime_put_list(out, RT_ARG, x->args);
    field_put_u64(out, RT_FLAGS, (x->tty ? EXEC_TTY : 0) | (x->in ? EXEC_IN : 0) | (x->out ? EXEC_OUT : 0) |
                                       (x->error ? EXEC_ERROR : 0) | (x->kill_on_close ? EXEC_KILL_ON_CLOSE : 0) |
                                       (x->no_early_output ? EXEC_NO_EARLY_OUTPUT : 0));
}

int runtime_get_exec(struct arena *a, const struct imsg_in *m, struct runtime_exec *ret_exec)
{
    struct runtime_exec x = {0};
    uint64_t flags = runtime_get_u64(m, RT_FLAGS, 0);
    int rc = runtime_get_cstr(a, m, RT_ID, &x.container_id);
    if (rc == 0)
        rc = runtime_get_list(a, m, RT_ARG, &x.args);
    x.tty = flags & EXEC_TTY;
    x.in = flags & EXEC_IN;
    x.out = flags & EXEC_OUT;
    x.error = flags & EXEC_ERROR;
    x.kill_on_close = flags & EXEC_KILL_ON_CLOSE;
    x.no_early_output = flags & EXEC_NO_EARLY_OUTPUT;
    if (rc == 0)
        *ret_exec = x;
    return rc;
}

/* ---- volume ---- */

void runtime_put_volume(struct buf *out, const struct runtime_volume *v)
{
    runtime_put_cstr(out, RT_UID, v->pod_uid);
    runtime_put_cstr(out, RT_NAME, v->name);
    field_put_u64(out, RT_KIND, v->kind);
    field_put_u64(out, RT_SIZE, (uint64_t)v->size_limit_bytes);
    field_put_u64(out, RT_GROUP, (uint64_t)v->fs_group);
    runtime_put_cstr(out, RT_PATH, v->path);
    runtime_put_cstr(out, RT_VIA, v->shown_as);
    runtime_put_cstr(out, RT_SOURCE, v->claim);
    field_put_u64(out, RT_INDEX, v->encryption);
    field_put_u64(out, RT_FLAGS, (v->make ? VOLUME_MAKE : 0) | (v->group_once ? VOLUME_GROUP_ONCE : 0) |
                                     (v->exists ? VOLUME_EXISTS : 0));
    for (size_t i = 0; i < v->file_count; i++) {
        runtime_put_cstr(out, RT_FILE, v->files[i].path);
        field_put_u64(out, RT_MODE, v->files[i].mode);
        if (v->files[i].uid)
            field_put_u64(out, RT_OWNER, v->files[i].uid);
        runtime_put(out, RT_CONTENT, v->files[i].content);
    }
}

static int get_files(struct arena *a, const struct imsg_in *m, struct runtime_volume *v)
{
    struct runtime_file *files = arena_zalloc(a, (count(m, RT_FILE) + 1) * sizeof *files);
    struct imsg_cursor at = {0};
    uint8_t tag;
    struct str b;
    int rc = files ? 0 : -E_NOMEM;
    v->files = files;
    while (rc == 0 && imsg_next(m, &at, &tag, &b)) {
        if (tag == RT_FILE)
            rc = text(a, b, &files[v->file_count++].path);
        else if ((tag == RT_MODE || tag == RT_OWNER || tag == RT_CONTENT) && !v->file_count)
            rc = -E_SYNTAX;
        else if (tag == RT_MODE)
            files[v->file_count - 1].mode = (uint32_t)field_u64(b);
        else if (tag == RT_OWNER)
            files[v->file_count - 1].uid = (uint32_t)field_u64(b);
        else if (tag == RT_CONTENT)
            files[v->file_count - 1].content = b;
    }
    return rc;
}

int runtime_get_volume(struct arena *a, const struct imsg_in *m, struct runtime_volume *ret_volume)
{
    struct runtime_volume v = {.kind = (enum runtime_volume_kind)runtime_get_u64(m, RT_KIND, 0),
                               .size_limit_bytes = (int64_t)runtime_get_u64(m, RT_SIZE, 0),
                               .fs_group = (int64_t)runtime_get_u64(m, RT_GROUP, UINT64_MAX)};
    uint64_t flags = runtime_get_u64(m, RT_FLAGS, 0);
    v.make = flags & VOLUME_MAKE;
    v.group_once = flags & VOLUME_GROUP_ONCE;
    v.exists = flags & VOLUME_EXISTS;
    v.encryption = (enum runtime_encryption)runtime_get_u64(m, RT_INDEX, 0);
    int rc = runtime_get_cstr(a, m, RT_UID, &v.pod_uid);
    if (rc == 0)
        rc = runtime_get_cstr(a, m, RT_NAME, &v.name);
    if (rc == 0)
        rc = optional(a, m, RT_PATH, &v.path);
    if (rc == 0)
        rc = optional(a, m, RT_VIA, &v.shown_as);
    if (rc == 0)
        rc = optional(a, m, RT_SOURCE, &v.claim);
    if (rc == 0)
        rc = get_files(a, m, &v);
    if (rc == 0 && v.kind > RUNTIME_VOLUME_DEVICE)
        rc = -E_SYNTAX;
    if (rc == 0)
        *ret_volume = v;
    return rc;
}

void runtime_put_volume_dir(struct buf *out, const struct volume_dir_call *call)
{
    field_put_u64(out, RT_KIND, call->action);
    runtime_put_cstr(out, RT_PATH, call->path);
    field_put_u64(out, RT_TIMEOUT, call->timeout_ms);
    runtime_put(out, RT_CONTENT, call->record);
    field_put_u64(out, RT_GROUP, (uint64_t)call->fs_group);
    field_put_u64(out, RT_FLAGS, (call->group_once ? VOLUME_GROUP_ONCE : 0) | (call->read_only ? VOLUME_READ_ONLY : 0) |
                                     (call->force ? VOLUME_FORCE : 0));
    runtime_put_cstr(out, RT_TYPE, call->type);
    runtime_put_cstr(out, RT_SOURCE, call->source);
    runtime_put_cstr(out, RT_ARG, call->options);
}

int runtime_get_volume_dir(struct arena *a, const struct imsg_in *m, struct volume_dir_call *ret_call)
{
    uint64_t action = runtime_get_u64(m, RT_KIND, UINT64_MAX), flags = runtime_get_u64(m, RT_FLAGS, 0);
    struct volume_dir_call call = {.timeout_ms = (uint32_t)runtime_get_u64(m, RT_TIMEOUT, 0), .record = {"", 0},
                                   .fs_group = (int64_t)runtime_get_u64(m, RT_GROUP, UINT64_MAX),
                                   .group_once = flags & VOLUME_GROUP_ONCE, .read_only = flags & VOLUME_READ_ONLY,
                                   .force = flags & VOLUME_FORCE};
    int rc = action > VOLUME_DIR_LINK ? -E_SYNTAX : runtime_get_cstr(a, m, RT_PATH, &call.path);
    imsg_get(m, RT_CONTENT, &call.record);
    if (rc == 0)
        rc = optional(a, m, RT_TYPE, &call.type);
    if (rc == 0)
        rc = optional(a, m, RT_SOURCE, &call.source);
    if (rc == 0)
        rc = optional(a, m, RT_ARG, &call.options);
    if (rc < 0)
        return rc;
    call.action = (enum volume_dir_action)action;
    *ret_call = call;
    return 0;
}

/* ---- images ---- */

void runtime_put_pull(struct buf *out, const struct runtime_pull *p)
{
    runtime_put_cstr(out, RT_IMAGE, p->image);
    runtime_put(out, RT_AUTH, p->auth_json);
    runtime_put(out, RT_VIA, p->neighbors_json);
    runtime_put(out, RT_NAMESPACE, p->namespace);
    field_put_u64(out, RT_SIZE, (uint64_t)p->max_bytes);
    runtime_put_list(out, RT_ENTRY, p->records);
}

int runtime_get_pull(struct arena *a, const struct imsg_in *m, struct runtime_pull *ret_pull)
{
    struct runtime_pull p = {.auth_json = {"", 0}};
    int rc = runtime_get_cstr(a, m, RT_IMAGE, &p.image);
    imsg_get(m, RT_AUTH, &p.auth_json);
    imsg_get(m, RT_VIA, &p.neighbors_json);
    imsg_get(m, RT_NAMESPACE, &p.namespace);
    p.max_bytes = (int64_t)runtime_get_u64(m, RT_SIZE, 0);
    if (rc == 0)
        rc = runtime_get_list(a, m, RT_ENTRY, &p.records);
    if (rc == 0)
        *ret_pull = p;
    return rc;
}

enum { IMAGE_PULLED_FOR_POD = 1, IMAGE_PINNED = 2 };

void runtime_put_image(struct buf *out, const struct runtime_image *i)
{
    runtime_put_cstr(out, RT_ID, i->id);
    runtime_put_cstr(out, RT_DIGEST, i->repo_digest);
    runtime_put_list(out, RT_NAME, i->names);
    field_put_u64(out, RT_SIZE, (uint64_t)i->size_bytes);
    runtime_put(out, RT_CONTENT, i->config_json);
    runtime_put_list(out, RT_ENTRY, i->pull_records);
    field_put_u64(out, RT_FLAGS, (i->pulled_for_pod ? IMAGE_PULLED_FOR_POD : 0) | (i->pinned ? IMAGE_PINNED : 0));
}

int runtime_get_image(struct arena *a, const struct imsg_in *m, struct runtime_image *ret_image)
{
    struct runtime_image i = {.size_bytes = (int64_t)runtime_get_u64(m, RT_SIZE, 0), .config_json = {"", 0}};
    int rc = runtime_get_cstr(a, m, RT_ID, &i.id);
    if (rc == 0)
        rc = optional(a, m, RT_DIGEST, &i.repo_digest);
    if (rc == 0)
        rc = runtime_get_list(a, m, RT_NAME, &i.names);
    if (rc == 0)
        rc = runtime_get_list(a, m, RT_ENTRY, &i.pull_records);
    imsg_get(m, RT_CONTENT, &i.config_json);
    i.pulled_for_pod = runtime_get_u64(m, RT_FLAGS, 0) & IMAGE_PULLED_FOR_POD;
    i.pinned = runtime_get_u64(m, RT_FLAGS, 0) & IMAGE_PINNED;
    if (rc == 0)
        *ret_image = i;
    return rc;
}

/* ---- exits, usage ---- */

enum { EXIT_OOM = 1, EXIT_EARLIER_SANDBOX = 2 };

void runtime_put_exit(struct buf *out, const struct runtime_exit *e)
{
    field_put_u64(out, RT_CODE, (uint64_t)(int64_t)e->code);
    field_put_u64(out, RT_SIGNAL, (uint64_t)e->signal);
    field_put_u64(out, RT_FLAGS, (e->oom ? EXIT_OOM : 0) | (e->earlier_sandbox ? EXIT_EARLIER_SANDBOX : 0));
    field_put_u64(out, RT_STOP_REASON, e->stop_reason);
    field_put_u64(out, RT_STARTED, (uint64_t)e->started_ns);
    field_put_u64(out, RT_FINISHED, (uint64_t)e->finished_ns);
}

void runtime_get_exit(const struct imsg_in *m, struct runtime_exit *ret_exit)
{
    *ret_exit = (struct runtime_exit){.code = (int)runtime_get_u64(m, RT_CODE, 0),
                                      .signal = (int)runtime_get_u64(m, RT_SIGNAL, 0),
                                      .oom = runtime_get_u64(m, RT_FLAGS, 0) & EXIT_OOM,
                                      .earlier_sandbox = runtime_get_u64(m, RT_FLAGS, 0) & EXIT_EARLIER_SANDBOX,
                                      .stop_reason = (uint8_t)runtime_get_u64(m, RT_STOP_REASON, 0),
                                      .started_ns = (int64_t)runtime_get_u64(m, RT_STARTED, 0),
                                      .finished_ns = (int64_t)runtime_get_u64(m, RT_FINISHED, 0)};
}

void runtime_put_usage(struct buf *out, const struct runtime_usage *u)
{
    unsigned char p[48];
    put_le(p, (uint64_t)u->cpu_ns, 8);
    put_le(p + 8, (uint64_t)u->memory_bytes, 8);
    put_le(p + 16, (uint64_t)u->working_set_bytes, 8);
    put_le(p + 24, (uint64_t)u->fs_bytes, 8);
    put_le(p + 32, (uint64_t)u->inodes, 8);
    put_le(p + 40, (uint64_t)u->threads, 8);
    runtime_put(out, RT_USAGE, str_make(p, sizeof p));
}

void runtime_get_usage(const struct imsg_in *m, struct runtime_usage *ret_usage)
{
    struct str b;
    *ret_usage = RUNTIME_USAGE_UNKNOWN;
    if (imsg_get(m, RT_USAGE, &b) && b.n == 48)
        *ret_usage = (struct runtime_usage){(int64_t)get_le(b.p, 8), (int64_t)get_le(b.p + 8, 8),
                                            (int64_t)get_le(b.p + 16, 8), (int64_t)get_le(b.p + 24, 8),
                                            (int64_t)get_le(b.p + 32, 8), (int64_t)get_le(b.p + 40, 8)};
}

void runtime_put_room(struct buf *out, const struct runtime_room *room)
{
    const int64_t all[] = {room->size_bytes, room->free_bytes, room->available_bytes, room->inodes, room->inodes_free};
    unsigned char p[sizeof all];
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        put_le(p + 8 * i, (uint64_t)all[i], 8);
    runtime_put(out, RT_USAGE, str_make(p, sizeof p));
}

int runtime_get_room(const struct imsg_in *m, struct runtime_room *ret_room)
{
    struct str b;
    if (!imsg_get(m, RT_USAGE, &b) || b.n != 40)
        return -E_SYNTAX;
    *ret_room = (struct runtime_room){.size_bytes = (int64_t)get_le(b.p, 8), .free_bytes = (int64_t)get_le(b.p + 8, 8),
                                      .available_bytes = (int64_t)get_le(b.p + 16, 8),
                                      .inodes = (int64_t)get_le(b.p + 24, 8), .inodes_free = (int64_t)get_le(b.p + 32, 8)};
    return 0;
}

/* ---- rules ---- */

static int get_optional_prefix(const struct imsg_in *m, uint8_t tag, struct net_prefix *ret)
{
    struct str b;
    *ret = (struct net_prefix){.bits = 0};
    return imsg_get(m, tag, &b) ? runtime_get_prefix(b, ret) : 0;
}

/* A service is one field: its address, protocol, flags, a bit for each list that stays and for each that an
 * earlier service has brought, its affinity and its IDs. The items of its other lists follow it. */
enum { SERVICE_STAYS_AT = ADDR_BYTES + 2, SERVICE_REPEATS_AT, SERVICE_IDS_AT = ADDR_BYTES + 12 };
enum { SERVICE_BYTES = SERVICE_IDS_AT + 4 * RULES_LISTS };

/* Former services have their own version of a list. */
static uint64_t list_key(const struct rules_service *s, enum rules_list which, bool former)
{
    return (uint64_t)s->list_ids[which] << 2 | (which == RULES_SOURCES ? 2 : 0) | former;
}

static void put_lists_head(struct buf *out, unsigned char *p, const struct rules_service *s, bool former, struct map *sent)
{
    p[SERVICE_STAYS_AT] = p[SERVICE_REPEATS_AT] = 0;
    for (enum rules_list which = 0; which < RULES_LISTS; which++) {
        const uint64_t key = list_key(s, which, former);
        void *repeated = NULL;
        if (rules_items(s, which).count)
            out->failed |= map_set(sent, str_make(&key, sizeof key), sent, &repeated) < 0;
        p[SERVICE_STAYS_AT] |= (unsigned char)(s->list_stays[which] << which);
        p[SERVICE_REPEATS_AT] |= (unsigned char)((repeated != NULL) << which);
        put_le(p + SERVICE_IDS_AT + 4 * which, s->list_ids[which], 4);
    }
}

void runtime_put_rules(struct buf *out, const struct rules_table *t)
{
    unsigned char p[SERVICE_BYTES];
    struct map sent = {0};
    for (int six = 0; six < 2; six++) {
        runtime_put_prefix(out, RT_PODS, &t->pods[six]);
        runtime_put_prefix(out, RT_CLUSTER, &t->cluster[six]);
    }
    runtime_put_cstr(out, RT_NAME, t->scheduler);
    if (t->dns.family)
        runtime_put_addr(out, RT_DNS, &t->dns);
    if (t->partial) /* so many of the services, the first ones, are former ones */
        field_put_u64(out, RT_PARTIAL, t->former_count);
    for (size_t i = 0; i < t->former_count + t->service_count; i++) {
        const struct rules_service *s = i < t->former_count ? &t->former[i] : &t->services[i - t->former_count];
        addr_bytes(p, &s->vip);
        p[ADDR_BYTES] = (unsigned char)s->protocol;
        p[ADDR_BYTES + 1] = (unsigned char)((s->node_port ? SERVICE_NODE_PORT : 0) |
                                            (s->masquerade ? SERVICE_MASQUERADE : 0) |
                                            (s->cluster_address ? SERVICE_CLUSTER : 0) |
                                            (s->ipvs ? SERVICE_IPVS : 0) | (s->silent ? SERVICE_SILENT : 0) |
                                            (s->local ? SERVICE_LOCAL : 0) | (s->host_port ? SERVICE_HOST_PORT : 0));
        put_lists_head(out, p, s, i < t->former_count, &sent);
        put_le(p + ADDR_BYTES + 4, s->affinity_s, 4);
        put_le(p + ADDR_BYTES + 8, s->affinity_id, 4);
        runtime_put(out, RT_SERVICE, str_make(p, sizeof p));
        for (size_t k = 0; k < s->backend_count && !(p[SERVICE_REPEATS_AT] & 1 << RULES_BACKENDS); k++)
            runtime_put_addr(out, RT_BACKEND, &s->backends[k]);
        for (size_t k = 0; k < s->inside_count && !(p[SERVICE_REPEATS_AT] & 1 << RULES_INSIDE); k++)
            runtime_put_addr(out, RT_INSIDE, &s->inside[k]);
        for (size_t k = 0; k < s->source_count && !(p[SERVICE_REPEATS_AT] & 1 << RULES_SOURCES); k++)
            runtime_put_prefix(out, RT_SOURCE, &s->sources[k]);
    }
    map_done(&sent, NULL);
}

static int get_service(struct str b, struct rules_service *s)
{
    if (b.n != SERVICE_BYTES || runtime_get_addr(b, &s->vip) < 0)
        return -E_SYNTAX;
    s->protocol = (enum rules_protocol)(unsigned char)b.p[ADDR_BYTES];
    s->node_port = b.p[ADDR_BYTES + 1] & SERVICE_NODE_PORT;
    s->masquerade = b.p[ADDR_BYTES + 1] & SERVICE_MASQUERADE;
    s->local = b.p[ADDR_BYTES + 1] & SERVICE_LOCAL;
    s->cluster_address = b.p[ADDR_BYTES + 1] & SERVICE_CLUSTER;
    s->host_port = b.p[ADDR_BYTES + 1] & SERVICE_HOST_PORT;
    s->ipvs = b.p[ADDR_BYTES + 1] & SERVICE_IPVS;
    s->silent = b.p[ADDR_BYTES + 1] & SERVICE_SILENT;
    s->affinity_s = (uint32_t)get_le(b.p + ADDR_BYTES + 4, 4);
    s->affinity_id = (uint32_t)get_le(b.p + ADDR_BYTES + 8, 4);
    for (enum rules_list which = 0; which < RULES_LISTS; which++) {
        s->list_stays[which] = b.p[SERVICE_STAYS_AT] & 1 << which;
        s->list_ids[which] = (uint32_t)get_le(b.p + SERVICE_IDS_AT + 4 * which, 4);
    }
    return s->protocol == RULES_TCP || s->protocol == RULES_UDP || s->protocol == RULES_SCTP ? 0 : -E_SYNTAX;
}

/* What is still free of the lists that services share. */
struct rules_lists {
    struct net_addr *backends, *inside;
    struct net_prefix *sources;
};

/* A field that belongs to the service before it. */
static int get_part(uint8_t tag, struct str b, struct rules_service *s, struct rules_lists *l)
{
    int rc = 0;
    if (tag == RT_BACKEND && (rc = runtime_get_addr(b, l->backends)) == 0)
        l->backends++, s->backend_count++;
    else if (tag == RT_INSIDE && (rc = runtime_get_addr(b, l->inside)) == 0)
        l->inside++, s->inside_count++;
    else if (tag == RT_SOURCE && (rc = runtime_get_prefix(b, l->sources)) == 0)
        l->sources++, s->source_count++;
    return rc;
}

/* repeats: the bits at SERVICE_REPEATS_AT. first: by list_key, the service that brought the list. */
static int share_lists(struct rules_service *s, uint8_t repeats, bool former, struct map *first)
{
    for (enum rules_list which = 0; which < RULES_LISTS; which++) {
        const uint64_t key = list_key(s, which, former);
        if (!(repeats & 1 << which)) {
            if (rules_items(s, which).count && map_set(first, str_make(&key, sizeof key), s, NULL) < 0)
                return -E_NOMEM;
            continue;
        }
        const struct rules_service *from = map_get(first, str_make(&key, sizeof key));
        if (!from)
            return -E_SYNTAX;
        const bool of_backends = from->backend_count && from->list_ids[RULES_BACKENDS] == s->list_ids[which];
        rules_items_set(s, which, rules_items(from, which == RULES_SOURCES ? which : of_backends ? RULES_BACKENDS : RULES_INSIDE));
    }
    return 0;
}

int runtime_get_rules(struct arena *a, const struct imsg_in *m, struct rules_table *ret_table)
{
    struct rules_table t = {.service_count = 0};
    struct rules_service *services = arena_zalloc(a, (count(m, RT_SERVICE) + 1) * sizeof *services);
    struct rules_lists l = {arena_zalloc(a, (count(m, RT_BACKEND) + 1) * sizeof *l.backends),
                            arena_zalloc(a, (count(m, RT_INSIDE) + 1) * sizeof *l.inside),
                            arena_zalloc(a, (count(m, RT_SOURCE) + 1) * sizeof *l.sources)};
    uint8_t *repeats = arena_zalloc(a, count(m, RT_SERVICE) + 1);
    struct map first = {0};
    struct imsg_cursor at = {0};
    uint8_t tag;
    struct str b;
    int rc = a->failed ? -E_NOMEM : 0;
    while (rc == 0 && imsg_next(m, &at, &tag, &b)) {
        struct net_prefix range;
        if ((tag == RT_PODS || tag == RT_CLUSTER) && (rc = runtime_get_prefix(b, &range)) == 0) {
            (tag == RT_PODS ? t.pods : t.cluster)[range.addr.family == 6] = range;
        } else if (tag == RT_NAME) {
            if (!str_copy(t.scheduler, sizeof t.scheduler, b))
                return -E_SYNTAX;
        } else if (tag == RT_DNS) {
            rc = runtime_get_addr(b, &t.dns);
        } else if (tag == RT_SERVICE) {
            struct rules_service *s = &services[t.service_count++];
            if ((rc = get_service(b, s)) == 0)
                repeats[s - services] = (uint8_t)b.p[SERVICE_REPEATS_AT];
            s->backends = l.backends;
            s->inside = l.inside;
            s->sources = l.sources;
        } else if (tag == RT_BACKEND || tag == RT_INSIDE || tag == RT_SOURCE) {
            rc = t.service_count ? get_part(tag, b, &services[t.service_count - 1], &l) : -E_SYNTAX;
        }
    }
    t.partial = imsg_get(m, RT_PARTIAL, &b);
    t.former_count = t.partial ? field_u64(b) : 0;
    for (size_t i = 0; i < t.service_count && rc == 0; i++)
        rc = share_lists(&services[i], repeats[i], i < t.former_count, &first);
    map_done(&first, NULL);
    if (rc < 0 || t.former_count > t.service_count)
        return rc < 0 ? rc : -E_SYNTAX;
    t.former = services;
    t.services = services + t.former_count;
    t.service_count -= t.former_count;
    *ret_table = t;
    return 0;
}

/* ---- the pods' network ---- */

void runtime_put_network(struct buf *out, const struct runtime_network *n)
{
    runtime_put_prefix(out, RT_PODS, &n->pods);
    runtime_put_prefix(out, RT_CLUSTER, &n->cluster);
    if (n->dns.family)
        runtime_put_addr(out, RT_DNS, &n->dns);
    if (n->dns_disabled)
        field_put_u64(out, RT_FLAGS, 1);
}

int runtime_get_network(const struct imsg_in *m, struct runtime_network *ret_network)
{
    struct runtime_network n = {.pods = {.bits = 0}};
    struct str b;
    int rc = imsg_get(m, RT_PODS, &b) ? runtime_get_prefix(b, &n.pods) : -E_SYNTAX;
    if (rc == 0)
        rc = get_optional_prefix(m, RT_CLUSTER, &n.cluster);
    if (rc == 0 && imsg_get(m, RT_DNS, &b))
        rc = runtime_get_addr(b, &n.dns);
    n.dns_disabled = imsg_get(m, RT_FLAGS, &b);
    if (rc == 0)
        *ret_network = n;
    return rc;
}

/* ---- network policies ---- */

enum { ENTRY_NUMBER_AT = 2 + 2 * ADDR_BYTES, ENTRY_BYTES = ENTRY_NUMBER_AT + 8 };

void runtime_put_policy(struct buf *out, const struct policy_table *t)
{
    if (t->partial) /* so many of the entries, the first ones, are former ones */
        field_put_u64(out, RT_PARTIAL, t->former_count);
    for (size_t i = 0; i < t->former_count + t->count; i++) {
        const struct policy_entry *e = i < t->former_count ? &t->former[i] : &t->at[i - t->former_count];
        unsigned char p[ENTRY_BYTES] = {(unsigned char)e->kind, (unsigned char)e->protocol};
        addr_bytes(p + 2, &e->first);
        addr_bytes(p + 2 + ADDR_BYTES, &e->last);
        put_le(p + ENTRY_NUMBER_AT, e->number, 8);
        runtime_put(out, RT_ENTRY, str_make(p, sizeof p));
    }
}

int runtime_get_policy(struct arena *a, const struct imsg_in *m, struct policy_table *ret_table)
{
    struct policy_entry *all = arena_zalloc(a, (count(m, RT_ENTRY) + 1) * sizeof *all), *e = all;
    struct imsg_cursor at = {0};
    uint8_t tag;
    struct str b;
    if (!all)
        return -E_NOMEM;
    while (imsg_next(m, &at, &tag, &b)) {
        if (tag != RT_ENTRY)
            continue;
        if (b.n != ENTRY_BYTES || (unsigned char)b.p[0] >= POLICY_KINDS ||
            runtime_get_addr(str_make(b.p + 2, ADDR_BYTES), &e->first) < 0 ||
            runtime_get_addr(str_make(b.p + 2 + ADDR_BYTES, ADDR_BYTES), &e->last) < 0)
            return -E_SYNTAX;
        e->kind = (unsigned char)b.p[0];
        e->number = get_le(b.p + ENTRY_NUMBER_AT, 8);
        e++->protocol = (unsigned char)b.p[1];
    }
    const bool partial = imsg_get(m, RT_PARTIAL, &b);
    const size_t total = (size_t)(e - all), former = partial ? field_u64(b) : 0;
    if (former > total)
        return -E_SYNTAX;
    *ret_table = (struct policy_table){all + former, total - former, partial, all, former};
    return 0;
}
