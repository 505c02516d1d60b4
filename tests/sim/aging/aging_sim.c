/*
 * 25 years of a cluster of three control plane nodes and two workers (aging.h).
 *
 * Each round skips some weeks, lets the cluster run, and checks it: every node serves or reaches
 * the API over TLS, verified at that date; store keys are young; and every token that users hold is
 * accepted or refused as it must be (tokens.c). Then the seed picks what happens next: a node is
 * rebooted, replaced or switched off for months, a clock is stepped, keys are rotated or revoked.
 *
 *   aging_sim [seed=N] [years=N] [trace=1]
 *
 * The seed decides the scenario. TLS takes randomness from elsewhere too, so a replay can differ
 * in the timing of packets.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "aging.h"

#define MEMBERS "/apis/machine.keelson.dev/v1alpha1/members"
#define AUTHENTICATION \
    "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"

enum {
    YEARS = 25,
    /* Workers renew with at least 36 days left, which a round must not skip. */
    ROUND_MIN_DAYS = 27,
    ROUND_MAX_DAYS = 35,
    STORE_KEY_DAYS = 90,
    HEAL_S = 180,
    ARENA_BYTES = 256 << 20,
};

struct world world;

static struct {
    uint64_t seed;
    unsigned replaced, absences, expired, clock_steps, tokens;
    size_t max_keys;
} run;

int64_t now_s(void)
{
    return START_S + world.now_ns / SECOND;
}

uint64_t below(uint64_t bound)
{
    return prng_below(&world.prng, bound);
}

static double age_years(void)
{
    return (double)world.now_ns / SECOND / YEAR_S;
}

void trace(const char *format, ...)
{
    va_list args;
    if (!world.trace)
        return;
    printf("year %.3f, %.3f s: ", age_years(), (double)(world.now_ns % (1000 * SECOND)) / SECOND);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    printf("\n");
}

void fail(const char *format, ...)
{
    va_list args;
    printf("not ok the cluster ages: FAILED after %.2f years: ", age_years());
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    printf("\nreplay: make check-aging SEED=%llu TRACE=1\n", (unsigned long long)run.seed);
    fflush(stdout);
    remove_directory(world.dir);
    _exit(1);
}

/* ---- what must hold ---- */

static const char *plane_is_healthy(struct machine *m)
{
    struct store_stats stats;
    if (!m->store)
        return "its store is not open";
    const struct raft_member *self = raft_members_find(store_members(m->store), store_id(m->store));
    if (!self || self->learner || !store_leader(m->store))
        return "it is no voter, or knows no leader";
    const struct response r =
        request(admin_at(m), "GET", "/api/v1/namespaces/default/serviceaccounts/default", "");
    if (r.status != 200 || !m->store)
        return text("the administrator gets %d %s", r.status, r.message);
    store_stats(m->store, &stats);
    if (llabs(now_s() - stats.seal_made_s) > (STORE_KEY_DAYS + 1) * DAY_S)
        return "its store key was not rotated";
    return NULL;
}

static const char *worker_is_healthy(struct machine *m)
{
    if (!m->kubelet)
        return "it has not registered";
    const struct response r = request(m->kubelet, "GET", text("/api/v1/nodes/%s", m->name), "");
    if (r.status != 200)
        return text("it gets %d %s", r.status, r.message);
    if (m->serving_until_s <= now_s() + ROUND_MAX_DAYS * DAY_S)
        return "its serving certificate was not renewed";
    const struct response port =
        request(admin_at(any_plane()), "GET", text("/api/v1/nodes/%s/proxy/healthz", m->name), "");
    return port.status == 200 ? NULL : text("its port: %d %s", port.status, port.message);
}

/* Whether the front proxy has a certificate of the CA that aggregated API servers are given. */
static const char *front_proxy_is_healthy(const struct machine *m)
{
    struct cert_info ca;
    const struct response r = request(admin_at(m), "GET", AUTHENTICATION, "");
    const struct str pem = json_path_str(r.body, "data.requestheader-client-ca-file");
    if (cert_parse(pem, &ca, NULL) < 0 || str_eq(pem, json_path_str(r.body, "data.client-ca-file")))
        return "the front proxy has no CA of its own";
    if (m->proxy_issuer_id != ca.subject_id)
        return "its front proxy certificate is of another CA";
    return ca.not_after_s > now_s() && m->proxy_until_s > now_s()
               ? NULL
               : "its front proxy certificate has expired";
}

static const char *cluster_is_healthy(void *ctx)
{
    (void)ctx;
    for (struct machine *m = world.machines; m < world.machines + MACHINES; m++) {
        const char *why = !m->on             ? NULL
                          : m->host < PLANES ? plane_is_healthy(m)
                                             : worker_is_healthy(m);
        if (!why && m->on && m->host < PLANES)
            why = front_proxy_is_healthy(m);
        if (why)
            return text("%s: %s (console: %s)", m->name, why, m->status);
    }
    return NULL;
}

static void await_health(void)
{
    await(HEAL_S, cluster_is_healthy, NULL);
}

static bool all_planes_on(void)
{
    for (int i = 0; i < PLANES; i++)
        if (!world.machines[i].on)
            return false;
    return true;
}

/* ---- what happens ---- */

/* The token is deleted afterwards, so that nothing can depend on it later. */
static void start_with_token(struct machine *m)
{
    static const char secrets[] = "/api/v1/namespaces/kube-system/secrets";
    const char *id = text("%06u", ++run.tokens);
    snprintf(m->token, sizeof m->token, "%s.0123456789abcdef", id);
    admin_do(
        any_plane(), "POST", secrets,
        text("{\"metadata\":{\"name\":\"bootstrap-token-%s\"},\"type\":\"bootstrap.kubernetes."
             "io/token\",\"stringData\":{\"token-id\":\"%s\",\"token-secret\":"
             "\"0123456789abcdef\",\"usage-bootstrap-authentication\":\"true\",\"usage-"
             "bootstrap-signing\":\"true\",\"auth-extra-groups\":\"system:bootstrappers:%s\"}}",
             id, id, m->host < PLANES ? "keelson:control-plane" : "kubeadm:default-node-token"));
    machine_power(m, true);
    await_health();
    admin_do(any_plane(), "DELETE", text("%s/bootstrap-token-%s", secrets, id), "");
}

static void join(struct machine *m)
{
    machine_install(m, m->host < PLANES ? JOIN_CONTROL_PLANE : JOIN_WORKER);
    start_with_token(m);
}

static const char *member_has_left(void *ctx)
{
    const struct machine *m = ctx;
    return m->store && store_members(m->store)->count < PLANES ? NULL : "the member has not left";
}

/* The leader loses power before it has stored that the removed member's grace period is over. */
static void end_grace_without_leader(void)
{
    struct machine *leader = world.machines;
    while (leader < world.machines + PLANES - 1 && !store_leading(leader->store))
        leader++;
    machine_power(leader, false);
    skip(HOUR_S / 6);
    await_health();
    run_for(SECOND);
    (void)tokens_check();
    machine_power(leader, true);
}

static void replace(struct machine *m)
{
    const bool plane = m->host < PLANES;
    if (plane)
        tokens_before_removal(m);
    machine_power(m, false);
    await_health();
    admin_do(any_plane(), "DELETE", text(plane ? MEMBERS "/%s" : "/api/v1/nodes/%s", m->name), "");
    if (plane) {
        await(HEAL_S, member_has_left, any_plane());
        tokens_after_removal(m);
    }
    join(m);
    if (plane)
        end_grace_without_leader();
    run.replaced++;
}

static void switch_off(struct machine *m)
{
    machine_power(m, false);
    m->off_until_s = now_s() + (int64_t)(30 + below(below(4) ? 240 : 700)) * DAY_S;
    run.absences++;
}

/* A worker whose certificate has expired meanwhile must come back by itself. */
static void switch_on(struct machine *m)
{
    run.expired += m->host >= PLANES && m->client_until_s < now_s();
    machine_power(m, true);
    await_health();
}

/* For a few hours, long enough for every periodic check to see it. */
static void step_clock(struct machine *m)
{
    static const int64_t steps_s[] = {2 * HOUR_S, 40 * DAY_S, 2 * YEAR_S, 10 * YEAR_S};
    const int64_t by_s = steps_s[below(sizeof steps_s / sizeof *steps_s)] * (below(2) ? 1 : -1);
    trace("%s: the clock is stepped by %lld s", m->name, (long long)by_s);
    m->clock_error_s = by_s;
    for (int i = 0; i < 2; i++) {
        skip(2 * HOUR_S);
        run_for(2 * SECOND);
    }
    trace("%s: the clock is right again", m->name);
    m->clock_error_s = 0;
    skip(2 * HOUR_S);
    if (by_s > 0)
        tokens_clock_was_ahead(by_s);
    run.clock_steps++;
}

static void disturb(void)
{
    struct machine *m = &world.machines[below(MACHINES)];
    const bool spare = m->on && (m->host >= PLANES || all_planes_on());
    const uint64_t pick = below(100);
    if (pick < 5 && spare) {
        replace(m);
    } else if (pick < 11 && spare) {
        switch_off(m);
    } else if (pick < 18 && m->on) {
        machine_power(m, false);
        machine_power(m, true);
    } else if (pick < 24) {
        step_clock(m);
    } else if (pick < 32) {
        tokens_issue_long_lived();
    } else if (pick < 36) {
        tokens_issue_secret();
    } else if (pick < 39) {
        tokens_delete_secret();
    } else if (pick < 41) {
        tokens_rotate(false);
    } else if (pick < 42) {
        tokens_rotate(true);
    } else if (pick < 46 && all_planes_on()) {
        tokens_check_at_lagging_member();
    }
}

/* A control plane node writes a new admin.kubeconfig when it starts. */
static void reboot_a_plane(void)
{
    struct machine *m = any_plane();
    machine_power(m, false);
    machine_power(m, true);
    await_health();
}

static void play_round(int round)
{
    enum { ROUNDS_PER_REBOOT = 40 };
    arena_clear(&world.arena);
    skip((int64_t)(ROUND_MIN_DAYS + below(ROUND_MAX_DAYS - ROUND_MIN_DAYS + 1)) * DAY_S);
    await_health();
    if (round % ROUNDS_PER_REBOOT == ROUNDS_PER_REBOOT - 1)
        reboot_a_plane();
    admin_renew_kubeconfig();
    for (int i = 0; i < MACHINES; i++)
        if (!world.machines[i].on && world.machines[i].off_until_s <= now_s())
            switch_on(&world.machines[i]);
    run_for(SECOND);
    const size_t keys = tokens_check();
    if (keys > run.max_keys)
        run.max_keys = keys;
    trace("round %d is checked: %zu service account keys", round, keys);
    const int64_t before_ns = world.now_ns;
    disturb();
    if (world.now_ns != before_ns || !all_planes_on() || !any_plane()->store)
        await_health();
    run_for(100 * MS);
}

/* ---- the run ---- */

static void found_cluster(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) { /* processes that exit leave some open */
        files.rlim_cur = files.rlim_max;
        setrlimit(RLIMIT_NOFILE, &files);
    }
    prng_init(&world.prng, run.seed);
    prng_init(&world.entropy, ~run.seed);
    arena_init(&world.arena, ARENA_BYTES);
    buf_init(&world.kubeconfig, ARENA_BYTES);
    world.streams = streams_new(run.seed, &world.now_ns);
    snprintf(world.dir, sizeof world.dir, "%s/keelson-aging-XXXXXX",
             access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    if (!mkdtemp(world.dir))
        fail("cannot create %s", world.dir);
    for (int i = 0; i < MACHINES; i++)
        world.machines[i].host = i;
    world.workstation.host = MACHINES;
    machine_install(&world.workstation, JOIN_NONE);
    machine_power(&world.workstation, true);
    machine_install(&world.machines[0], JOIN_NONE);
    machine_power(&world.machines[0], true);
    run_for(SECOND);
    admin_renew_kubeconfig();
    await_health();
    for (int i = 1; i < MACHINES; i++)
        join(&world.machines[i]);
    tokens_issue_secret();
}

static uint64_t argument(int argc, char **argv, const char *name, uint64_t otherwise)
{
    const size_t n = strlen(name);
    for (int i = 1; i < argc; i++)
        if (strncmp(argv[i], name, n) == 0 && argv[i][n] == '=' && argv[i][n + 1])
            return strtoull(argv[i] + n + 1, NULL, 10);
    return otherwise;
}

int main(int argc, char **argv)
{
    const uint64_t years = argument(argc, argv, "years", YEARS);
    setvbuf(stdout, NULL, _IOLBF, 0);
    run.seed = argument(argc, argv, "seed", 1);
    world.trace = argument(argc, argv, "trace", 0);
    found_cluster();
    for (int round = 0; age_years() < (double)years; round++)
        play_round(round);
    printf("ok the cluster ages: seed %llu, %llu years, %u nodes replaced, %u switched off "
           "(%u past their expiry), %u "
           "clock steps, at most %zu service account keys\n",
           (unsigned long long)run.seed, (unsigned long long)years, run.replaced, run.absences,
           run.expired, run.clock_steps, run.max_keys);
    remove_directory(world.dir);
    return 0;
}
