/*
 * 25 years of a cluster of three control plane nodes and two workers (aging.h).
 *
 * Each round skips some weeks, lets the cluster run, and checks it: every node serves or reaches
 * the API over TLS, verified at that date; store keys are young; and every token that users hold is
 * accepted or refused as it must be (tokens.c). Then the seed picks what happens next: a node is
 * rebooted, replaced or switched off for months, a clock is stepped, keys are rotated or revoked.
 *
 *   aging_sim [seed=N] [years=N] [trace=1]
 */
#include <stdio.h>
#include <stdlib.h>

#include "aging.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/codec/time.h"

#define MEMBERS "/apis/machine.keelson.dev/v1alpha1/members"
#define LEASES  "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"

enum {
    YEARS = 25,
    /* Workers renew with at least 36 days left, which a round must not skip. */
    ROUND_MIN_DAYS = 27,
    ROUND_MAX_DAYS = 35,
    STORE_KEY_DAYS = 90,
    HEAL_S = 180,
};

static struct {
    unsigned replaced, absences, expired, clock_steps, tokens;
    size_t max_keys;
} run;

/* ---- what must hold ---- */

static const char *plane_is_healthy(struct machine *m)
{
    const struct response r = admin_get(m, sim_text(MEMBERS "/%s", m->name));
    const char *role = json_path_cstr(r.body, "status.role");
    if (r.status != 200)
        return sim_text("the administrator gets %d %s", r.status, r.message);
    if (!cstr_eq(role, "Voter") && !cstr_eq(role, "Leader"))
        return "it is no voter";
    return front_proxy_is_healthy(m);
}

static bool is_recent(int64_t key_made_s)
{
    return llabs(now_s() - key_made_s) <= (STORE_KEY_DAYS + 1) * DAY_S;
}

/* The metrics are long, so it reads them only when the key that it knows is too old. */
static const char *store_key_is_young(void *ctx)
{
    struct machine *m = ctx;
    if (!is_recent(m->key_made_s))
        m->key_made_s = (int64_t)plane_metric(m, "keelson_store_seal_made_seconds");
    return is_recent(m->key_made_s) ? NULL : sim_text("%s: its store key was not rotated", m->name);
}

static int64_t seconds_of(const struct json *time)
{
    return time_text_ms(json_str(time), 0) / 1000;
}

static const char *worker_is_healthy(struct machine *m)
{
    const struct machine *plane = any_plane();
    const struct json *lease = admin_get(plane, sim_text(LEASES "/%s", m->name)).body;
    const int64_t renewed_s = seconds_of(json_path(lease, "spec.renewTime"));
    if (renewed_s < m->resumed_s || renewed_s > now_s())
        return "it does not renew its Lease";
    const struct json *annotations = json_path(
        admin_get(plane, sim_text("/api/v1/nodes/%s", m->name)).body, "metadata.annotations");
    m->client_until_s = seconds_of(json_get(annotations, NODE_EXPIRY));
    if (seconds_of(json_get(annotations, NODE_SERVING_EXPIRY)) <= now_s() + ROUND_MAX_DAYS * DAY_S)
        return "its serving certificate was not renewed";
    const struct response port =
        admin_get(plane, sim_text("/api/v1/nodes/%s/proxy/healthz", m->name));
    return port.status == 200 ? NULL : sim_text("its port: %d %s", port.status, port.message);
}

static const char *machine_is_healthy(void *ctx)
{
    struct machine *m = ctx;
    const char *why = m->host < PLANES ? plane_is_healthy(m) : worker_is_healthy(m);
    return why ? sim_text("%s: %s", m->name, why) : NULL;
}

static void await_health(void)
{
    for (struct machine *m = machines; m < machines + MACHINES; m++)
        if (m->on)
            task_await(HEAL_S, machine_is_healthy, m);
}

static bool all_planes_on(void)
{
    for (int i = 0; i < PLANES; i++)
        if (!machines[i].on)
            return false;
    return true;
}

/* ---- what happens ---- */

/* The token is deleted afterwards, so that nothing can depend on it later. */
static void join(struct machine *m)
{
    static const char secrets[] = "/api/v1/namespaces/kube-system/secrets";
    const char *id = sim_text("%06u", ++run.tokens);
    machine_install(m, sim_text("%s.0123456789abcdef", id));
    admin_do(
        any_plane(), "POST", secrets,
        sim_text("{\"metadata\":{\"name\":\"bootstrap-token-%s\"},\"type\":\"bootstrap.kubernetes."
                 "io/token\",\"stringData\":{\"token-id\":\"%s\",\"token-secret\":"
                 "\"0123456789abcdef\",\"usage-bootstrap-authentication\":\"true\",\"usage-"
                 "bootstrap-signing\":\"true\",\"auth-extra-groups\":\"system:bootstrappers:%s\"}}",
                 id, id,
                 m->host < PLANES ? "keelson:control-plane" : "kubeadm:default-node-token"));
    machine_power(m, true);
    await_health();
    admin_do(any_plane(), "DELETE", sim_text("%s/bootstrap-token-%s", secrets, id), "");
}

static const char *member_has_left(void *ctx)
{
    const struct machine *m = ctx;
    const int status = admin_get(any_plane(), sim_text(MEMBERS "/%s", m->name)).status;
    return status == 404 ? NULL : "the member has not left";
}

/* The leader loses power before it has stored that the removed member's grace period is over. */
static void end_grace_without_leader(void)
{
    struct machine *leader = machines;
    while (leader < machines + PLANES - 1 && !plane_leads(leader))
        leader++;
    machine_power(leader, false);
    skip(HOUR_S / 6);
    await_health();
    task_sleep(SECOND);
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
    admin_do(any_plane(), "DELETE", sim_text(plane ? MEMBERS "/%s" : "/api/v1/nodes/%s", m->name),
             "");
    if (plane) {
        task_await(HEAL_S, member_has_left, m);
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
    m->off_until_s = now_s() + (int64_t)(30 + sim_below(sim_below(4) ? 240 : 700)) * DAY_S;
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
    const int64_t by_s =
        steps_s[sim_below(sizeof steps_s / sizeof *steps_s)] * (sim_below(2) ? 1 : -1);
    sim_trace("%s: the clock is stepped by %lld s", m->name, (long long)by_s);
    world_clock_error(m->host, by_s * SECOND);
    for (int i = 0; i < 2; i++) {
        skip(2 * HOUR_S);
        task_sleep(2 * SECOND);
    }
    sim_trace("%s: the clock is right again", m->name);
    world_clock_error(m->host, 0);
    m->key_made_s = 0;
    skip(2 * HOUR_S);
    if (by_s > 0)
        tokens_clock_was_ahead(by_s);
    run.clock_steps++;
}

static void disturb(void)
{
    struct machine *m = &machines[sim_below(MACHINES)];
    const bool spare = m->on && (m->host >= PLANES || all_planes_on());
    const uint64_t pick = sim_below(100);
    if (pick < 5 && spare) {
        replace(m);
    } else if (pick < 11 && spare) {
        switch_off(m);
    } else if (pick < 18 && m->on) {
        machine_power(m, false);
        machine_power(m, true);
        await_health();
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
    admin_renew_kubeconfig(m);
}

static void play_round(int round)
{
    enum { ROUNDS_PER_REBOOT = 35 };
    arena_clear(&sim.arena);
    skip((int64_t)(ROUND_MIN_DAYS + sim_below(ROUND_MAX_DAYS - ROUND_MIN_DAYS + 1)) * DAY_S);
    await_health();
    if (round % ROUNDS_PER_REBOOT == ROUNDS_PER_REBOOT - 1)
        reboot_a_plane();
    for (int i = 0; i < MACHINES; i++)
        if (!machines[i].on && machines[i].off_until_s <= now_s())
            switch_on(&machines[i]);
    task_sleep(SECOND);
    for (struct machine *m = machines; m < machines + PLANES; m++)
        if (m->on)
            task_await(HEAL_S, store_key_is_young, m);
    const size_t keys = tokens_check();
    if (keys > run.max_keys)
        run.max_keys = keys;
    sim_trace("round %d is checked: %zu service account keys", round, keys);
    const int64_t before_ns = sim.now_ns;
    disturb();
    if (sim.now_ns != before_ns || !all_planes_on())
        await_health();
    task_sleep(100 * MS);
}

/* ---- the run ---- */

static void create_cluster(void)
{
    machine_install(&machines[0], NULL);
    machine_power(&machines[0], true);
    task_sleep(SECOND);
    admin_renew_kubeconfig(&machines[0]);
    front_proxy_start();
    await_health();
    for (int i = 1; i < MACHINES; i++)
        join(&machines[i]);
    tokens_issue_secret();
}

int main(int argc, char **argv)
{
    const unsigned long long years = sim_option(argv, "years", YEARS),
                             seed = sim_option(argv, "seed", 1);
    (void)argc;
    sim_seed(seed);
    sim.trace = (int)sim_option(argv, "trace", 0);
    snprintf(sim.replay, sizeof sim.replay, "make check-aging SEED=%llu TRACE=1", seed);
    machines_init(world_beside(argv[0], "keelson"));
    create_cluster();
    for (int round = 0; now_s() < START_S + (int64_t)years * YEAR_S; round++)
        play_round(round);
    printf("ok the cluster ages: seed %llu, %llu years, %u nodes replaced, %u switched off "
           "(%u past their expiry), %u clock steps, at most %zu service account keys, digest "
           "%016llx\n",
           seed, years, run.replaced, run.absences, run.expired, run.clock_steps, run.max_keys,
           (unsigned long long)sim.digest);
    return 0;
}
