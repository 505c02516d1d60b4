/* Login codes and sessions of the web console: when they end, and how many there can be. */
#include "../api_fixture.h"

#include "controlplane/api/auth/console_browsers.h"
#include "controlplane/api/auth/console_login.h"
#include "controlplane/api/auth/console_record.h"
#include "controlplane/api/auth/signed_code.h"
#include "controlplane/api/server.h"
#include "controlplane/keys/pki.h"
#include "controlplane/store/format.h"

#define ACCOUNT "/api/v1/namespaces/default/serviceaccounts/default"
#define NEW_CA  "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"

enum { NOW_S = 1800000000, HOUR_S = 3600 };

static struct api_peer certificate(const char *user)
{
    return (struct api_peer){
        .has_cert = true, .cert_user = user, .cert_not_after_s = NOW_S + 100 * HOUR_S};
}

static struct answer *call(struct fixture *f, struct api_peer peer, const char *method,
                           const char *path)
{
    return ask_with(f, &peer, method, path, NULL, NULL, NULL);
}

static struct api_peer bearer(struct fixture *f, const struct answer *a, const char *field)
{
    expect(a, 201);
    return (struct api_peer){.authorization = arena_printf(&f->arena, "Bearer %s", at(a, field))};
}

static struct api_peer code(struct fixture *f, struct api_peer user)
{
    return bearer(f, call(f, user, "POST", CONSOLE_CODE_PATH), "code");
}

static struct api_peer login(struct fixture *f, struct api_peer user)
{
    return bearer(f, call(f, code(f, user), "POST", CONSOLE_SESSION_PATH), "token");
}

static struct api_peer account(struct fixture *f)
{
    return bearer(f, ask(f, "POST", ACCOUNT "/token", "{\"spec\":{\"expirationSeconds\":3600}}"),
                  "status.token");
}

static int status_after(struct fixture *f, struct api_peer session, int seconds)
{
    fixture_freeze(NOW_S + seconds);
    return call(f, session, "GET", "/api")->status;
}

static uint64_t stored(struct fixture *f)
{
    struct store_snapshot *snapshot;
    assert_int_equal(store_snapshot_take(f->node.store, &snapshot), 0);
    const uint64_t count = store_snapshot_count(snapshot, STR("!console/"), STR("!console0"));
    store_snapshot_release(snapshot);
    return count;
}

static void codes_and_sessions_expire_and_are_deleted(void **state)
{
    struct fixture *f = *state;
    const struct api_peer unused = code(f, certificate("jane")),
                          session = login(f, certificate("jane"));
    fixture_freeze(NOW_S + 300);
    expect(call(f, unused, "POST", CONSOLE_SESSION_PATH), 401);
    fixture_pass(f, 61000);
    assert_int_equal(stored(f), 1);
    assert_int_equal(status_after(f, session, -24 * HOUR_S), 401); /* the clock was ahead */
    assert_int_equal(status_after(f, session, 8 * HOUR_S - 1), 200);
    assert_int_equal(status_after(f, session, 8 * HOUR_S), 401);
    fixture_pass(f, 61000);
    assert_int_equal(stored(f), 0);
}

static void a_session_does_not_outlive_its_credential(void **state)
{
    struct fixture *f = *state;
    struct api_peer jane = certificate("jane");
    jane.cert_not_after_s = NOW_S + HOUR_S;
    const struct api_peer sessions[] = {login(f, jane), login(f, account(f))};
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(status_after(f, sessions[i], HOUR_S - 1), 200);
        assert_int_equal(status_after(f, sessions[i], HOUR_S), 401);
    }
}

static void a_session_ends_with_its_service_account(void **state)
{
    struct fixture *f = *state;
    const struct api_peer session = login(f, account(f)), unused = code(f, account(f));
    assert_int_equal(status_after(f, session, 0), 200);
    expect(ask(f, "DELETE", ACCOUNT, NULL), 200);
    assert_int_equal(status_after(f, session, 0), 401);
    expect(call(f, unused, "POST", CONSOLE_SESSION_PATH), 401);
}

struct relay {
    bool guarded;
    int aborts;
};

static void relay_begin(void *ctx, const struct api_proxy_target *to)
{
    ((struct relay *)ctx)->guarded = to->guarded;
}

static void relay_abort(void *ctx)
{
    ((struct relay *)ctx)->aborts++;
}

static struct api_request *open_relay(struct fixture *f, struct api_peer peer, struct relay *relay)
{
    static const struct api_reply_ops ops = {.proxy = relay_begin, .abort = relay_abort};
    const struct api_call call = {
        .method = "GET", .target = STR("/api/v1/nodes/n/proxy/logs/"), .peer = peer};
    struct api_request *request;
    assert_int_equal(api_handle(f->api, &call, &ops, relay, &request), 0);
    assert_int_equal(request != NULL, relay->guarded);
    return request;
}

static void add_node(struct fixture *f)
{
    expect(ask(f, "POST", "/api/v1/nodes",
               "{\"metadata\":{\"name\":\"n\"},\"status\":{\"addresses\":[{\"type\":\"InternalIP\","
               "\"address\":\"192.0.2.1\"}]}}"),
           201);
}

static void a_relayed_stream_closes_when_its_session_expires(void **state)
{
    struct fixture *f = *state;
    struct relay plain = {0}, cancelled = {0}, expired = {0};
    struct api_peer admin = certificate("admin");
    admin.cert_groups = (const char *const[]){"system:masters", NULL};
    add_node(f);
    const struct api_peer session = login(f, admin);
    assert_null(open_relay(f, admin, &plain));
    api_request_cancel(open_relay(f, session, &cancelled));
    assert_non_null(open_relay(f, session, &expired));
    fixture_freeze(NOW_S + 8 * HOUR_S - 1);
    fixture_pass(f, 2000);
    assert_int_equal(expired.aborts, 0);
    fixture_freeze(NOW_S + 8 * HOUR_S);
    fixture_pass(f, 2000);
    assert_int_equal(expired.aborts, 1);
    assert_int_equal(plain.aborts + cancelled.aborts, 0);
}

static void relayed_streams_close_with_their_service_account(void **state)
{
    struct fixture *f = *state;
    struct relay relays[2] = {0};
    add_node(f);
    expect(ask(f, "POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
               "{\"metadata\":{\"name\":\"b\"},\"roleRef\":{\"kind\":\"ClusterRole\",\"name\":"
               "\"cluster-admin\"},\"subjects\":[{\"kind\":\"Group\",\"name\":"
               "\"system:serviceaccounts\"}]}"),
           201);
    const struct api_peer session = login(f, account(f));
    for (size_t i = 0; i < 2; i++)
        assert_non_null(open_relay(f, session, &relays[i]));
    fixture_pass(f, 25000);
    assert_int_equal(relays[0].aborts + relays[1].aborts, 0);
    expect(ask(f, "DELETE", ACCOUNT, NULL), 200);
    fixture_pass(f, 12000);
    assert_true(relays[0].aborts == 1 && relays[1].aborts == 1);
}

static void a_session_survives_a_new_ca_but_not_a_revoked_one(void **state)
{
    struct fixture *f = *state;
    const struct api_peer session = login(f, certificate("jane"));
    const char *both = arena_printf(&f->arena, NEW_CA "%s", f->api->ca_pem);
    assert_int_equal(api_set_trust(f->api, str_of(both)), 0);
    assert_int_equal(status_after(f, session, 0), 200);
    assert_int_equal(api_set_trust(f->api, STR(NEW_CA)), 0);
    assert_int_equal(status_after(f, session, 0), 401);
}

static void records_are_bounded_and_the_largest_holder_gives_way(void **state)
{
    struct fixture *f = *state;
    const struct api_peer joe = login(f, certificate("joe")), first = login(f, certificate("jane"));
    for (int i = 0; i < CONSOLE_RECORDS_PER_POOL; i++)
        login(f, certificate("jane"));
    assert_int_equal(stored(f), CONSOLE_RECORDS_PER_POOL / 16 * 15);
    assert_int_equal(status_after(f, first, 0), 401);
    for (int i = 2; i < CONSOLE_RECORDS_PER_POOL; i++)
        code(f, certificate(arena_printf(&f->arena, "user%d", i)));
    assert_int_equal(stored(f), CONSOLE_RECORDS_PER_POOL);
    struct api_peer admin = certificate("admin");
    admin.cert_groups = (const char *const[]){"system:masters", NULL};
    code(f, admin);
    expect(call(f, certificate("late"), "POST", CONSOLE_CODE_PATH), 429);
    assert_int_equal(status_after(f, joe, 0), 200);
    assert_int_equal(status_after(f, login(f, account(f)), 0), 200); /* the other pool */
}

static void raise_format(struct fixture *f)
{
    const char *format = arena_printf(&f->arena, "%u", format_of_gate(GATE_REMEMBERED_BROWSERS));
    assert_int_equal(node_put(&f->node, STORE_FORMAT_KEY, format), 0);
}

static struct api_peer signed_by(struct fixture *f, const struct pki_ca *ca, int64_t now_s)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, 4096);
    assert_int_equal(signed_code_make(ca->key, now_s, &text), 0);
    return (struct api_peer){.authorization =
                                 arena_printf(&f->arena, "Bearer %s", buf_cstr(&text))};
}

static void a_signed_code_needs_the_cas_key_and_works_once(void **state)
{
    struct fixture *f = *state;
    struct pki_ca ca, other;
    assert_int_equal(pki_ca_make("ca", NOW_S, &ca, NULL), 0);
    assert_int_equal(pki_ca_make("ca", NOW_S, &other, NULL), 0);
    char *former = f->api->ca_pem;
    raise_format(f);
    f->api->ca_pem = arena_printf(&f->arena, "%s", buf_cstr(&ca.cert_pem));
    const struct api_peer good = signed_by(f, &ca, NOW_S), foreign = signed_by(f, &other, NOW_S);
    const char *signature = strrchr(foreign.authorization, '.');
    const struct api_peer refused[] = {
        foreign,
        {.authorization =
             arena_printf(&f->arena, "%.*s%s", (int)(signature - foreign.authorization),
                          good.authorization, signature)},
        signed_by(f, &ca, NOW_S - SIGNED_CODE_HOURS * HOUR_S),
        signed_by(f, &ca, NOW_S + SIGNED_CODE_HOURS * HOUR_S + 1)};
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        expect(call(f, refused[i], "POST", CONSOLE_SESSION_PATH), 401);
    expect(call(f, good, "GET", "/api"), 401);
    const struct answer *redeemed = call(f, good, "POST", CONSOLE_SESSION_PATH);
    const struct api_peer session = bearer(f, redeemed, "token");
    assert_string_equal(at(redeemed, "rememberUntil"), "2027-02-14T08:00:00Z");
    expect(call(f, session, "GET", "/api/v1/secrets"), 200);
    for (int i = 0; i <= CONSOLE_RECORDS_PER_POOL; i++)
        login(f, certificate("kubernetes-admin"));
    fixture_freeze(NOW_S + SIGNED_CODE_HOURS * HOUR_S - 1);
    fixture_pass(f, 61000);
    expect(call(f, good, "POST", CONSOLE_SESSION_PATH), 401);
    f->api->ca_pem = former;
    pki_ca_done(&ca);
    pki_ca_done(&other);
}

struct browser {
    struct pki_ca owner; /* of its key */
    struct api_peer secret;
    const char *id;
};

static const char *encoded(struct fixture *f, const void *bytes, size_t n)
{
    char *text = arena_zalloc(&f->arena, base64_encoded_size(n));
    base64url_encode(text, bytes, n);
    return text;
}

static struct answer *register_key(struct fixture *f, struct api_peer session,
                                   const struct browser *b)
{
    enum { POINT_BYTES = 65 };
    CLEANUP_BUF struct buf der;
    buf_init(&der, 4096);
    assert_int_equal(crypto_key_public_der(b->owner.key, &der), 0);
    const char *point = encoded(f, buf_str(&der).p + buf_len(&der) - POINT_BYTES, POINT_BYTES);
    return call(f, session, "POST",
                arena_printf(&f->arena, CONSOLE_BROWSERS_PATH "?key=%s", point));
}

static struct browser remember(struct fixture *f, struct api_peer session)
{
    struct browser b;
    assert_int_equal(pki_ca_make("browser", NOW_S, &b.owner, NULL), 0);
    const struct answer *a = register_key(f, session, &b);
    b.secret = bearer(f, a, "secret");
    b.id = arena_strdup(&f->arena, at(a, "id"));
    return b;
}

static struct api_peer challenge(struct fixture *f, const struct browser *b)
{
    return bearer(f, call(f, b->secret, "POST", CONSOLE_CHALLENGE_PATH), "code");
}

/* The path at which a signed code is redeemed. */
static const char *sign(struct fixture *f, const struct browser *b, struct api_peer one)
{
    uint8_t signature[64];
    assert_int_equal(
        crypto_sign(b->owner.key, str_of(one.authorization + strlen("Bearer ")), signature), 0);
    return arena_printf(&f->arena, CONSOLE_SESSION_PATH "?signature=%s",
                        encoded(f, signature, sizeof signature));
}

static struct api_peer come_back(struct fixture *f, const struct browser *b)
{
    const struct api_peer one = challenge(f, b);
    return bearer(f, call(f, one, "POST", sign(f, b, one)), "token");
}

static struct api_peer lasting(const char *user)
{
    struct api_peer peer = certificate(user);
    peer.cert_not_after_s = NOW_S + 1000 * HOUR_S;
    return peer;
}

static void a_remembered_browser_needs_its_key_and_lasts_30_days(void **state)
{
    struct fixture *f = *state;
    const struct api_peer first = login(f, lasting("jane")), late = login(f, lasting("jane"));
    expect(call(f, first, "POST", CONSOLE_BROWSERS_PATH "?key=AAAA"), 403);
    raise_format(f);
    expect(call(f, first, "POST", CONSOLE_BROWSERS_PATH "?key=AAAA"), 400);
    struct browser b = remember(f, first), other = remember(f, login(f, lasting("joe")));
    assert_int_equal(status_after(f, first, 0), 401);
    assert_int_equal(status_after(f, b.secret, 0), 401);
    expect(call(f, b.secret, "POST", CONSOLE_SESSION_PATH), 401);
    expect(call(f, late, "POST", CONSOLE_CHALLENGE_PATH), 403);
    expect(register_key(f, lasting("jane"), &b), 403);
    const struct api_peer one = challenge(f, &b);
    expect(call(f, one, "POST", CONSOLE_SESSION_PATH), 401);
    expect(call(f, one, "POST", sign(f, &other, one)), 401);
    expect(call(f, one, "POST", sign(f, &b, challenge(f, &b))), 401);
    const struct api_peer session = bearer(f, call(f, one, "POST", sign(f, &b, one)), "token");
    expect(call(f, one, "POST", sign(f, &b, one)), 401);
    expect(register_key(f, session, &b), 403); /* which would extend the 30 days */
    fixture_freeze(NOW_S + CONSOLE_REMEMBER_MINUTES * 60 + 1);
    expect(register_key(f, late, &b), 403);
    fixture_freeze(NOW_S + 30 * 24 * HOUR_S - 1);
    fixture_pass(f, 61000);
    const struct api_peer last = come_back(f, &b);
    assert_int_equal(status_after(f, last, 30 * 24 * HOUR_S - 1), 200);
    assert_int_equal(status_after(f, last, 30 * 24 * HOUR_S), 401);
    expect(call(f, b.secret, "POST", CONSOLE_CHALLENGE_PATH), 401);
    pki_ca_done(&b.owner);
    pki_ca_done(&other.owner);
}

static uint32_t listed(struct fixture *f, struct api_peer user)
{
    const struct answer *a = call(f, user, "GET", CONSOLE_BROWSERS_PATH);
    expect(a, 200);
    return json_count(json_get(a->json, "items"));
}

static void a_browser_is_listed_and_ends_when_it_or_its_credential_is_revoked(void **state)
{
    struct fixture *f = *state;
    struct api_peer admin = certificate("admin");
    admin.cert_groups = (const char *const[]){"system:masters", NULL};
    raise_format(f);
    struct browser all[] = {
        remember(f, login(f, certificate("jane"))), remember(f, login(f, certificate("joe"))),
        remember(f, login(f, account(f))), remember(f, login(f, certificate("ann")))};
    const struct api_peer jane = come_back(f, &all[0]), joe = come_back(f, &all[1]);
    const char *of_jane = arena_printf(&f->arena, CONSOLE_BROWSERS_PATH "?id=%s", all[0].id);
    const char *of_joe = arena_printf(&f->arena, CONSOLE_BROWSERS_PATH "?id=%s", all[1].id);
    assert_true(listed(f, jane) == 1 && listed(f, certificate("eve")) == 0 &&
                listed(f, admin) == 4);
    expect(call(f, joe, "DELETE", of_jane), 404);
    expect(call(f, certificate("jane"), "DELETE", of_jane), 200);
    assert_int_equal(status_after(f, jane, 0), 401);
    assert_int_equal(status_after(f, joe, 0), 200);
    expect(call(f, admin, "DELETE", of_joe), 200);
    assert_int_equal(status_after(f, joe, 0), 401);
    expect(ask(f, "DELETE", ACCOUNT, NULL), 200);
    assert_int_equal(status_after(f, come_back(f, &all[3]), 0), 200);
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        fixture_freeze(NOW_S + (i == 3) * 100 * HOUR_S); /* ann's certificate expires */
        expect(call(f, all[i].secret, "POST", CONSOLE_CHALLENGE_PATH), 401);
        pki_ca_done(&all[i].owner);
    }
}

static void remembering_is_offered_only_once_the_format_allows_it(void **state)
{
    struct fixture *f = *state;
    for (int allowed = 0; allowed < 2; allowed++, raise_format(f)) {
        const struct answer *a = call(f, code(f, lasting("jane")), "POST", CONSOLE_SESSION_PATH);
        expect(a, 201);
        assert_int_equal(json_get(a->json, "rememberUntil") != NULL, allowed);
    }
}

static void a_browser_ends_with_a_revoked_certificate_or_ca(void **state)
{
    struct fixture *f = *state;
    raise_format(f);
    struct browser jane = remember(f, login(f, certificate("jane"))),
                   joe = remember(f, login(f, certificate("joe")));
    const struct api_peer session = come_back(f, &jane);
    expect(ask(f, "POST", "/apis/machine.keelson.dev/v1alpha1/certificaterevocations",
               "{\"metadata\":{\"name\":\"jane\"},\"spec\":{\"user\":\"jane\"}}"),
           201);
    assert_int_equal(status_after(f, session, 0), 401);
    expect(call(f, jane.secret, "POST", CONSOLE_CHALLENGE_PATH), 401);
    assert_int_equal(status_after(f, come_back(f, &joe), 0), 200);
    assert_int_equal(api_set_trust(f->api, STR(NEW_CA)), 0);
    expect(call(f, joe.secret, "POST", CONSOLE_CHALLENGE_PATH), 401);
    pki_ca_done(&jane.owner);
    pki_ca_done(&joe.owner);
}

static void a_stream_closes_when_its_browser_is_revoked(void **state)
{
    struct fixture *f = *state;
    struct relay relay = {0};
    struct api_peer admin = certificate("admin");
    admin.cert_groups = (const char *const[]){"system:masters", NULL};
    add_node(f);
    raise_format(f);
    struct browser b = remember(f, login(f, admin));
    assert_non_null(open_relay(f, come_back(f, &b), &relay));
    fixture_pass(f, 2000);
    assert_int_equal(relay.aborts, 0);
    expect(call(f, admin, "DELETE", arena_printf(&f->arena, CONSOLE_BROWSERS_PATH "?id=%s", b.id)),
           200);
    fixture_pass(f, 2000);
    assert_int_equal(relay.aborts, 1);
    pki_ca_done(&b.owner);
}

static int setup(void **state)
{
    fixture_freeze(NOW_S);
    const int rc = fixture_setup_boot(state);
    ((struct fixture *)*state)->api->web_console = true;
    return rc;
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(codes_and_sessions_expire_and_are_deleted),
        T(a_session_does_not_outlive_its_credential),
        T(a_session_ends_with_its_service_account),
        T(a_relayed_stream_closes_when_its_session_expires),
        T(relayed_streams_close_with_their_service_account),
        T(a_session_survives_a_new_ca_but_not_a_revoked_one),
        T(records_are_bounded_and_the_largest_holder_gives_way),
        T(a_remembered_browser_needs_its_key_and_lasts_30_days),
        T(a_browser_is_listed_and_ends_when_it_or_its_credential_is_revoked),
        T(remembering_is_offered_only_once_the_format_allows_it),
        T(a_browser_ends_with_a_revoked_certificate_or_ca),
        T(a_stream_closes_when_its_browser_is_revoked),
        T(a_signed_code_needs_the_cas_key_and_works_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
