/*
 * Three to five whole control planes, three kubelets and some users in one process under one seed. The
 * planes run the role control as it is: store, links, API, admission, controllers, scheduler. First
 * everything goes wrong that a clock, a disk and a network can make go wrong; then nothing does, and
 * the cluster must come to be what its users asked for (checks.c). Then objects are scrambled, and it must
 * come to that again and write nothing for a minute. All along invariants.c holds.
 * With one seed in four that takes hours
 * instead of minutes: outages long enough for nodes to be given up, events that expire.
 *
 *   planes_sim [seed=N] [seeds=N] [planes=N] [seconds=N] [pace=N] [full=1] [trace=1]
 * One seed in five has the full cluster of full.h;
 * with full=1 all do.
 * Without arguments it is a test: a fixed seed, twice, which must tell the same story, and some others.
 */
#include "planes.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "../partition.h"
#include "base/log.h"
#include "codec/json.h"
#include "port/crypto.h"
#include "random.h"

enum { SECONDS = 60, TEST_SECONDS = 30, REST_S = 900, IDLE_S = 60, LONE_ACTS = 6, ADMIN_MS = 300 };

/* ---- the seed, the story ---- */

static void tell(struct world *w, const char *format, va_list args)
{
    char text[600];
    int n = snprintf(text, sizeof text, "%9.4f ", (double)sim.now_ns / 1e9);
    vsnprintf(text + n, sizeof text - (size_t)n, format, args);
    w->story = str_hash(str_of(text)) + w->story * 31;
    if (sim.trace)
        printf("%s\n", text);
}

void trace(struct world *w, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    tell(w, format, args);
    va_end(args);
}

void fail(struct world *w, const char *format, ...)
{
    va_list args;
    if (w->failure[0])
        return;
    va_start(args, format);
    vsnprintf(w->failure, sizeof w->failure, format, args);
    va_end(args);
    trace(w, "FAILED: %s", w->failure);
}

/* ---- the administrator: what users need is there, and every machine is a member ---- */

static const struct {
    const char *path, *body;
} needed[] = {
    {"/api/v1/namespaces", "{\"metadata\":{\"name\":\"shop0\"}}"},
    {"/api/v1/namespaces", "{\"metadata\":{\"name\":\"shop1\"}}"},
    {"/api/v1/namespaces", "{\"metadata\":{\"name\":\"counted\"}}"},
    {"/api/v1/namespaces/shop0/resourcequotas", "{\"metadata\":{\"name\":\"many\"},\"spec\":{\"hard\":{\"count/pods\":\"900\"}}}"},
    {"/api/v1/namespaces/counted/resourcequotas",
     "{\"metadata\":{\"name\":\"few\"},\"spec\":{\"hard\":{\"configmaps\":\"8\"}}}"},
};

#define MEMBERS "/apis/machine.keelson.dev/v1alpha1/members"

/* The first machine that runs and is no member, or NULL. */
static struct plane *stranger(struct world *w, const struct plane *leader)
{
    for (int i = 0; i < w->plane_count; i++)
        if (w->planes[i].control && !raft_members_find(store_members(leader->store), store_id(w->planes[i].store)))
            return &w->planes[i];
    return NULL;
}

/* Of a Member that is there already: is it the machine's former disk? */
static bool is_former(struct world *w, struct str member)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *o;
    struct plane *leader = leading(w), *p = leader ? stranger(w, leader) : NULL;
    char id[17], name[16];
    arena_init(&a, 1 << 20);
    if (!p || json_parse(&a, member, NULL, &o, NULL))
        return false;
    snprintf(id, sizeof id, "%016llx", (unsigned long long)store_id(p->store));
    snprintf(name, sizeof name, "plane%d", p->number);
    return cstr_eq(json_path_cstr(o, "metadata.name"), name) && !cstr_eq(json_path_cstr(o, "spec.id"), id);
}

static void admin_answered(void *ctx, const struct client_reply *r)
{
    struct world *w = ctx;
    trace(w, "administrator: %d %s", r->status, r->message);
    if (w->admin_step < sizeof needed / sizeof needed[0])
        w->admin_step += r->rc == 0 || r->rc == -E_EXISTS;
    else if (w->admin_does == ADMIN_ADDS && r->rc == -E_EXISTS)
        w->admin_does = ADMIN_LOOKS;
    else
        w->admin_does = w->admin_does == ADMIN_LOOKS && r->rc == 0 && is_former(w, r->body) ? ADMIN_REMOVES : ADMIN_ADDS;
}

/* As docs say: a machine that is to take a dead one's name is added once that one's Member is deleted. */
static void add_member(struct world *w, const struct plane *p)
{
    char path[PATH], body[PATH], address[NET_ADDR_TEXT];
    struct net_addr at = streams_current_address(w->streams, p->number, PEERS_PORT);
    snprintf(path, sizeof path, MEMBERS "/plane%d", p->number);
    snprintf(body, sizeof body,
             "{\"apiVersion\":\"machine.keelson.dev/v1alpha1\",\"kind\":\"Member\",\"metadata\":{\"name\":"
             "\"plane%d\"},\"spec\":{\"id\":\"%016llx\",\"address\":\"%s\"}}",
             p->number, (unsigned long long)store_id(p->store), net_addr_format(&at, true, address));
    if (w->admin_does == ADMIN_ADDS)
        session_call(&w->admin, "POST", MEMBERS, NULL, body);
    else
        session_call(&w->admin, w->admin_does == ADMIN_LOOKS ? "GET" : "DELETE", path, NULL, "");
}

static void admin_act(struct world *w)
{
    static const char *const masters[] = {"system:masters", NULL};
    struct plane *leader = leading(w);
    w->admin_due_ns = sim.now_ns + ADMIN_MS * MS;
    session_check(&w->admin);
    if (w->admin.call || !leader)
        return;
    w->admin.done = admin_answered;
    w->admin.ctx = w;
    if (!w->admin.plane && !session_open(&w->admin, leader, "admin", masters))
        return;
    if (w->admin_step < sizeof needed / sizeof needed[0])
        session_call(&w->admin, "POST", needed[w->admin_step].path, NULL, needed[w->admin_step].body);
    else if (stranger(w, leader))
        add_member(w, stranger(w, leader));
}

/* ---- what goes wrong ---- */

static void part(struct world *w)
{
    struct partition p;
    partition_draw(&p, &sim.choices, w->plane_count);
    trace(w, "partition of kind %d, sides %x", (int)p.kind, p.sides);
    w->cuts++;
    for (int i = 0; i < p.nodes; i++)
        for (int k = 0; k < p.nodes; k++)
            streams_cut(w->streams, i, k, partition_cuts(&p, i, k));
}

static void join(struct world *w)
{
    for (int i = 0; i < w->plane_count; i++)
        for (int k = 0; k < w->plane_count; k++)
            streams_cut(w->streams, i, k, false);
}

/* A wall clock jumps by up to an hour or ten years, drifts by up to 5 %, or is right again. */
static void change_clock(struct plane *p)
{
    struct world *w = p->world;
    int64_t most = (sim_chance(4) ? 10 * 365 * 24ll : 1) * 3600 * 1000;
    bool right = sim_chance(2);
    p->clock_off_ns = right ? 0 : ((int64_t)sim_below((uint64_t)(2 * most)) - most) * MS;
    p->clock_drift = right ? 0 : (int64_t)sim_below(101) - 50;
    p->clock_from_ns = sim.now_ns;
    trace(w, "plane %d: clock off by %lld s", p->number, (long long)(p->clock_off_ns / SECOND));
}

/* Every replica knows of all members, and all vote: a disk may go. */
static bool settled(struct world *w)
{
    bool all = formed(w);
    for (int i = 0; i < w->plane_count && all; i++)
        all = (int)store_members(w->planes[i].store)->count == w->plane_count;
    return all;
}

static void fault(struct world *w)
{
    struct plane *p = &w->planes[sim_below((uint64_t)w->plane_count)];
    w->fault_due_ns = sim.now_ns + (int64_t)sim_below(4 * SECOND) * w->pace;
    if (sim_chance(16))
        plane_stall(p, (int64_t)sim_below(6 * SECOND));
    if (sim_chance(8))
        plane_slow_disk(p, sim_chance(2) ? 0 : 3 * SECOND >> sim_below(6));
    switch (sim_below(w->seed % 2 == 0 ? 15 : 17)) {
    case 0:
    case 1:
        plane_down(p, sim_chance(2));
        break;
    case 2:
        if (leading(w))
            plane_down(leading(w), sim_chance(2));
        break;
    case 3:
        sim_disk_die_at(p->disk, 1 + sim_below(20));
        break;
    case 4:
        sim_disk_fail_sync(p->disk, 1 + sim_below(40));
        break;
    case 5:
        sim_disk_fail_write(p->disk, 1 + sim_below(40));
        break;
    case 6:
        p->paused_to_ns = sim.now_ns + (int64_t)sim_below(sim_chance(4) ? 30 * SECOND : 6 * SECOND) * w->pace;
        trace(w, "plane %d: paused", p->number);
        break;
    case 7:
        w->lossy = !w->lossy;
        streams_lossy(w->streams, w->lossy);
        break;
    case 8:
        join(w);
        break;
    case 9:
        change_clock(p);
        break;
    case 10:
        p->slow_ns = p->slow_ns ? 0 : (int64_t)sim_below(50 * MS);
        break;
    case 11: /* almost full, or room again */
        p->full = !p->full;
        sim_disk_capacity(p->disk, p->full ? sim_disk_used(p->disk) + 1 + sim_below(2 << 20) : 0);
        trace(w, "plane %d: disk %s", p->number, p->full ? "almost full" : "has room again");
        break;
    case 12:
        if (settled(w))
            plane_wipe(p);
        break;
    case 15:
    case 16:
        lan_renumber(w);
        break;
    default:
        part(w);
    }
}

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static void heal(struct world *w)
{
    trace(w, "no faults from here on");
    w->faults = w->lossy = false;
    w->healed_ns = sim.now_ns;
    w->quiet = true;
    streams_lossy(w->streams, false);
    join(w);
    for (int i = 0; i < w->plane_count; i++) {
        struct plane *p = &w->planes[i];
        p->paused_to_ns = p->stalled_to_ns = p->slow_ns = p->clock_off_ns = p->clock_drift = 0;
        p->full = false;
        plane_slow_disk(p, 0);
        p->up_at_ns = least(p->up_at_ns, sim.now_ns + 5 * SECOND);
        sim_disk_capacity(p->disk, 0);
        sim_disk_fail_sync(p->disk, 0);
        sim_disk_fail_write(p->disk, 0);
        sim_disk_die_at(p->disk, 0);
    }
}

/* ---- time ---- */

static int64_t plane_due(const struct plane *p)
{
    int64_t at = least(p->wake_ns, streams_due(p->world->streams, p->number));
    if (!p->control)
        return p->up_at_ns;
    return at < p->paused_to_ns ? p->paused_to_ns : at;
}

static void advance(struct world *w)
{
    int64_t at = w->faults ? least(w->admin_due_ns, w->fault_due_ns) : w->admin_due_ns;
    for (int i = 0; i < w->plane_count; i++)
        at = least(at, least(plane_due(&w->planes[i]), plane_keepalive_due(&w->planes[i])));
    for (int i = 0; i < WORKERS; i++)
        at = least(at, w->kubelets[i].due_ns);
    for (int i = 0; i < USERS; i++)
        at = least(at, w->users[i].due_ns);
    at = least(at, w->fleet.due_ns);
    at = w->full ? least(at, w->full_due_ns) : at;
    sim.now_ns = at > sim.now_ns ? at : sim.now_ns;
    int first = (int)sim_below((uint64_t)w->plane_count);
    for (int i = 0; i < w->plane_count && !w->failure[0]; i++) {
        struct plane *p = &w->planes[(first + i) % w->plane_count];
        if (!p->control && p->up_at_ns <= sim.now_ns)
            plane_open(p);
        if (plane_keepalive_due(p) <= sim.now_ns)
            plane_keepalive(p);
        for (int turns = 0; turns < 100 && p->control && plane_due(p) <= sim.now_ns; turns++)
            plane_turn(p);
    }
    for (int i = 0; i < WORKERS; i++)
        if (w->kubelets[i].due_ns <= sim.now_ns)
            kubelet_act(&w->kubelets[i]);
    for (int i = 0; i < USERS; i++)
        if (w->users[i].due_ns <= sim.now_ns)
            user_act(&w->users[i]);
    if (w->fleet.due_ns <= sim.now_ns)
        fleet_act(w);
    if (w->full && w->full_due_ns <= sim.now_ns)
        full_act(w);
    if (w->admin_due_ns <= sim.now_ns)
        admin_act(w);
    if (w->faults && w->fault_due_ns <= sim.now_ns)
        fault(w);
}

void run_to(struct world *w, int64_t until_ns)
{
    while (!w->failure[0] && sim.now_ns < until_ns)
        advance(w);
}

/* ---- one seed ---- */

static void begin(struct world *w, uint64_t seed, int planes)
{
    w->seed = seed;
    w->plane_count = planes;
    sim.now_ns = 0;
    sim_seed(seed);
    simulated_prng = &sim.choices;
    w->streams = streams_new(seed, &sim.now_ns);
    w->admin.world = w;
    w->fleet.due_ns = INT64_MAX;
    for (int i = 0; i < planes; i++)
        w->planes[i] = (struct plane){
            .world = w, .number = i, .joins = i > 0, .disk = sim_disk_new(prng_next(&sim.choices))};
    for (int i = 0; i < WORKERS; i++) {
        struct kubelet *k = &w->kubelets[i];
        *k = (struct kubelet){.world = w, .session.world = w};
        snprintf(k->name, sizeof k->name, "worker%d", i);
    }
    for (int i = 0; i < USERS; i++)
        w->users[i] = (struct sim_user){.world = w, .number = i, .session.world = w, .sure = true, .due_ns = INT64_MAX};
}

static void end(struct world *w)
{
    for (int i = 0; i < w->plane_count; i++) {
        plane_done(&w->planes[i]);
        sim_disk_free(w->planes[i].disk);
    }
    for (int i = 0; i < WORKERS; i++)
        kubelet_done(&w->kubelets[i]);
    free(w->full);
    map_done(&w->placed, NULL);
    map_done(&w->running, mem_free);
    streams_free(w->streams);
}

static void await(struct world *w, const char *(*check)(struct world *w))
{
    const char *why = "";
    for (int s = 0; s < REST_S && why && !w->failure[0]; s++) {
        run_to(w, sim.now_ns + SECOND);
        why = w->failure[0] ? NULL : check(w);
    }
    if (why)
        fail(w, "no rest within %d s without faults: %s", REST_S, why);
}

static void await_rest(struct world *w)
{
    await(w, check_rest);
}

static void finish_full(struct world *w)
{
    full_stop_writing(w);
    await(w, full_check_end);
    full_allow_defaults(w);
    await(w, full_check_end);
}

static void await_silence(struct world *w)
{
    int64_t end_ns = sim.now_ns + REST_S * SECOND;
    while (!w->failure[0] && sim.now_ns < w->written_ns + IDLE_S * SECOND) {
        run_to(w, sim.now_ns + SECOND);
        if (w->written_ns > end_ns)
            fail(w, "no idle minute within %d s: %s is still written", REST_S, w->written);
    }
}

static void settle(struct world *w)
{
    heal(w);
    if (w->full)
        full_stop_writing(w);
    await_rest(w);
    if (w->seed % 3 == 0 && !w->failure[0]) {
        fleet_depose_leader(w);
        await_rest(w);
    }
    for (int i = 0; i <= LONE_ACTS && !w->failure[0]; i++) { /* among many, one wakes whom another should have */
        fleet_scramble(w, i < LONE_ACTS ? 1 : SCRAMBLES);
        await_rest(w);
    }
    if (!w->failure[0]) {
        fleet_delete_nodes(w);
        await_rest(w);
    }
    await_silence(w);
    await_rest(w);
}

static void play_workloads(struct world *w)
{
    for (int i = 0; i < USERS; i++)
        w->users[i].due_ns = sim.now_ns;
    w->fleet.due_ns = sim.now_ns;
    run_to(w, sim.now_ns + 5 * SECOND);
    if (w->full)
        slow_down(w);
    w->faults = true;
    w->fault_due_ns = sim.now_ns;
    run_to(w, sim.now_ns + w->seconds * SECOND * w->pace);
    if (!w->failure[0])
        settle(w);
}

static double cpu_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void report(struct world *w, double real)
{
    uint64_t done = 0, refused = 0, unknown = 0;
    for (int i = 0; i < USERS; i++) {
        done += w->users[i].done;
        refused += w->users[i].refused;
        unknown += w->users[i].unknown;
    }
    printf("seed %llu: %d planes, %.1f s, %.0f times real time, %llu done, %llu refused, %llu unknown, "
           "%zu pods, %llu losses checked, %llu events told, %llu crashes, %llu partitions, %llu wiped, %llu moved, story %016llx\n",
           (unsigned long long)w->seed, w->plane_count, (double)sim.now_ns / 1e9, (double)sim.now_ns / 1e9 / real,
           (unsigned long long)done, (unsigned long long)refused, (unsigned long long)unknown, w->placed.count,
           (unsigned long long)w->fleet.losses,
           (unsigned long long)w->events, (unsigned long long)w->crashes, (unsigned long long)w->cuts,
           (unsigned long long)w->wiped, (unsigned long long)w->moves, (unsigned long long)w->story);
    if (w->full)
        full_report(w);
    if (w->failure[0])
        printf("FAILED after %.3f s: %s\nreplay: make check-planes SEED=%llu SECONDS=%d PACE=%d%s TRACE=1\n",
               (double)sim.now_ns / 1e9, w->failure, (unsigned long long)w->seed, w->seconds, w->pace,
               w->full ? " FULL=1" : "");
    fflush(stdout);
}

struct options {
    int planes, seconds, pace; /* planes and pace 0: by the seed */
    bool trace, full;
};

static bool one_seed(uint64_t seed, const struct options *o, uint64_t *ret_story)
{
    struct world *w = calloc(1, sizeof *w);
    double from = cpu_s();
    sim.trace = o->trace;
    w->seconds = o->seconds;
    w->pace = o->pace ? o->pace : seed % 4 == 0 ? 100 : 1;
    log_init("plane", 1, o->trace ? LOG_INFO : 0);
    begin(w, seed, o->planes ? o->planes : seed % 3 == 2 ? 5 : 3);
    while (!w->failure[0] && sim.now_ns < 60 * SECOND && !(formed(w) && w->admin_step == sizeof needed / sizeof needed[0]))
        run_to(w, sim.now_ns + 100 * MS);
    if (!formed(w))
        fail(w, "no cluster within 60 s");
    if (o->full || seed % 5 == 2) {
        full_begin(w);
        await(w, full_check_installed);
    }
    play_workloads(w);
    if (w->full)
        finish_full(w);
    report(w, cpu_s() - from);
    bool ok = !w->failure[0];
    *ret_story = w->story;
    end(w);
    free(w);
    return ok;
}

static int as_test(void)
{
    const char *given = getenv("SEED"), *seconds = getenv("SECONDS"), *pace = getenv("PACE");
    struct options o = {.seconds = seconds && *seconds ? atoi(seconds) : SECONDS,
                        .pace = pace ? atoi(pace) : 0,
                        .full = getenv("FULL") && *getenv("FULL"),
                        .trace = getenv("TRACE") && *getenv("TRACE")};
    uint64_t first = 0, second = 1;
    if (given && *given)
        return !one_seed(strtoull(given, NULL, 10), &o, &first);
    o.seconds = TEST_SECONDS;
    o.pace = 1;
    bool fixed = one_seed(1, &o, &first) && one_seed(1, &o, &second) && first == second;
    printf("%s 1 - a cluster becomes what its users asked for, and the same seed tells the same story\n",
           fixed ? "ok" : "not ok");
    bool other = one_seed(2, &o, &first);
    printf("%s 2 - another seed: a full cluster becomes what its users asked for\n", other ? "ok" : "not ok");
    return !fixed || !other;
}

int main(int argc, char **argv)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (argc == 1)
        return as_test();
    struct options o = {.planes = (int)sim_option(argv, "planes", 0),
                        .seconds = (int)sim_option(argv, "seconds", SECONDS),
                        .pace = (int)sim_option(argv, "pace", 0),
                        .full = sim_option(argv, "full", 0),
                        .trace = sim_option(argv, "trace", 0)};
    uint64_t first = sim_option(argv, "seed", 1), count = sim_option(argv, "seeds", 1), story;
    for (uint64_t i = 0; i < count; i++)
        if (!one_seed(first + i, &o, &story))
            return 1;
    return 0;
}
