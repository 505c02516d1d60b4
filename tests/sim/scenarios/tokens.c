/* The tokens in Secrets, when their signer is removed or revoked; and the trust bundle. */
#include <signal.h>

#include "tests/sim/scenarios/observe.h"

#define SECRET   CORE_API "/secrets/ci"
#define ROTATION MACHINE_API "/keyrotations/keys"

static const char *read_token(void)
{
    const struct str encoded = json_path_str(fetch(SECRET), "data.token");
    char *token = arena_zalloc(&sim.arena, encoded.n + 4);
    size_t n;
    EXPECT(unless(base64_decode(token, &n, encoded) == 0, "the token is not base64"));
    return token;
}

static const char *is_replaced(const char *token)
{
    const char *now = read_token();
    return unless(now[0] && !cstr_eq(now, token), "the Secret has no new token");
}

static const char *has_status(const char *token, int status)
{
    struct world_api *api =
        world_api_open(owner_server(), world_read(WORKSTATION, KUBECONFIG), token);
    const struct response r = world_request(api, "GET", "/api", NULL);
    world_api_close(api);
    return equals_number(r.status, status);
}

/* The Secret's successor token is signed by a key that the revocation leaves alone. */
static void removed_then_revoked(void)
{
    struct machine *signer = current_leader();
    EXPECT(owner_apply(
        SECRET,
        "apiVersion: v1\nkind: Secret\ntype: kubernetes.io/service-account-token\n"
        "metadata: {name: ci, annotations: {kubernetes.io/service-account.name: default}}"));
    WITHIN(5, is_replaced(""));
    const char *copy = read_token();
    EXPECT(owner_apply(ROTATION, "apiVersion: " MACHINE_VERSION "\nkind: KeyRotation\n"
                                 "metadata: {name: keys}\nspec: {keys: [ServiceAccount]}"));
    WITHIN(10, equals(condition(ROTATION, "ServiceAccountRotated"), "True"));
    signer->joined = false;
    machine_power_off(signer);
    WITHIN(30, owner_delete(machine_member_path(signer)));
    WITHIN(30, is_replaced(copy));
    EXPECT(has_status(copy, 200));

    const char *successor = read_token();
    EXPECT(owner_patch(ROTATION, "{\"spec\":{\"revokePrevious\":true}}"));
    EXPECT(has_status(copy, 401));
    WITHIN(10, is_replaced(successor));
    EXPECT(owner_delete(ROTATION));
    THROUGHOUT(5, has_status(copy, 401) ?: has_status(read_token(), 200));
}

static const char *pod_token(void)
{
    const char *files = sim_text(POD_FILES "/%s", container_of(WORKER, "a")->pod->uid);
    return world_read(WORKER->id, sim_text("%s/%s/token", files, world_list(WORKER->id, files)[0]))
        .p;
}

/* The next kubelet finds a token that is still accepted, and a Node that is already annotated. */
static void removed_without_kubelet(void)
{
    pod_start("a", WORKER, "", "");
    const char *token = pod_token();
    struct machine *removed = machines_next(NULL, true);
    signal_process(WORKER, "node", SIGSTOP);
    removed->joined = false;
    machine_power_off(removed);
    WITHIN(20, owner_delete(machine_member_path(removed)));
    WITHIN(20, matches(field(machine_node_path(WORKER), "metadata.annotations"), "renew-tokens"));
    signal_process(WORKER, "node", SIGKILL);
    WITHIN(30, unless(!cstr_eq(pod_token(), token), "the pod has its old token"));
    EXPECT(has_status(pod_token(), 200));
}

static const char *serves_bundle(const struct machine *m, bool expected)
{
    struct world_api *api = world_api_open(m->id, world_read(WORKSTATION, KUBECONFIG), NULL);
    const int status = world_request(api, "GET", "/trust-bundle", NULL).status;
    world_api_close(api);
    return unless((status == 200) == expected, "the trust bundle has status %d", status);
}

/* A worker would trust a CA again that the others have revoked meanwhile. */
static void bundle_without_quorum(void)
{
    const struct machine *m = current_leader();
    EXPECT(serves_bundle(m, true));
    isolate(m, true);
    EXPECT(serves_bundle(m, false));
    isolate(m, false);
    WITHIN(30, serves_bundle(m, true));
}

const struct scenario token_scenarios[] = {
    {"token/bundle-without-quorum", FOUR_NODES, bundle_without_quorum},
    {"token/removed-without-kubelet", FOUR_NODES, removed_without_kubelet},
    {"token/removed-then-revoked", FOUR_NODES, removed_then_revoked},
    {0},
};
