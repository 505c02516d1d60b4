/* Renames, revocations and pods' tokens do not depend on a correct clock. */
#include "lib/codec/json_format.h"
#include "tests/sim/scenarios/observe.h"

enum { CLOCK_ERROR_S = 7200 };

static void restart_as(const char *name)
{
    machine_power_off(NODE1);
    world_write(NODE1->id, CONFIG_FILE, str_of(sim_text("name: %s\n", name)));
    NODE1->name = name;
    machine_power_on(NODE1);
    WITHIN(30, owner_failure("the Node", owner_request("GET", machine_node_path(NODE1), NULL)));
}

static void rename_founder(int64_t clock_error_s)
{
    machine_power_off(NODE1);
    world_clock_error(NODE1->id, clock_error_s * SECOND);
    machine_power_on(NODE1);
    restart_as("renamed");
    world_clock_error(NODE1->id, 0);
    WITHIN(90, owner_is_gone("/api/v1/nodes/node1") ?: machines_converged());
}

/* Before the first Node is deleted, whose creation time then says nothing. */
static void rename_back(void)
{
    restart_as("mistake");
    task_sleep((int64_t)(2 + sim_below(35)) * SECOND);
    restart_as("node1");
    WITHIN(90, owner_is_gone("/api/v1/nodes/mistake") ?: machines_converged());
}

static void rename_behind(void)
{
    rename_founder(-50);
}

static void rename_was_ahead(void)
{
    world_clock_error(NODE1->id, CLOCK_ERROR_S * SECOND);
    task_sleep(15 * SECOND);
    rename_founder(0);
}

static void start_worker(struct machine *m, const char *name)
{
    const char *file;
    EXPECT(owner_run_at(NODE1->id,
                        sim_text("token create --role worker --name %s --endpoint %s", name,
                                 machine_endpoint(NODE1)),
                        &file));
    world_write(m->id, CONFIG_FILE, str_of(file));
    m->name = name;
    machine_restart_service(m);
    WITHIN(75, machine_is_ready(m)); /* after a rename, the old Node holds the address at first */
}

static void rename_at_once(void)
{
    start_worker(NODE2, "first");
    start_worker(NODE2, "second");
    WITHIN(70, owner_is_gone("/api/v1/nodes/first"));
}

/* Both have run, so the original keeps its Node when it is switched off. */
static void clone_is_no_rename(void)
{
    static const char file[] = DATA_DIR "/node/disk-id";
    start_worker(NODE2, "original");
    world_write(NODE3->id, file, world_read(NODE2->id, file));
    start_worker(NODE3, "clone");
    EXPECT(matches(field("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/clone",
                         "metadata.annotations"),
                   world_read(NODE2->id, file).p));
    task_sleep(60 * SECOND);
    machine_power_off(NODE2);
    machine_restart_service(NODE3);
    task_sleep(120 * SECOND);
    EXPECT(equals(condition(machine_node_path(NODE2), "Ready"), "Unknown"));
}

static const char *has_status(const char *kubeconfig, int status)
{
    struct world_api *api = world_api_open(NODE1->id, world_read(WORKSTATION, kubeconfig), NULL);
    const struct response r = world_request(api, "GET", "/api", NULL);
    world_api_close(api);
    return equals_number(r.status, status);
}

/* It does not cover a later certificate, and its deletion undoes all of it. */
static void revocation(void)
{
    static const char path[] = MACHINE_API "/certificaterevocations/bob";
    EXPECT(owner_run("access issue bob --out /tmp/lost"));
    world_clock_error(NODE1->id, -30 * SECOND);
    EXPECT(owner_apply(path, "apiVersion: " MACHINE_VERSION "\nkind: CertificateRevocation\n"
                             "metadata: {name: bob}\nspec: {user: bob}"));
    world_clock_error(NODE1->id, 0);
    THROUGHOUT(5, has_status("/tmp/lost", 401));
    EXPECT(owner_run("access issue bob --out /tmp/new"));
    EXPECT(has_status("/tmp/new", 200));
    EXPECT(owner_delete(path));
    WITHIN(10, has_status("/tmp/lost", 200));
}

static void renewal(void)
{
    world_clock_error(NODE1->id, CLOCK_ERROR_S * SECOND);
    WITHIN(30, owner_run("access renew"));
    world_clock_error(NODE1->id, 0);
    WITHIN(30, has_status(KUBECONFIG, 200));
}

static const char *responds_with(struct world_api *api, int status)
{
    return equals_number(world_request(api, "GET", "/api", NULL).status, status);
}

/* Only a handshake verifies a certificate, and the client would keep its connection. */
static void connection(void)
{
    EXPECT(owner_run("access issue bob --ttl 1h --out /tmp/bob"));
    struct world_api *api = world_api_open(NODE1->id, world_read(WORKSTATION, "/tmp/bob"), NULL);
    world_clock_error(NODE1->id, CLOCK_ERROR_S * SECOND);
    WITHIN(5, responds_with(api, 401));
    world_clock_error(NODE1->id, 0);
    WITHIN(5, responds_with(api, 200));
}

static const char *token_is_accepted(const struct machine *m, const char *pod)
{
    const char *files = sim_text(POD_FILES "/%s", container_of(m, pod)->pod->uid);
    const char *file = sim_text("%s/%s/token", files, world_list(m->id, files)[0]);
    const struct response r = owner_request(
        "POST", "/apis/authentication.k8s.io/v1/tokenreviews",
        json_format_arena(&sim.arena, "{\"spec\":{\"token\":\"%s\"}}", world_read(m->id, file).p));
    return unless(json_path_bool(r.body, "status.authenticated", false), "the token is refused");
}

/* The worker's own clock is right throughout. */
static void token(void)
{
    start_worker(NODE2, "worker");
    world_clock_error(NODE1->id, CLOCK_ERROR_S * SECOND);
    pod_start("a", NODE2, "", "");
    world_clock_error(NODE1->id, 0);
    EXPECT(unless(token_is_accepted(NODE2, "a"), "a token from the future is accepted"));
    WITHIN(65, token_is_accepted(NODE2, "a"));
}

static void backup_from_the_future(void)
{
    static const char path[] = MACHINE_API "/backups/often";
    static const char yaml[] =
        "apiVersion: " MACHINE_VERSION "\nkind: Backup\n"
        "metadata: {name: often}\nspec: {plain: true, schedule: '@every 30s'}";
    world_clock_error(NODE1->id, CLOCK_ERROR_S * SECOND);
    EXPECT(owner_apply(path, yaml));
    world_clock_error(NODE1->id, 0);
    WITHIN(90, matches(field(path, "status.message"), "creation time is in the future"));
    EXPECT(equals(field(path, "status.phase"), "Failed"));
    EXPECT(owner_delete(path));
    EXPECT(owner_apply(path, yaml));
    WITHIN(90, equals(field(path, "status.phase"), "Ready"));
}

const struct scenario clock_scenarios[] = {
    {"clock/rename-behind", ONE_NODE, rename_behind},
    {"clock/rename-was-ahead", ONE_NODE, rename_was_ahead},
    {"clock/rename-back", ONE_NODE, rename_back},
    {"clock/rename-at-once", ONE_NODE, rename_at_once},
    {"clock/clone", ONE_NODE, clone_is_no_rename},
    {"clock/revocation", ONE_NODE, revocation},
    {"clock/renewal", ONE_NODE, renewal},
    {"clock/backup", ONE_NODE, backup_from_the_future},
    {"clock/connection", ONE_NODE, connection},
    {"clock/token", ONE_NODE, token},
    {0},
};
