/* One Upgrade that is applied again with each release, and its window. */
#include <signal.h>

#include "lib/codec/condition.h"
#include "lib/codec/time.h"
#include "tests/sim/cluster/upgrade.h"
#include "tests/sim/scenarios/upgrading.h"

#define IT upgrading_path("it")

/* The verdict of kstatus, for which Flux waits. */
static const char *verdict(void)
{
    const struct json *u = fetch(IT), *observed = json_path(u, "status.observedGeneration");
    if ((observed && !json_equal(observed, json_path(u, "metadata.generation"))) ||
        condition_is_true(u, "Reconciling"))
        return "InProgress";
    if (condition_is_true(u, "Stalled"))
        return "Failed";
    return condition_is_false(u, "Ready") ? "InProgress" : "Current";
}

static const char *try_version(const char *version)
{
    return owner_patch(IT, sim_text("{\"spec\":{\"version\":\"%s\"}}", version));
}

static void await_end(const char *expected)
{
    EXPECT(equals(verdict(), "InProgress"));
    WITHIN(STAGING_S + 4 * NODE_S, unless(!cstr_eq(verdict(), "InProgress"), "it has not ended"));
    EXPECT(equals(verdict(), expected));
}

static void next_release(void)
{
    const char *backup = "";
    upgrading_begin(1);
    for (int patch = 1; patch <= 2; patch++) {
        upgrading_create("it", slots_release(0, patch), "");
        WITHIN(STAGING_S + NODE_S, upgrading_nodes("it", "=Draining|=Rebooting|=Trial"));
        EXPECT(matches(field(IT, "metadata.finalizers"), "upgrade"));
        EXPECT(matches(try_version(slots_release(0, 3)), "is back in service"));
        await_end("Current");
        EACH_NODE (m)
            EXPECT(equals(slots_version(m), slots_release(0, patch)));
        JSON_EACH (entry, json_path(fetch(IT), "status.nodes"))
            EXPECT(equals(json_path_cstr(entry, "previousVersion"), slots_release(0, patch - 1)));
        EXPECT(unless(!cstr_eq(field(IT, "status.backup"), backup), "it took no new backup"));
        backup = field(IT, "status.backup");
    }
    upgrading_create("it", slots_release(0, 2), "trialSeconds: 60");
    WITHIN(5, upgrading_is("it", "Succeeded", "", "") ?: equals(verdict(), "Current"));
    EXPECT(equals(field(IT, "status.backup"), backup));
    WITHIN(5, upgrading_left_no_request() ?: equals(field(IT, "metadata.finalizers"), ""));
}

/* The nodes remember each outcome, and must still try the same version again. */
static void next_after_failure(void)
{
    upgrading_begin(2);
    slots_set_flaw(WORKER2, NEW_RELEASE, RELEASE_REFUSED);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS "trialSeconds: 60");
    await_end("Failed");
    upgrading_hold(WORKER2, true);
    upgrading_change("it", "{\"image\":\"a.test/release:signed\"}");
    await_end("Failed");
    EXPECT(upgrading_nodes("it", "^node4=Upgraded node5=RolledBack$"));
    upgrading_create("it", OLD_RELEASE, ONLY_WORKERS);
    await_end("Current");
    EXPECT(equals(slots_version(WORKER), OLD_RELEASE) ?: equals(condition(IT, "Failed"), ""));
    upgrading_hold(WORKER2, false);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    await_end("Current");
    EXPECT(equals(slots_version(WORKER2), NEW_RELEASE) ?: upgrading_cordoned(""));
}

/* The failure of one node ends the Upgrade, but the other's entry is still its lock. */
static void next_during_trial(void)
{
    upgrading_begin(2);
    upgrading_hold(WORKER, true);
    upgrading_hold(WORKER2, true);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS "maxUnavailable: 2");
    WITHIN(STAGING_S + NODE_S, upgrading_nodes("it", "^node4=Trial node5=Trial$"));
    machine_power_off(WORKER);
    machine_power_on(WORKER);
    WITHIN(NODE_S, upgrading_is("it", "Failed", "", "^node4=RolledBack node5=Trial$"));
    EXPECT(matches(try_version(OLD_RELEASE), "until node5 is back in service"));
    upgrading_hold(WORKER2, false);
    WITHIN(NODE_S, try_version(OLD_RELEASE));
    await_end("Current");
    EXPECT(equals(slots_version(WORKER2), OLD_RELEASE));
}

static int64_t now_s(void)
{
    return world_realtime_ns(WORKSTATION) / SECOND;
}

static const char *waits_until(int64_t time_s, const char *nodes)
{
    char time[TIME_TEXT];
    time_format(time_s * 1000000, time);
    return upgrading_is("it", "Progressing", sim_text("window, which opens at %s$", time), nodes)
               ?: equals(field(IT, "status.nextWindowTime"), time)
               ?: upgrading_cordoned("");
}

/* A budget holds node4's drain until the window has closed. */
static void window(void)
{
    upgrading_begin(2);
    upgrading_start_pod("db", WORKER, "Set", "", "");
    upgrading_protect("db", 1, 1);
    const int64_t opens_s = now_s() / 60 * 60 + 240;
    upgrading_create("it", NEW_RELEASE,
                     sim_text("nodeSelector: {matchExpressions: [{key: kubernetes.io/hostname, "
                              "operator: In, values: [node4, node5]}]}, window: %s",
                              upgrade_window(opens_s, 60)));
    WITHIN(STAGING_S, waits_until(opens_s, "^node4=Staged node5=Staged$"));
    signal_process(current_leader(), "control", SIGKILL);
    THROUGHOUT(opens_s - now_s() - 2, waits_until(opens_s, "^node4=Staged node5=Staged$"));
    EXPECT(equals(field(IT, "status.backup"), "") ?: equals(verdict(), "InProgress"));
    WITHIN(15, upgrading_nodes("it", "^node4=Draining node5=Staged$"));
    EXPECT(equals(field(IT, "status.nextWindowTime"), ""));
    THROUGHOUT(70, upgrading_nodes("it", "^node4=Draining node5=Staged$"));

    EXPECT(owner_delete(upgrading_budget_path("db")));
    WITHIN(NODE_S, waits_until(opens_s + 86400, "^node4=Upgraded node5=Staged$"));
    THROUGHOUT(30, upgrading_nodes("it", "node5=Staged"));
    upgrading_change("it", "{\"window\":null}");
    await_end("Current");
    EXPECT(equals(field(IT, "status.nextWindowTime"), ""));
}

/* The commit is reverted while a release waits for the window, and later made again. */
static void revert_while_waiting(void)
{
    upgrading_begin(2);
    const int64_t opens_s = now_s() / 60 * 60 + 240;
    const char *spec = sim_text(ONLY_WORKERS "window: %s", upgrade_window(opens_s, 600));
    upgrading_create("it", NEW_RELEASE, spec);
    WITHIN(STAGING_S, waits_until(opens_s, "^node4=Staged node5=Staged$"));
    EXPECT(try_version(OLD_RELEASE));
    WITHIN(5, upgrading_is("it", "Succeeded", "", "") ?: equals(verdict(), "Current"));
    THROUGHOUT(opens_s - now_s() + 60,
               upgrading_cordoned("") ?: equals(slots_version(WORKER), OLD_RELEASE));
    EXPECT(upgrading_left_no_request());
    EXPECT(try_version(NEW_RELEASE));
    await_end("Current");
    EXPECT(equals(slots_version(WORKER2), NEW_RELEASE));
}

/* It goes on with the next release from between two nodes. */
static void next_while_paused(void)
{
    upgrading_begin(2);
    upgrading_create("it", NEW_RELEASE, ONLY_WORKERS);
    WITHIN(STAGING_S + NODE_S, upgrading_nodes("it", "^node4=(Rebooting|Trial) node5=Staged$"));
    upgrading_change("it", "{\"paused\":true}");
    WITHIN(NODE_S, try_version(slots_release(0, 3)));
    EXPECT(equals(slots_version(WORKER), NEW_RELEASE));
    upgrading_change("it", "{\"paused\":false}");
    await_end("Current");
    EXPECT(equals(slots_version(WORKER), slots_release(0, 3))
               ?: equals(slots_version(WORKER2), slots_release(0, 3)));
    EXPECT(upgrading_cordoned(""));
}

const struct scenario upgrade_from_git_scenarios[] = {
    {"upgrade/next-release", FOUR_NODES, next_release},
    {"upgrade/next-after-failure", FOUR_NODES, next_after_failure},
    {"upgrade/next-during-trial", FOUR_NODES, next_during_trial},
    {"upgrade/window", FOUR_NODES, window},
    {"upgrade/revert-while-waiting", FOUR_NODES, revert_while_waiting},
    {"upgrade/next-while-paused", FOUR_NODES, next_while_paused},
    {0},
};
