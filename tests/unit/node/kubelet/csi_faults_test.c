/*
 * Pods come and go while the CSI driver, the runtime, the API and the kubelet fail at random.
 * fake_csi.h checks the order of every call. When the faults end, every pod must run, and when the
 * pods are deleted, nothing may remain.
 *
 * SEED=N replays one seed with a trace. SEEDS=N runs that many.
 */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "fake_csi.h"
#include "lib/base/log.h"
#include "node/kubelet/csi/csi_int.h"

enum { DEFAULT_SEEDS = 24, STEPS = 60, PODS = 5, VOLUMES = 3, SETTLE_MS = 15 * 60 * 1000 };

static struct world w;
static struct {
    char name[16]; /* "": none */
    int volume;
} pods[PODS];
static unsigned pod_serial;
static char replay[128];

static void print_replay(int number)
{
    (void)!write(STDERR_FILENO, replay, strlen(replay));
    signal(number, SIG_DFL);
}

static void add_pod(size_t i, int volume)
{
    snprintf(pods[i].name, sizeof pods[i].name, "p%u", ++pod_serial);
    pods[i].volume = volume;
    fake_csi_put_pod(pods[i].name, volume, ",\"securityContext\":{\"fsGroup\":7}");
}

/* The new pod arrives while the result of unstaging is unknown. */
static void replace_a_pod(void)
{
    size_t i = fake_csi_random(PODS);
    if (!pods[i].name[0])
        return;
    api_delete_pod(&w, pods[i].name, 1);
    fake_csi.faults[CSI_UNSTAGE] = FAKE_CSI_LOSES_RESULT;
    world_run(&w, 3000);
    fake_csi.faults[CSI_UNSTAGE] = FAKE_CSI_WORKS;
    add_pod(i, pods[i].volume);
}

static void change_a_pod(void)
{
    size_t i = fake_csi_random(PODS);
    if (!pods[i].name[0]) {
        add_pod(i, (int)fake_csi_random(VOLUMES + 1) - 1);
        return;
    }
    if (fake_csi_random(3))
        api_delete_pod(&w, pods[i].name, 1);
    else
        api_remove(&w, "pods", "default", pods[i].name);
    pods[i].name[0] = 0;
}

static void disturb(void)
{
    uint64_t what = fake_csi_random(20);
    if (fake_csi.trace)
        fprintf(stderr, "disturbance %d\n", (int)what);
    if (what == 0) {
        fake_csi_reboot();
    } else if (what == 1) {
        fake_csi_restart_node();
    } else if (what == 2) { /* force-deleted while the kubelet is away */
        fake_csi_restart_node();
        change_a_pod();
    } else if (what == 3) {
        w.rt.events->connected(w.rt.events_ctx);
    } else if (what == 4) {
        fake_csi_register(fake_csi_random(2));
    } else if (what == 5) {
        fake_csi.down = true;
        fake_csi_driver_stop();
    } else if (what == 6) {
        w.api.down = true;
    } else if (what < 10) {
        replace_a_pod();
    } else {
        change_a_pod();
    }
}

static void heal(void)
{
    w.api.down = fake_csi.down = false;
    if (!fake_csi.registration)
        fake_csi_register(true);
}

static bool all_run(void)
{
    for (size_t i = 0; i < PODS; i++) {
        const struct fake_container *c = rt_container(&w, pods[i].name);
        if (pods[i].name[0] &&
            !(fake_csi_is_published(pods[i].name, pods[i].volume) && c && c->running))
            return false;
    }
    return true;
}

static bool nothing_remains(void)
{
    const struct csi *c = w.node->volumes->csi;
    for (size_t i = 0; i < VOLUMES; i++)
        if (fake_csi.volumes[i].attached || fake_csi.volumes[i].staged)
            return false;
    return !fake_csi.files.count && !fake_csi.mounted.count && !w.node->pods.count && c &&
           !c->volumes.count && !c->pods.count && volumes_unmounted(w.node);
}

static void settle(bool (*done)(void), const char *what)
{
    for (int64_t ms = 0; !done(); ms += 1000) {
        if (ms > SETTLE_MS)
            fake_csi_fail("without faults, it is still not true that %s", what);
        world_run(&w, 1000);
    }
}

static void begin(uint64_t seed)
{
    world_init(&w);
    fake_csi_init(&w);
    w.api.expires_watches = true;
    memset(pods, 0, sizeof pods);
    pod_serial = 0;
    fake_csi.random = seed;
    fake_csi.trace = getenv("SEED") != NULL;
    fake_csi.attaches = seed % 4 != 3;
    fake_csi.capabilities = (seed % 3 ? CSI_CAN_STAGE : 0) | CSI_CAN_GET_STATS | CSI_CAN_EXPAND;
    fake_csi_put_driver(seed % 5 ? "" : ",\"requiresRepublish\":true");
    for (unsigned i = 0; i < VOLUMES; i++)
        fake_csi_put_volume(i, i == 0, "ReadWriteOnce");
    world_start_node(&w);
    world_run(&w, 1000);
}

static void run_seed(uint64_t seed)
{
    static const uint64_t pauses_ms[] = {10, 30, 300, 3000, 40000};
    snprintf(replay, sizeof replay,
             "replay: SEED=%llu build/asan/tests/unit/node/kubelet/csi_faults_test\n",
             (unsigned long long)seed);
    begin(seed);
    fake_csi.fault_percent = 5 + 10 * (unsigned)(seed / 2 % 3);
    for (int i = 0; i < STEPS; i++) {
        if (fake_csi_random(2))
            heal();
        disturb();
        world_run(&w, (int64_t)fake_csi_random(pauses_ms[fake_csi_random(5)]));
    }
    fake_csi.fault_percent = 0;
    world_run(&w, 200 * 1000); /* slow calls end, and may crash the driver */
    heal();
    settle(all_run, "all pods run");
    for (size_t i = 0; i < PODS; i++)
        if (pods[i].name[0])
            api_delete_pod(&w, pods[i].name, 1);
    settle(nothing_remains, "nothing remains");
    if (api_has_event(&w, "FailedMount", FAKE_CSI_SECRET) ||
        api_has_event(&w, "FailedMapVolume", FAKE_CSI_SECRET))
        fake_csi_fail("an event has the secret");
    world_run(&w, 1000);
    fake_csi_done();
    world_done(&w);
    if (mem_live_count())
        fail_msg("memory has leaked; %s", replay);
}

static void calls_keep_their_order_and_volumes_converge(void **state)
{
    const char *seed = getenv("SEED"), *seeds = getenv("SEEDS");
    (void)state;
    signal(SIGABRT, print_replay);
    if (!seed)
        log_init("node", -1, LOG_ERR);
    if (seed)
        run_seed(strtoull(seed, NULL, 10));
    for (uint64_t i = 1; !seed && i <= (seeds ? strtoull(seeds, NULL, 10) : DEFAULT_SEEDS); i++)
        run_seed(i);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(calls_keep_their_order_and_volumes_converge)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
