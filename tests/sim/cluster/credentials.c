/* See credentials.h. */
#include "tests/sim/cluster/credentials.h"

#include "lib/base/assert.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_format.h"
#include "tests/sim/cluster/machines.h"
#include "tests/sim/runtime/host/containers.h"

#define TOKEN_SECRET    CORE_API "/secrets/ci"
#define USER_KUBECONFIG "/tmp/bob.kubeconfig"
#define BOOTSTRAP_ID    "abcdef"
#define BOOTSTRAP_TOKEN BOOTSTRAP_ID ".0123456789abcdef"
#define CA_FIELD        "certificate-authority-data:"

enum { MAX_REVOKED = 128, PEM_LINE = 64, CHECK_S = 60, RECHECK_S = 2 };

struct revoked {
    const char *what;
    const char *kubeconfig, *token; /* a credential that must be refused */
    const char *path, *text;        /* or a text that must not be served there */
    bool withdrawn[MACHINES];       /* that member has shown it */
};

static struct revoked revoked[MAX_REVOKED];
static size_t revoked_count;
static unsigned revoked_cas;
static const char *token_copy; /* of the Secret, as a CI system holds it; NULL: revoked */

static void add_revoked(struct revoked r)
{
    ASSERT(revoked_count < MAX_REVOKED);
    EACH_MACHINE (m) /* one that joins later never knew it */
        r.withdrawn[m->id] = !m->joined && !m->busy;
    revoked[revoked_count++] = r;
}

/* So that it is the server that refuses a connection, not the client. */
static const char *with_current_ca(const char *kubeconfig)
{
    const char *old = strstr(kubeconfig, CA_FIELD);
    const char *now = strstr(world_read(WORKSTATION, KUBECONFIG).p, CA_FIELD);
    ASSERT(old && now);
    return sim_text("%.*s%.*s%s", (int)(old - kubeconfig), kubeconfig, (int)strcspn(now, "\n"), now,
                    strchr(old, '\n'));
}

static struct response authenticate(int server, const char *kubeconfig, const char *token)
{
    struct world_api *api = world_api_open(server,
                                           kubeconfig ? str_of(with_current_ca(kubeconfig))
                                                      : world_read(WORKSTATION, KUBECONFIG),
                                           token);
    const struct response r = world_request(api, "GET", "/api", NULL);
    world_api_close(api);
    return r;
}

static const char *is_withdrawn(struct revoked *r, int server)
{
    const bool before = r->withdrawn[server];
    const struct response response = r->path
                                         ? world_request(owner_api(server), "GET", r->path, NULL)
                                         : authenticate(server, r->kubeconfig, r->token);
    if (response.status == 200 && (!r->path || str_find(response.text, str_of(r->text)) >= 0)) {
        const char *reason =
            sim_text("node%d %s the revoked %s", server + 1,
                     r->path ? sim_text("publishes at %s", r->path) : "accepts", r->what);
        if (before)
            sim_fail("%s again", reason);
        return reason;
    }
    if (response.status != (r->path ? 200 : 401))
        return owner_failure(r->what, response);
    r->withdrawn[server] = true;
    return NULL;
}

/* False: that member has yet to show that it has withdrawn them all. */
static bool check_at(int server)
{
    bool all = true;
    for (size_t i = 0; i < revoked_count; i++)
        all &= !is_withdrawn(&revoked[i], server);
    return all;
}

void credentials_check_revoked(void)
{
    check_at(owner_server());
}

/* A member that has just started has its oldest state. */
static void keep_checking(void *ctx)
{
    const struct machine *m = ctx;
    int64_t due_ns = 0;
    for (int checked = 0;; task_sleep(revoked_count ? 50 * MS : SECOND)) {
        const int pid = world_find(m->id, "keelson: control");
        if (!m->joined || !pid || (pid == checked && sim.now_ns < due_ns))
            continue;
        const int pause_s = check_at(m->id) ? CHECK_S : RECHECK_S;
        checked = pid;
        due_ns = sim.now_ns + pause_s * SECOND;
    }
}

static const char *read_secret_token(const char **ret_token)
{
    const struct json *secret;
    const char *reason = owner_get(TOKEN_SECRET, &secret);
    const struct str encoded = json_path_str(secret, "data.token");
    char *token = arena_zalloc(&sim.arena, encoded.n + 4);
    size_t n;
    if (reason || base64_decode(token, &n, encoded) < 0 || !n)
        return reason ?: "the token Secret has no token";
    *ret_token = token;
    return NULL;
}

void credentials_create(void)
{
    UNTIL(owner_apply(
        TOKEN_SECRET,
        "apiVersion: v1\nkind: Secret\ntype: kubernetes.io/service-account-token\n"
        "metadata: {name: ci, annotations: {kubernetes.io/service-account.name: default}}"));
    UNTIL(read_secret_token(&token_copy));
    UNTIL(owner_run("access issue bob --out " USER_KUBECONFIG));
    UNTIL(owner_run("token create " BOOTSTRAP_TOKEN));
    UNTIL(owner_failure("the bootstrap token", authenticate(0, NULL, BOOTSTRAP_TOKEN)));
    EACH_MACHINE (m)
        task_start(keep_checking, m);
}

static const char *rotate(const char *name, const char *spec, const char *type, bool revokes)
{
    const struct json *rotation = NULL;
    const char *path = sim_text(MACHINE_API "/keyrotations/%s", name);
    const char *yaml = sim_text("apiVersion: " MACHINE_VERSION
                                "\nkind: KeyRotation\nmetadata: {name: %s}\nspec: {%s%s}",
                                name, spec, revokes ? ", revokePrevious: true" : "");
    const char *reason = owner_apply(path, yaml) ?: owner_get(path, &rotation);
    const struct json *c = condition_find(rotation, type);
    if (reason || (condition_is_true(rotation, type) &&
                   (!revokes || str_is(json_path_str(c, "reason"), "Revoked"))))
        return reason;
    return sim_text("the KeyRotation %s is %s: %s", name, json_path_cstr(c, "reason"),
                    json_path_cstr(c, "message"));
}

void credentials_rotate_ca(void)
{
    static const char *const places[] = {
        "/trust-bundle", CORE_API "/configmaps/kube-root-ca.crt",
        "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"};
    const char *name = owner_new_name("ca"), *kubeconfig = world_read(WORKSTATION, KUBECONFIG).p;
    struct response bundle;
    UNTIL(owner_failure("the trust bundle", bundle = owner_request("GET", places[0], NULL)));
    UNTIL(rotate(name, "keys: [CA]", "CARotated", false));
    if (sim_below(4) == 0)
        return;
    const char *renewed;
    UNTIL(owner_run(sim_text("access issue bob --out %s", renewed = owner_new_name("/tmp/bob"))));
    UNTIL(owner_run("access renew"));
    owner_connect();
    UNTIL((authenticate(owner_server(), world_read(WORKSTATION, renewed).p, NULL),
           rotate(name, "keys: [CA]", "CARotated", true)));
    revoked_cas++;
    /* A certificate's first line has its serial number. */
    const char *line =
        sim_text("%.*s", PEM_LINE, bundle.text.p + str_find_byte(bundle.text, '\n') + 1);
    add_revoked((struct revoked){"CA's certificate", .kubeconfig = kubeconfig});
    for (size_t i = 0; i < COUNT(places); i++)
        add_revoked((struct revoked){"CA", .path = places[i], .text = line});
}

unsigned credentials_revoked_cas(void)
{
    return revoked_cas;
}

void credentials_rotate_keys(void)
{
    const char *name = owner_new_name("keys"), *token = NULL;
    const struct json *key_set;
    UNTIL(owner_get("/openid/v1/jwks", &key_set) ?: read_secret_token(&token));
    UNTIL(rotate(name, "keys: [Store, ServiceAccount]", "ServiceAccountRotated", false));
    if (sim_below(3) == 0)
        return;
    token_copy = NULL;
    UNTIL(
        rotate(name, "keys: [Store, ServiceAccount], force: true", "ServiceAccountRotated", true));
    add_revoked((struct revoked){"service account token", .token = token});
    JSON_EACH (key, json_get(key_set, "keys"))
        add_revoked((struct revoked){"signing key", .path = "/openid/v1/jwks",
                                     .text = json_path_cstr(key, "kid")});
}

static void revoke_certificates(const char *user, const char *kubeconfig_path)
{
    UNTIL(owner_apply(sim_text(MACHINE_API "/certificaterevocations/%s", user),
                      sim_text("apiVersion: " MACHINE_VERSION "\nkind: CertificateRevocation\n"
                               "metadata: {name: %s}\nspec: {user: %s}",
                               user, user)));
    add_revoked((struct revoked){"user", .kubeconfig = world_read(WORKSTATION, kubeconfig_path).p});
}

void credentials_revoke_user(void)
{
    const char *guest = owner_new_name("guest"), *path;
    UNTIL(owner_run(sim_text("access issue %s --out %s", guest, path = owner_new_name("/tmp/k"))));
    owner_pause(10000);
    revoke_certificates(guest, path);
    revoke_certificates("bob", USER_KUBECONFIG);
    UNTIL(owner_delete("/api/v1/namespaces/kube-system/secrets/bootstrap-token-" BOOTSTRAP_ID));
    add_revoked((struct revoked){"bootstrap token", .token = BOOTSTRAP_TOKEN});
    EACH_MEMBER (m)
        check_at(m->id);
}

static const char *pod_has_access(int machine, const struct fake_pod *p, struct str bundle)
{
    const char *files = sim_text(POD_FILES "/%s", p->uid);
    const char *volume = sim_text("%s/%s", files, world_list(machine, files)[0] ?: "");
    if (!str_eq(str_trim(world_read(machine, sim_text("%s/ca.crt", volume))), str_trim(bundle)))
        return sim_text("the pod %s lacks the current CA bundle", p->name);
    const char *review = json_format_arena(&sim.arena, "{\"spec\":{\"token\":\"%s\"}}",
                                           world_read(machine, sim_text("%s/token", volume)).p);
    const char *refusal = sim_text("the token of the pod %s is refused", p->name);
    const struct response r =
        owner_request("POST", "/apis/authentication.k8s.io/v1/tokenreviews", review);
    return json_path_bool(r.body, "status.authenticated", false) ? NULL : refusal;
}

const char *credentials_converged(void)
{
    const struct response bundle = owner_request("GET", "/trust-bundle", NULL);
    const char *token = NULL;
    const char *reason = owner_failure("the trust bundle", bundle) ?: read_secret_token(&token);
    EACH_NODE (m)
        for (const struct fake_container *c = NULL; !reason && (c = containers_next(m->id, c));)
            reason = pod_has_access(m->id, c->pod, bundle.text);
    EACH_MEMBER (m) {
        reason = reason ?: owner_failure("the token in a Secret", authenticate(m->id, NULL, token));
        if (!reason && token_copy && !cstr_eq(token_copy, token))
            reason = owner_failure("a copy of a token that was not revoked",
                                   authenticate(m->id, NULL, token_copy));
        for (size_t i = 0; i < revoked_count; i++)
            reason = reason ?: is_withdrawn(&revoked[i], m->id);
    }
    return reason;
}
