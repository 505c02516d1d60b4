/* The service account tokens that users hold, and whether each must be accepted now. */
#include <stdio.h>

#include "aging.h"
#include "kube/machine_api/token_annotation.h"
#include "lib/base/base64.h"
#include "lib/codec/jwt.h"

#define NAMESPACE "/api/v1/namespaces/default"
#define ROTATIONS "/apis/machine.keelson.dev/v1alpha1/keyrotations"

enum {
    HELD_MAX = 256,
    /* A key signs for 90 days, and is kept for about 500 more; each rotation and restart adds some.
     */
    ROUTINE_KEYS_MAX = PLANES * 10,
    GRACE_S = 3 * 60,
};

static struct held {
    enum { UNUSED, REQUESTED, OF_SECRET, OF_POD } kind;
    char token[TOKEN_BYTES], name[NAME_BYTES]; /* name: of the signer, or of the Secret */
    int64_t issued_s, expires_s;
    bool invalid;
} held[HELD_MAX];

static unsigned serial;
static int64_t dated_ahead_until_s[HELD_MAX];
static size_t clock_steps;
static char annotation[NAME_BYTES];

#define EACH_HELD(h) for (struct held *h = held; h < held + HELD_MAX; h++)

static void hold(int kind, const char *name, const char *token, int64_t seconds)
{
    EACH_HELD (h) {
        if (h->kind != UNUSED)
            continue;
        *h = (struct held){.kind = kind, .issued_s = now_s(), .expires_s = now_s() + seconds};
        snprintf(h->name, sizeof h->name, "%s", name);
        snprintf(h->token, sizeof h->token, "%s", token);
        return;
    }
    sim_fail("the simulator holds too many tokens");
}

static const char *issue(const struct machine *plane, int64_t seconds, const char *more)
{
    const char *body = sim_text("{\"spec\":{\"audiences\":[],\"expirationSeconds\":%lld%s}}",
                                (long long)seconds, more);
    return json_path_cstr(admin_do(plane, "POST", NAMESPACE "/serviceaccounts/default/token", body),
                          "status.token");
}

/* NULL: it is accepted. */
static const char *refusal(const struct machine *plane, const char *token)
{
    const struct json *review =
        admin_do(plane, "POST", "/apis/authentication.k8s.io/v1/tokenreviews",
                 sim_text("{\"spec\":{\"token\":\"%s\"}}", token));
    return json_path_bool(review, "status.authenticated", false)
               ? NULL
               : json_path_cstr(review, "status.error");
}

static struct str key_id(const char *token)
{
    struct jwt t;
    if (jwt_parse(&sim.arena, str_of(token), &t, NULL) < 0)
        sim_fail("a token is malformed");
    return json_path_str(t.header, "kid");
}

static bool is_published(const struct json *jwks, const char *token)
{
    for (const struct json *k = json_first(json_get(jwks, "keys")); k; k = k->next)
        if (str_eq(json_path_str(k, "kid"), key_id(token)))
            return true;
    return false;
}

void tokens_issue_long_lived(void)
{
    const struct machine *plane = any_plane();
    const int64_t seconds = (int64_t)(sim_below(8) ? 1 + sim_below(4) : 100) * YEAR_S;
    hold(REQUESTED, plane->name, issue(plane, seconds, ""), seconds);
}

/* ---- Secrets ---- */

static const char *secret_token(const char *name)
{
    const struct json *secret =
        admin_do(any_plane(), "GET", sim_text(NAMESPACE "/secrets/%s", name), "");
    const struct str encoded = json_path_str(secret, "data.token");
    char *token = arena_zalloc(&sim.arena, encoded.n + 4);
    size_t n;
    return token && base64_decode(token, &n, encoded) == 0 ? token : "";
}

static const char *secret_has_trusted_token(void *name)
{
    const char *token = secret_token(name);
    if (token[0] && is_published(admin_do(any_plane(), "GET", "/openid/v1/jwks", ""), token))
        return refusal(any_plane(), token);
    return sim_text("the Secret %s has no token of a trusted key", (char *)name);
}

static void copy_secret_token(const char *name)
{
    task_await(30, secret_has_trusted_token, (void *)name);
    hold(OF_SECRET, name, secret_token(name), 1000 * YEAR_S);
}

void tokens_issue_secret(void)
{
    const char *name = sim_text("token%u", ++serial);
    admin_do(any_plane(), "POST", NAMESPACE "/secrets",
             sim_text("{\"metadata\":{\"name\":\"%s\",\"annotations\":{\"kubernetes.io/"
                      "service-account.name\":\"default\"}},"
                      "\"type\":\"kubernetes.io/service-account-token\"}",
                      name));
    copy_secret_token(name);
}

/* The first Secret is never deleted. */
void tokens_delete_secret(void)
{
    EACH_HELD (h) {
        if (h->kind != OF_SECRET || h->invalid || cstr_eq(h->name, "token1"))
            continue;
        admin_do(any_plane(), "DELETE", sim_text(NAMESPACE "/secrets/%s", h->name), "");
        h->invalid = true;
        return;
    }
}

/* ---- keys that cease to be trusted ---- */

static const char *worker_annotation(void)
{
    const char *path = sim_text("/api/v1/nodes/%s", machines[PLANES].name);
    return token_annotation_of(admin_do(any_plane(), "GET", path, "")).p;
}

static const char *kubelets_are_told(void *ctx)
{
    (void)ctx;
    return cstr_eq(worker_annotation(), annotation) ? "kubelets are not told to renew tokens"
                                                    : NULL;
}

static void hold_pod_token(const struct machine *plane)
{
    static const char pod[] = "{\"metadata\":{\"name\":\"pod\"},\"spec\":{\"schedulerName\":"
                              "\"none\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}";
    if (admin_get(plane, NAMESPACE "/pods/pod").status == 404)
        admin_do(plane, "POST", NAMESPACE "/pods", pod);
    snprintf(annotation, sizeof annotation, "%s", worker_annotation());
    hold(OF_POD, plane->name,
         issue(plane, 3607,
               ",\"boundObjectRef\":{\"kind\":\"Pod\",\"apiVersion\":\"v1\",\"name\":\"pod\"}"),
         YEAR_S);
}

/* A pod's token outlives its key's trust only by the grace period. */
static void check_grace_period(void)
{
    task_await(30, kubelets_are_told, NULL);
    EACH_HELD (h) {
        if (h->kind == OF_POD && refusal(any_plane(), h->token))
            sim_fail("a pod's token is refused before the pod could load a new one");
        if (h->kind == REQUESTED && h->invalid && !refusal(any_plane(), h->token))
            sim_fail("a token of a key that is no longer trusted is accepted");
        h->invalid = h->invalid || h->kind == OF_POD;
    }
}

void tokens_before_removal(const struct machine *plane)
{
    hold_pod_token(plane);
    hold(REQUESTED, plane->name, issue(plane, YEAR_S, ""), YEAR_S);
}

void tokens_after_removal(const struct machine *plane)
{
    EACH_HELD (h)
        h->invalid = h->invalid || (h->kind == REQUESTED && cstr_eq(h->name, plane->name));
    check_grace_period();
    EACH_HELD (h)
        if (h->kind == OF_SECRET && !h->invalid)
            task_await(30, secret_has_trusted_token, h->name);
}

static const char *rotation_has_started(void *path)
{
    const struct json *c =
        json_first(json_path(admin_do(any_plane(), "GET", path, ""), "status.conditions"));
    return c && !str_is(json_path_str(c, "reason"), "Pending") ? NULL
                                                               : "the rotation has not started";
}

static const char *secret_token_differs(void *ctx)
{
    const struct held *h = ctx;
    return cstr_eq(secret_token(h->name), h->token) ? "a Secret keeps a revoked token" : NULL;
}

void tokens_rotate(bool revoke)
{
    const struct machine *plane = any_plane();
    const char *name = sim_text("rotation%u", ++serial), *before = issue(plane, HOUR_S, "");
    bool copied[HELD_MAX] = {false};
    if (revoke)
        hold_pod_token(plane);
    admin_do(plane, "POST", ROTATIONS,
             sim_text("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"keys\":[\"ServiceAccount\"],"
                      "\"revokePrevious\":%s}}",
                      name, revoke ? "true" : "false"));
    task_await(30, rotation_has_started, (void *)sim_text(ROTATIONS "/%s", name));
    if (str_eq(key_id(before), key_id(issue(plane, HOUR_S, ""))))
        sim_fail("%s signs with its previous key after a rotation", plane->name);
    if (!refusal(plane, before) == revoke)
        sim_fail("a rotation %s the previous key", revoke ? "does not revoke" : "revokes");
    if (!revoke)
        return;
    EACH_HELD (h) {
        copied[h - held] = h->kind == OF_SECRET && !h->invalid;
        h->invalid = h->invalid || h->kind != OF_POD;
    }
    check_grace_period();
    task_sleep(SECOND);
    EACH_HELD (h)
        if (copied[h - held]) {
            task_await(30, secret_token_differs, h);
            copy_secret_token(sim_text("%s", h->name));
        }
}

/* The token is for a new service account, of which the member has not heard yet. */
void tokens_check_at_lagging_member(void)
{
    const struct machine *leader = NULL, *lagging = NULL;
    const char *name = sim_text("account%u", ++serial);
    for (const struct machine *m = machines; m < machines + PLANES; m++)
        *(plane_leads(m) ? &leader : &lagging) = m;
    if (!leader)
        return;
    world_cut(leader->host, lagging->host, true);
    admin_do(leader, "POST", NAMESPACE "/serviceaccounts",
             sim_text("{\"metadata\":{\"name\":\"%s\"}}", name));
    const char *token = json_path_cstr(
        admin_do(leader, "POST", sim_text(NAMESPACE "/serviceaccounts/%s/token", name),
                 "{\"spec\":{\"audiences\":[]}}"),
        "status.token");
    world_cut(leader->host, lagging->host, false); /* the delay is up to 1 s */
    const int status = bearer_get(lagging, token, "/api");
    if (status != 200)
        sim_fail("%s, which lags, responds to a new token with %d", lagging->name, status);
}

/* ---- each round ---- */

void tokens_clock_was_ahead(int64_t by_s)
{
    dated_ahead_until_s[clock_steps++ % HELD_MAX] = now_s() + by_s + 2 * YEAR_S;
}

static void check_fresh(const struct machine *signer)
{
    const char *token = issue(signer, HOUR_S, ""), *why;
    for (const struct machine *m = machines; m < machines + PLANES; m++)
        if (m->on && (why = refusal(m, token)))
            sim_fail("%s refuses a fresh token of %s: %s", m->name, signer->name, why);
    if (!is_published(admin_do(any_plane(), "GET", "/openid/v1/jwks", ""), token))
        sim_fail("the key of %s is not in the JWKS", signer->name);
}

static void check_held(const struct machine *plane, struct held *h)
{
    const bool valid = !h->invalid && now_s() < h->expires_s;
    if (h->kind == OF_POD && now_s() < h->issued_s + 2 * GRACE_S)
        return;
    const char *why = refusal(plane, h->token);
    if (valid == (why != NULL))
        sim_fail("%s %s a token of %s that is %lld days old: %s", plane->name,
                 valid ? "refuses" : "accepts", h->name,
                 (long long)((now_s() - h->issued_s) / DAY_S), why ? why : "it must be invalid");
    if (!valid)
        h->kind = UNUSED;
}

size_t tokens_check(void)
{
    const struct machine *plane = any_plane();
    size_t allowed = ROUTINE_KEYS_MAX;
    for (const struct machine *m = machines; m < machines + PLANES; m++)
        if (m->on)
            check_fresh(m);
    EACH_HELD (h) {
        allowed += h->kind != UNUSED;
        if (h->kind != UNUSED)
            check_held(plane, h);
    }
    for (size_t i = 0; i < HELD_MAX; i++)
        allowed += now_s() < dated_ahead_until_s[i] ? 2 : 0;
    const size_t count =
        json_count(json_get(admin_do(plane, "GET", "/openid/v1/jwks", ""), "keys"));
    if (count > allowed)
        sim_fail("there are %zu service account keys, and only %zu can be needed", count, allowed);
    return count;
}
