/* What a container finds in a Secret's volume at the moment of its start. */
#include "tests/sim/scenarios/observe.h"

#define SECRET CORE_API "/secrets/login"

static const char *file_path, *at_start;

static void put_secret(const char *value)
{
    EXPECT(owner_apply(SECRET, sim_text("apiVersion: v1\nkind: Secret\nmetadata: {name: login}\n"
                                        "stringData: {key: %s}",
                                        value)));
}

static const char *in_volume(void)
{
    return world_read(WORKER->id, file_path).p;
}

static void starting(int machine, const struct fake_container *c)
{
    if (machine == WORKER->id && cstr_eq(c->pod->name, "a"))
        at_start = in_volume();
}

static void start_pod(void)
{
    static const struct container_hooks hooks = {.starting = starting};
    put_secret("old");
    pod_start("a", WORKER, "volumeMounts: [{name: v, mountPath: /v}]",
              "volumes: [{name: v, secret: {secretName: login}}]");
    file_path = sim_text(POD_FILES "/%s/v/key", container_of(WORKER, "a")->pod->uid);
    at_start = "";
    containers_observe(&hooks);
}

static void restart(void)
{
    start_pod();
    put_secret("new");
    containers_crash(container_of(WORKER, "a"));
    WITHIN(2, equals(at_start, "new"));
}

static void edited_pod(void)
{
    start_pod();
    put_secret("new");
    EXPECT(owner_patch(pod_path("a"), "{\"metadata\":{\"annotations\":{\"a\":\"1\"}}}"));
    WITHIN(2, equals(in_volume(), "new"));
    put_secret("newer");
    EXPECT(owner_patch(pod_path("a"), "{\"spec\":{\"activeDeadlineSeconds\":9999}}"));
    WITHIN(2, equals(in_volume(), "newer"));
}

static void restart_without_api(void)
{
    start_pod();
    isolate(WORKER, true);
    put_secret("new");
    containers_crash(container_of(WORKER, "a"));
    WITHIN(7, equals(at_start, "old")); /* the fake runtime takes a second to notice a crash */
    isolate(WORKER, false);
    WITHIN(70, equals(in_volume(), "new"));
}

const struct scenario secret_scenarios[] = {
    {"secret/restart", FOUR_NODES, restart},
    {"secret/edited-pod", FOUR_NODES, edited_pod},
    {"secret/restart-without-api", FOUR_NODES, restart_without_api},
    {0},
};
