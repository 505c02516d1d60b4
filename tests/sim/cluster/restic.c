/* See restic.h. */
#include "tests/sim/cluster/restic.h"

#include "lib/base/assert.h"
#include "lib/base/map.h"
#include "lib/codec/time.h"
#include "lib/port/repair.h"
#include "lib/port/volume_copy_call.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/cluster/replicas.h"
#include "tests/sim/cluster/repository.h"
#include "tests/sim/cluster/volumes.h"

enum { POLL_MS = 400, ID_BYTES = 32, SHORT_ID_DIGITS = 8 };
enum lane { READ, WRITE, LANES };
enum damage { INTACT, LOST, UNINDEXED };

struct target {
    struct repository repository;
    const char *damaged_claim;
    enum damage damage;
};

struct step {
    int machine;
    struct target *target;
    struct repository_step on;
    struct json *result;
    struct err err;
    bool stalled, killed, ended;
};

static struct restic_options options = {.error_one_in = 60, .max_delay_ms = 4000};
static struct restic_record *records;
static struct map targets;          /* by the names of repositories */
static struct map passwords;        /* by directory */
static struct map staged[MACHINES]; /* records, by the directories of volumes */
static struct step *running[MACHINES][LANES];
static bool will_stall[MACHINES];
static unsigned misses;
static struct hold {
    const char *backup; /* NULL: none */
    unsigned objects, lists;
    const struct step *step;
} hold;

void restic_configure(const struct restic_options *o)
{
    options = *o;
}

const struct restic_record *restic_records(void)
{
    return records;
}

const struct restic_record *restic_staged(int machine, const char *directory)
{
    return map_get(&staged[machine], str_of(directory));
}

unsigned restic_misses(void)
{
    return misses;
}

bool restic_has_backup(const char *backup, const char *namespace, const char *claim)
{
    EACH_RECORD (r)
        if (r->attempt->committed_ns != NEVER && cstr_eq(r->backup, backup) &&
            cstr_eq(r->namespace, namespace) && cstr_eq(r->claim, claim))
            return true;
    return false;
}

static void put(struct map *map, const char *key, const void *value)
{
    const int rc = map_set(map, str_of(key), (void *)value, NULL);
    ASSERT(rc == 0);
}

static void *keep(const void *value, size_t size)
{
    void *copy = arena_alloc(&sim.arena, size);
    ASSERT(copy);
    return memcpy(copy, value, size);
}

static const char *argument(const struct step *s, const char *path)
{
    return json_path_cstr(s->on.job, path);
}

static bool is_action(const struct step *s, const char *action)
{
    return cstr_eq(argument(s, "action"), action);
}

/* ---- repositories ---- */

static const char *repository_name(const struct step *s)
{
    return sim_text("%s/%s", argument(s, "hostPath"), argument(s, "secrets.directory"));
}

static struct target *open_target(const struct step *s)
{
    const char *name = repository_name(s), *directory = argument(s, "secrets.directory");
    const char *password = argument(s, "secrets.password");
    const char *first = map_get(&passwords, str_of(directory));
    struct target *t = map_get(&targets, str_of(name)) ?: keep(&(struct target){0}, sizeof *t);
    if (first && !cstr_eq(first, password))
        sim_fail("the password of the repository %s has changed", name);
    put(&passwords, directory, password);
    put(&targets, name, t);
    return t;
}

void restic_damage(const struct restic_record *r)
{
    struct target *t = map_get(&targets, str_of(r->repository));
    sim_trace("fault: %s loses a file of %s", r->repository, r->claim);
    t->damaged_claim = r->claim;
    t->damage = LOST;
}

bool restic_is_damaged(const struct restic_record *r)
{
    const struct target *t = map_get(&targets, str_of(r->repository));
    return t->damage != INTACT && cstr_eq(t->damaged_claim, r->claim);
}

static const char *new_id(void *ctx)
{
    const char *id = "";
    (void)ctx;
    for (int i = 0; i < ID_BYTES / 4; i++)
        id = sim_text("%s%08x", id, (unsigned)prng_below(&sim.entropy, 1ULL << 32));
    return id;
}

static size_t pick(void *ctx, const struct str *ids, size_t count)
{
    (void)ctx, (void)ids;
    return sim_below(count);
}

static enum object_outcome reach_target(struct step *s)
{
    task_sleep(owner_draw_delay_ns(options.max_delay_ms));
    if (s->killed)
        return OBJECT_ENDS;
    return options.error_one_in && sim_chance(options.error_one_in) ? OBJECT_FAILS : OBJECT_CHANGES;
}

void restic_hold_commit(const char *backup, unsigned objects, unsigned lists)
{
    hold = (struct hold){backup, objects, lists, NULL};
}

bool restic_holds_commit(void)
{
    return hold.step && !hold.objects;
}

void restic_release_commit(void)
{
    hold = (struct hold){0};
}

static void wait_if_held(const struct step *s)
{
    if (hold.backup && !hold.step && is_action(s, "commit") &&
        cstr_eq(argument(s, "backup"), hold.backup) &&
        json_count(json_get(s->on.job, "snapshots")) > 1)
        hold.step = s;
    if (hold.step == s && hold.objects) {
        hold.objects--;
        return;
    }
    while (hold.step == s && hold.lists && !s->killed)
        task_sleep(20 * MS);
}

static enum object_outcome before_object(void *ctx)
{
    struct step *s = ctx;
    if (options.pauses && !s->killed)
        options.pauses(s->machine);
    const enum object_outcome outcome = reach_target(s);
    wait_if_held(s);
    return s->killed ? OBJECT_ENDS : outcome;
}

static void after_object(void *ctx, const struct snapshot *snapshot, bool written)
{
    const struct step *s = ctx;
    struct restic_record *r = snapshot->content;
    sim_trace("node%d: restic %s %s %.8s in %s: %s of %s, run %lld, copy %s", s->machine + 1,
              argument(s, "action"), written ? "writes" : "removes",
              json_path_cstr(snapshot->json, "id"), r->repository, r->claim, r->backup,
              (long long)(r->run_s - START_S), r->attempt->copy);
    r->objects += written ? 1 : -1;
    r->attempt->forgotten |= is_action(s, "expire");
    if (written && is_action(s, "commit") && r->attempt->committed_ns == NEVER)
        r->attempt->committed_ns = sim.now_ns;
    if (!r->objects && options.forgotten)
        options.forgotten(r);
}

/* ---- actions ---- */

static int fail_target(struct step *s)
{
    return err_set(&s->err, E_IO, "the target does not respond");
}

static struct restic_attempt *attempt_of(int machine, const char *path)
{
    const char *copy = strstr(path, VOLUME_COPY_INFIX);
    ASSERT(copy);
    copy += strlen(VOLUME_COPY_INFIX);
    EACH_RECORD (r)
        if (r->machine == machine && cstr_eq(r->attempt->copy, copy))
            return r->attempt;
    return keep(&(struct restic_attempt){.copy = copy, .committed_ns = NEVER},
                sizeof(struct restic_attempt));
}

static int back_up(struct step *s)
{
    const char *path = argument(s, "path");
    if (!*world_list(s->machine, path))
        return err_set(&s->err, E_NOT_FOUND, "%s does not exist", path);
    ASSERT(json_path_i64(s->on.job, "sizeBytes", 0) > 0);
    const struct restic_record record = {.attempt = attempt_of(s->machine, path),
                                         .machine = s->machine,
                                         .repository = repository_name(s),
                                         .cluster = argument(s, "cluster"),
                                         .backup = argument(s, "backup"),
                                         .namespace = argument(s, "namespace"),
                                         .claim = argument(s, "claim"),
                                         .volume = argument(s, "volume"),
                                         .run_s =
                                             time_text_ms(str_of(argument(s, "time")), 0) / 1000,
                                         .read_s = json_path_i64(s->on.job, "copiedSeconds", 0),
                                         .rows = volumes_read_rows(s->machine, path),
                                         .next = records};
    records = keep(&record, sizeof record);
    record.attempt->retry = json_path_bool(s->on.job, "retry", false);
    volumes_check_copy(s->machine, record.volume, record.rows);
    if (options.read)
        options.read(records);
    struct restic_record *r = records;
    const struct snapshot *snapshot = repository_back_up(&s->on, r);
    if (!snapshot)
        return fail_target(s);
    if (restic_is_damaged(r) && s->target->damage == UNINDEXED &&
        json_path_bool(s->on.job, "force", false))
        s->target->damage = INTACT;
    json_set_str(&sim.arena, s->result, "snapshot",
                 str_make(json_path_cstr(snapshot->json, "id"), SHORT_ID_DIGITS));
    return 0;
}

static int commit(struct step *s)
{
    return repository_commit(&s->on) ? 0 : fail_target(s);
}

static int expire(struct step *s)
{
    return repository_expire(&s->on) ? 0 : fail_target(s);
}

static int verify(struct step *s)
{
    if (repository_lacks_backup(&s->on))
        sim_fail("the verification of %s misses a backup that nobody has deleted",
                 repository_name(s));
    json_set_bool(&sim.arena, s->result, "damaged", s->target->damage != INTACT);
    if (s->target->damage == INTACT)
        return 0;
    s->target->damage = UNINDEXED;
    json_set_cstr(&sim.arena, s->result, "warning", RESTIC_DAMAGE_MESSAGE);
    return 0;
}

static int list(struct step *s)
{
    json_set(&sim.arena, s->result, "points", repository_points(&s->on));
    if (restic_holds_commit() && hold.lists)
        hold.lists--;
    return 0;
}

static bool is_unmounted(const struct step *s)
{
    const char *path = argument(s, "path");
    return is_replicated_path(path) && !replicas_is_mounted(s->machine, path);
}

/* The only part of a volume is the file `rows`. */
static int restore(struct step *s)
{
    const char *staging = sim_text("%s" REPAIR_IMPORT_SUFFIX, argument(s, "path"));
    const char *file = sim_text("%s/rows", staging);
    const struct snapshot *snapshot = repository_find(&s->on);
    if (!snapshot) {
        misses++;
        return err_set(&s->err, E_NOT_FOUND, "the repository no longer has that snapshot");
    }
    struct restic_record *r = snapshot->content;
    if (is_unmounted(s))
        return err_set(&s->err, E_NOT_FOUND, "%s does not exist", staging);
    put(&staged[s->machine], argument(s, "path"), NULL);
    world_remove(s->machine, staging);
    world_write(s->machine, file, STR("half of a restore"));
    if (before_object(s) != OBJECT_CHANGES)
        return fail_target(s);
    if (is_unmounted(s) || !*world_list(s->machine, staging))
        return err_set(&s->err, E_IO, "%s is gone", staging);
    if (restic_is_damaged(r)) {
        misses++;
        return err_set(&s->err, E_IO, RESTIC_DAMAGE_MESSAGE);
    }
    world_write(s->machine, file, str_of(r->rows));
    if (!argument(s, "part")[0] && json_path_i64(s->on.job, "encryption", 0))
        world_write(s->machine, sim_text("%s/" ENCRYPTED_MARK, staging), STR(""));
    put(&staged[s->machine], argument(s, "path"), r);
    r->restored_ns = sim.now_ns;
    return 0;
}

static int open_repository(struct step *s)
{
    (void)s;
    return 0;
}

static const struct action {
    const char *name;
    enum lane lane;
    int (*run)(struct step *s);
} actions[] = {
    {"open", WRITE, open_repository}, {"backup", WRITE, back_up}, {"commit", WRITE, commit},
    {"expire", WRITE, expire},        {"verify", WRITE, verify},  {"list", READ, list},
    {"restore", READ, restore},
};

static const struct action *action_of(const struct step *s)
{
    for (const struct action *a = actions; a < actions + COUNT(actions); a++)
        if (is_action(s, a->name))
            return a;
    sim_fail("restic has no action \"%s\"", argument(s, "action"));
}

/* ---- steps ---- */

static int hang(struct step *s)
{
    will_stall[s->machine] = false;
    s->stalled = true;
    for (int i = 0; i < RESTIC_DEADLINE_S && !s->killed; i++)
        task_sleep(SECOND);
    return err_set(&s->err, E_TIMEOUT, "the bucket is full");
}

static void run_step(void *ctx)
{
    struct step *s = ctx;
    if (will_stall[s->machine] && is_action(s, "backup"))
        hang(s);
    else if (reach_target(s) != OBJECT_CHANGES)
        fail_target(s);
    else
        action_of(s)->run(s);
    sim_trace("node%d: restic %s for %s ends: %s", s->machine + 1, argument(s, "action"),
              argument(s, "backup"), s->err.text);
    s->ended = true;
}

static bool is_running(int machine, enum lane lane)
{
    return running[machine][lane] && !running[machine][lane]->ended;
}

bool restic_is_running(int machine)
{
    return is_running(machine, READ) || is_running(machine, WRITE);
}

void restic_stall(int machine)
{
    will_stall[machine] = true;
}

bool restic_is_stalled(int machine)
{
    return is_running(machine, WRITE) && running[machine][WRITE]->stalled;
}

static void stop(int machine, enum lane lane)
{
    if (running[machine][lane])
        running[machine][lane]->killed = true;
}

void restic_power_off(int machine)
{
    for (enum lane lane = 0; lane < LANES; lane++) {
        stop(machine, lane);
        running[machine][lane] = NULL;
    }
}

static void start(struct step *s)
{
    const enum lane lane = action_of(s)->lane;
    s->target = open_target(s);
    s->on.repository = &s->target->repository;
    if (is_running(s->machine, lane)) {
        err_set(&s->err, E_BUSY, "an earlier run of restic has not ended yet");
        return;
    }
    if (options.writes && lane == WRITE)
        options.writes(s->machine, s->on.job);
    running[s->machine][lane] = s;
    s->ended = false;
    task_start(run_step, s);
}

static struct step *request(int machine, const struct json *arguments)
{
    struct step *s = keep(&(struct step){.machine = machine, .ended = true}, sizeof *s);
    s->result = json_new(&sim.arena, JSON_OBJECT);
    s->on = (struct repository_step){.job = json_clone(&sim.arena, arguments),
                                     .arena = &sim.arena,
                                     .new_id = new_id,
                                     .pick = pick,
                                     .before = before_object,
                                     .after = after_object,
                                     .ctx = s};
    if (is_action(s, "stop"))
        stop(machine, cstr_eq(argument(s, "lane"), "read") ? READ : WRITE);
    else
        start(s);
    return s;
}

bool restic_serve(int machine, struct appliance_call *call)
{
    if (call->operation != OPERATION_RESTIC)
        return false;
    struct step *s = call->running ?: request(machine, call->arguments);
    call->running = s->ended ? NULL : s;
    call->delay_ms = s->ended ? 0 : POLL_MS;
    call->result.rc = -s->err.code;
    call->result.message = s->err.text;
    call->result.body = s->err.code ? NULL : s->result;
    return true;
}
