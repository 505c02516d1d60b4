/* The copies of replicas.h, and the actions of lib/port/replica.h on them. */
#include "lib/base/assert.h"
#include "lib/base/field.h"
#include "lib/base/map.h"
#include "tests/sim/cluster/replicas_int.h"

enum { MAX_COPIES = 4000, TICK_MS = 50, MAX_PART_MS = 60, MAX_TEXT_BYTES = 1 << 16 };

struct replica_copy replica_copies[MAX_COPIES];
size_t replica_copy_count;

static struct map volumes; /* by name */
static bool broken[MACHINES];

static const char *const action_names[REPLICA_ACTIONS] = {
    [REPLICA_PROMOTE] = "promote", [REPLICA_JOIN] = "join",
    [REPLICA_CONNECT] = "connect", [REPLICA_DISCONNECT] = "disconnect",
    [REPLICA_MOUNT] = "mount",     [REPLICA_UNMOUNT] = "unmount",
    [REPLICA_DEMOTE] = "demote",   [REPLICA_ABANDON] = "abandon",
    [REPLICA_DOWN] = "down",
};

/* ---- copies ---- */

static void advance(void *ctx)
{
    (void)ctx;
    for (;; task_sleep(TICK_MS * MS))
        EACH_COPY(c)
        {
            if (!copy_is_configured(c))
                continue;
            replica_link_advance(c);
            replica_files_advance(c);
            if (c->peer && drbd_model_generation(&c->model) &&
                drbd_model_generation(&c->peer->model)) /* one may not have noticed the loss yet */
                c->volume->has_lost_copy = false;
        }
}

struct replica_volume *replicas_volume(const char *name)
{
    return map_get(&volumes, str_of(name));
}

static struct replica_copy *add_copy(int machine, const char *name, const char *directory)
{
    struct replica_volume *v = replicas_volume(name);
    if (!v) {
        v = arena_zalloc(&sim.arena, sizeof *v);
        const int rc = v ? map_set(&volumes, str_of(name), v, NULL) : -E_NOMEM;
        ASSERT(rc == 0);
        v->name = sim_text("%s", name);
    }
    if (!replica_copy_count)
        task_start(advance, NULL);
    ASSERT(replica_copy_count < MAX_COPIES);
    struct replica_copy *c = &replica_copies[replica_copy_count++];
    *c = (struct replica_copy){.volume = v, .machine = machine, .directory = directory};
    c->model.last_id = (uint32_t)replica_copy_count << 20;
    return c;
}

static struct replica_copy *read_copy(int machine, const char *directory)
{
    int64_t index;
    const struct str text = world_read(machine, sim_text("%s/data", directory));
    return text.n && str_to_i64(text, &index) == 0 ? &replica_copies[index] : NULL;
}

static struct replica_copy *find_copy(int machine, const char *name)
{
    return read_copy(machine, sim_text(DATA_DIR "/volumes/%s", name));
}

static struct replica_copy *find_device(int machine, uint16_t port)
{
    EACH_COPY(c)
    if (c->machine == machine && c->port == port && copy_is_configured(c))
        return c;
    return NULL;
}

struct drbd_status replicas_status(int machine, const char *name)
{
    const struct replica_copy *c = find_copy(machine, name);
    return c ? drbd_model_status(&c->model) : (struct drbd_status){0};
}

int64_t replicas_device_bytes(int machine, const char *name)
{
    const struct replica_copy *c = find_copy(machine, name);
    return c ? (int64_t)c->model.copy.size_mib << 20 : 0;
}

int64_t replicas_mounted_bytes(const char *name)
{
    EACH_COPY(c)
    if (c->mount && cstr_eq(c->volume->name, name))
        return c->mounted_bytes;
    return 0;
}

bool replicas_is_kept(const char *name)
{
    EACH_MACHINE (m)
        if (find_copy(m->id, sim_text("%s" DELETED_VOLUME_SUFFIX, name)))
            return true;
    return false;
}

bool replicas_have_lost_copy(void)
{
    EACH_COPY(c)
    if (c->volume->has_lost_copy)
        return true;
    return false;
}

bool replicas_is_whole(int machine, const char *name)
{
    const struct replica_copy *c = find_copy(machine, name);
    return c && c->model.copy.consistent;
}

bool replicas_is_current(int machine, const char *name)
{
    const struct replica_copy *c = find_copy(machine, name);
    return c && replica_files_are_current(c);
}

bool replicas_are_used(int machine)
{
    EACH_COPY(c)
    if (c->machine == machine && (copy_is_configured(c) || c->mount))
        return true;
    return false;
}

bool replicas_check_removal(int machine, const char *directory)
{
    const char *name = strrchr(directory, '/') + 1;
    const struct replica_volume *v = replicas_volume(name);
    const struct replica_copy *c = v ? read_copy(machine, directory) : NULL;
    bool is_last = c && replica_files_are_current(c);
    EACH_MACHINE (m)
        is_last &= m->id == machine || !replicas_is_current(m->id, name);
    if (c && (copy_is_configured(c) || (is_last && !v->deletable)))
        sim_fail("node%d removes the %s copy of %s", machine + 1,
                 copy_is_configured(c) ? "attached" : "last current", name);
    return v;
}

/* ---- faults ---- */

void replicas_break_disk(int machine, bool is_broken)
{
    sim_trace("node%d: the disk of its copies %s", machine + 1, is_broken ? "fails" : "works");
    broken[machine] = is_broken;
    EACH_COPY(c)
    if (c->machine == machine && is_broken) {
        if (c->mount && c->model.device.exchanging_bitmaps) {
            c->old_peer_ns = sim.now_ns;
            c->volume->has_lost_copy = true;
        }
        drbd_model_disk_error(&c->model, copy_peer(c));
    }
}

void replicas_power_off(int machine)
{
    EACH_COPY(c)
    if (c->machine == machine && copy_is_configured(c)) {
        replica_files_unmount(c);
        drbd_model_power_cut(&c->model, copy_peer(c), prng_below(&sim.entropy, 2));
    }
}

void replicas_wipe(int machine)
{
    EACH_COPY(c)
    if (c->machine == machine && c->model.copy.exists) {
        c->volume->has_lost_copy = true;
        c->model.copy = (struct drbd_model_copy){0};
    }
}

/* ---- actions ---- */

/* It is valid until the next call. */
static struct str status_text(int machine)
{
    static struct buf text;
    char lines[DRBD_MODEL_PROC_BYTES];
    buf_done(&text);
    buf_init(&text, MAX_TEXT_BYTES);
    EACH_COPY(c)
    if (c->machine == machine && copy_is_configured(c)) {
        drbd_model_proc(&c->model, c->port, lines);
        buf_printf(&text, "%s%s", buf_len(&text) ? "" : DRBD_MODEL_PROC_HEADER, lines);
    }
    return buf_str(&text);
}

static int fail_disk(struct replica_operation *o)
{
    return err_set(&o->err, E_IO, "%s: input/output error", o->call.directory);
}

static int inspect(int machine, struct replica_operation *o)
{
    CLEANUP_BUF struct buf fields;
    const struct replica_copy *device = find_device(machine, o->call.port);
    const struct str state =
        world_read(machine, sim_text("%s/%s/state", o->call.directory, o->call.name));
    buf_init(&fields, MAX_TEXT_BYTES);
    if (broken[machine])
        return fail_disk(o);
    if (device && !cstr_eq(device->volume->name, o->call.name))
        return err_set(&o->err, E_EXISTS, "the device is that of %s", device->volume->name);
    if (state.p)
        field_put(&fields, REPLICA_FIELD_STATE, state);
    field_put(&fields, REPLICA_FIELD_STATUS, status_text(machine));
    field_put_u64(&fields, REPLICA_FIELD_MOUNTED, device && device->mount);
    field_put_u64(&fields, REPLICA_FIELD_GENERATION,
                  device ? drbd_model_generation(&device->model) : 0);
    o->out = arena_str(&sim.arena, buf_str(&fields));
    return 0;
}

/* 1: it hangs. */
static int change_mount(struct replica_copy *c, struct replica_operation *o)
{
    if (o->call.action == REPLICA_UNMOUNT) {
        replica_files_kill_users(c, &o->call);
        if (c->mount && replica_files_sync(c->machine, c->mount).rc == -E_AGAIN)
            return 1;
    }
    if (replica_files_hang(c) && (c->mount || o->call.action == REPLICA_MOUNT))
        return 1;
    if (o->call.action == REPLICA_UNMOUNT) {
        replica_files_unmount(c);
        return 0;
    }
    const int rc = replica_files_mount(c, &o->call, &o->err);
    return rc < 0 ? rc : replica_files_hang(c);
}

static bool stores_state(const struct replica_call *call)
{
    return call->action == REPLICA_PROMOTE || call->action == REPLICA_JOIN ||
           call->action == REPLICA_CONNECT;
}

/* 1: another part follows. The state's number is 1 once this part has stored it. */
static int change_device(struct replica_copy *c, struct replica_operation *o)
{
    const struct replica_call *call = &o->call;
    const struct drbd_model_node before = c->model;
    const struct drbd_model_call model_call = {
        .action = call->action,
        .create = call->create,
        .verify = call->verify,
        .force = call->force,
        .state = 1,
        .secret = (uint32_t)str_hash_stable(str_of(call->secret)) | 1,
        .size_mib = (uint32_t)(call->device_bytes >> 20)};
    if (call->action == REPLICA_DEMOTE || call->action == REPLICA_ABANDON)
        replica_files_kill_users(c, call);
    if (call->action == REPLICA_DEMOTE && c->mount)
        return err_set(&o->err, E_BUSY, "the device is still open");
    if (stores_state(call) && broken[c->machine])
        return fail_disk(o);
    if (stores_state(call) && world_is_disk_full(c->machine) &&
        (!before.copy.exists || model_call.size_mib > before.copy.size_mib))
        return err_set(&o->err, E_NO_SPACE, "%s: no space left on device", c->directory);
    const int rc = drbd_model_act_part(&c->model, copy_peer(c), &model_call, o->part++);
    if (c->model.copy.state) {
        world_write(c->machine, sim_text("%s/data", c->directory),
                    str_of(sim_text("%td", c - replica_copies)));
        world_write(c->machine, sim_text("%s/state", c->directory), call->state);
        c->model.copy.state = 0;
    }
    if (call->action == REPLICA_CONNECT) {
        c->address = call->address;
        c->peer_address = call->peer_address;
    }
    if (call->action == REPLICA_PROMOTE && rc == 0)
        replica_files_check_promotion(c, call->force);
    return rc < 0 ? err_set(&o->err, -rc, "%s", err_text(rc)) : rc;
}

/* One that does not exist yet, if need be. */
static struct replica_copy *open_copy(int machine, const struct replica_call *call)
{
    const char *directory = sim_text("%s/%s", call->directory, call->name);
    struct replica_copy *c = read_copy(machine, directory);
    EACH_COPY(other)
    if (!c && other->machine == machine && !other->model.copy.exists &&
        cstr_eq(other->directory, directory))
        c = other;
    c = c ?: add_copy(machine, call->name, directory);
    if (copy_is_configured(c) && c->port != call->port)
        sim_fail("node%d attaches %s to a second device", machine + 1, call->name);
    c->port = call->port;
    return c;
}

static int perform(int machine, struct replica_operation *o)
{
    const struct replica_call *call = &o->call;
    struct replica_copy *c = find_device(machine, call->port);
    const bool needs_copy = stores_state(call) || call->action == REPLICA_MOUNT;
    if (c && call->name[0] && !cstr_eq(c->volume->name, call->name) && needs_copy)
        sim_fail("node%d takes the device of %s for that of %s", machine + 1, c->volume->name,
                 call->name);
    if (call->action == REPLICA_INSPECT)
        return inspect(machine, o);
    if (!c && !needs_copy)
        return 0;
    c = c ?: open_copy(machine, call);
    const bool of_files = call->action == REPLICA_MOUNT || call->action == REPLICA_UNMOUNT;
    const int rc = of_files ? change_mount(c, o) : change_device(c, o);
    if (rc <= 0) {
        char text[DRBD_MODEL_PROC_BYTES];
        drbd_model_proc(&c->model, c->port, text);
        sim_trace("node%d: drbd %s ends with \"%s\": %.*s", machine + 1, action_names[call->action],
                  o->err.text, (int)strcspn(text, "\n"), text);
    }
    return rc;
}

bool replicas_serve(int machine, enum table_call call, const struct table_request *request)
{
    struct replica_operation *o = request->replica;
    if (call == TABLE_REPLICA_FILES)
        *request->files = replica_files_sync(machine, request->path);
    if (call != TABLE_REPLICA)
        return call == TABLE_REPLICA_FILES;
    if (o->call.action == REPLICA_STATUS)
        o->out = status_text(machine);
    else if (!o->begun || perform(machine, o) > 0)
        o->delay_ms = replica_draw_ns(1, MAX_PART_MS) / MS;
    o->begun = true;
    return true;
}
