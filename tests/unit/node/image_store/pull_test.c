/* Pulling from registries that tell the truth, stop in the middle, or lie. Real sockets on loopback. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>

#include "lib/base/arch.h"
#include "drivers/net/socket/socket.h"
#include "kube/registry/digest.h"
#include "kube/registry/endpoint.h"
#include "kube/registry/pull.h"
#include "tests/lib/liar.h"
#include "tests/unit/drivers/steady_poll.h"

static const char layer_body[] = "these are the bytes of a layer; what they unpack to is another's business";
enum { LAYER_BYTES = sizeof layer_body - 1 };

static const struct pull_login me = {"me", "secret", NULL, 1};

struct world {
    struct liar liar;
    struct pull_io io;
    struct pull *pull;
    const struct pull_image *image;
    struct err err;
    char layer[PULL_DIGEST_BYTES], config[PULL_DIGEST_BYTES], manifest[PULL_DIGEST_BYTES];
    char config_text[512], manifest_text[1024], layer_path[256], config_path[256], name[128];
    char file[256]; /* what pull_layer wrote */
    size_t file_end;
};

static void digest(struct str s, char ret[PULL_DIGEST_BYTES])
{
    pull_hash_of(s, "", ret);
}

static void make_image(struct world *w, const char *architecture)
{
    digest(STR("these are the bytes of a layer; what they unpack to is another's business"), w->layer);
    snprintf(w->config_text, sizeof w->config_text,
             "{\"os\":\"linux\",\"architecture\":\"%s\",\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"%s\"]}}", architecture, w->layer);
    digest(str_of(w->config_text), w->config);
    snprintf(w->manifest_text, sizeof w->manifest_text,
             "{\"schemaVersion\":2,\"config\":{\"digest\":\"%s\",\"size\":%zu},"
             "\"layers\":[{\"digest\":\"%s\",\"size\":%d}]}",
             w->config, strlen(w->config_text), w->layer, LAYER_BYTES);
    digest(str_of(w->manifest_text), w->manifest);
    snprintf(w->layer_path, sizeof w->layer_path, "/v2/x/blobs/%s", w->layer);
    snprintf(w->config_path, sizeof w->config_path, "/v2/x/blobs/%s", w->config);
}

static int setup(void **state)
{
    struct world *w = mem_zalloc(sizeof *w);
    struct poll poll;
    if (steady_poll_open(&poll) < 0 || loop_new(poll, &w->io.loop) < 0)
        return -1;
    if (url_client_new(&(struct url_client_options){.loop = w->io.loop, .net = net_socket()}, &w->io.urls, NULL) < 0)
        return -1;
    w->io.stall_ms = 3000;
    w->io.pause_ms = 1;
    liar_open(&w->liar);
    make_image(w, ARCH_NAME);
    snprintf(w->name, sizeof w->name, "127.0.0.1:%u/x:v1", w->liar.port);
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    pull_free(w->pull);
    url_client_free(w->io.urls);
    loop_free(w->io.loop);
    liar_stop(&w->liar);
    mem_free(w);
    return mem_live_count() == 0 ? 0 : -1;
}

static void say_manifest(struct world *w)
{
    liar_says(&w->liar, "/v2/x/manifests/v1", "200 OK", "", str_of(w->manifest_text));
}

static void say_config(struct world *w)
{
    liar_says(&w->liar, w->config_path, "200 OK", "", str_of(w->config_text));
}

static int find(struct world *w, const struct pull_options *more)
{
    struct pull_options o = more ? *more : (struct pull_options){0};
    o.io = &w->io;
    o.image = o.image ? o.image : w->name;
    liar_start(&w->liar);
    int rc = pull_new(&o, &w->pull, &w->err);
    return rc < 0 ? rc : pull_find(w->pull, &w->image, &w->err);
}

static int write_file(void *ctx, uint64_t offset, struct str bytes, struct err *err)
{
    struct world *w = ctx;
    (void)err;
    assert_true(offset + bytes.n <= sizeof w->file);
    memcpy(w->file + offset, bytes.p, bytes.n);
    w->file_end = offset + bytes.n;
    return 0;
}

static int fetch(struct world *w)
{
    const struct pull_file file = {.write = write_file, .ctx = w};
    return pull_layer(w->pull, &w->image->manifest.layers[0], &file, &w->err);
}

static void says(struct world *w, const char *why)
{
    if (!strstr(w->err.text, why))
        fail_msg("\"%s\" does not say \"%s\"", w->err.text, why);
}

static void whole_layer(struct world *w)
{
    int rc = fetch(w);
    if (rc < 0)
        print_message("# %s\n", w->err.text);
    assert_int_equal(rc, 0);
    assert_int_equal(w->file_end, LAYER_BYTES);
    assert_memory_equal(w->file, layer_body, LAYER_BYTES);
}

static void an_image_is_found_and_its_layer_fetched(void **state)
{
    struct world *w = *state;
    say_manifest(w);
    say_config(w);
    liar_says(&w->liar, w->layer_path, "200 OK", "", str_of(layer_body));
    assert_int_equal(find(w, NULL), 0);
    assert_string_equal(w->image->digest, w->manifest);
    assert_string_equal(w->image->manifest.digest, w->config);
    assert_int_equal(w->image->manifest.layer_count, 1);
    assert_string_equal(w->image->manifest.layers[0].diff_id, w->layer);
    whole_layer(w);
}

static void an_interrupted_layer_is_resumed(void **state)
{
    struct world *w = *state;
    say_manifest(w);
    say_config(w);
    liar_sends(&w->liar, w->layer_path,
               "HTTP/1.1 206 Partial\r\nContent-Range: bytes 20-%d/%d\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s",
               LAYER_BYTES - 1, LAYER_BYTES, LAYER_BYTES - 20, layer_body + 20)->header = "ange: bytes=20-\r\n";
    liar_sends(&w->liar, w->layer_path, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%.20s", LAYER_BYTES, layer_body);
    assert_int_equal(find(w, NULL), 0);
    whole_layer(w);
}

static void a_layer_resumed_at_another_place_is_refused(void **state)
{
    struct world *w = *state;
    say_manifest(w);
    say_config(w);
    liar_sends(&w->liar, w->layer_path, "HTTP/1.1 206 Partial\r\nContent-Range: bytes 10-30/%d\r\nContent-Length: 3\r\n\r\nabc",
               LAYER_BYTES)->header = "ange: ";
    liar_sends(&w->liar, w->layer_path, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%.20s", LAYER_BYTES, layer_body);
    assert_int_equal(find(w, NULL), 0);
    assert_int_equal(fetch(w), -E_SYNTAX);
    says(w, "different offset");
}

static void a_layer_that_stays_truncated_fails(void **state)
{
    struct world *w = *state;
    say_manifest(w);
    say_config(w);
    liar_sends(&w->liar, w->layer_path, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\nthese", LAYER_BYTES);
    assert_int_equal(find(w, NULL), 0);
    assert_true(fetch(w) < 0);
    says(w, w->layer);
}

static void a_layer_of_another_digest_is_a_mismatch(void **state)
{
    struct world *w = *state;
    char other[sizeof layer_body];
    memcpy(other, layer_body, sizeof other);
    other[3] ^= 1;
    say_manifest(w);
    say_config(w);
    liar_says(&w->liar, w->layer_path, "200 OK", "", str_of(other));
    assert_int_equal(find(w, NULL), 0);
    assert_int_equal(fetch(w), -E_CORRUPT);
    says(w, "digest mismatch: expected sha256:");
}

static void a_layer_of_another_size_is_refused(void **state)
{
    struct world *w = *state;
    say_manifest(w);
    say_config(w);
    liar_sends(&w->liar, w->layer_path, "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n%s and more", layer_body);
    assert_int_equal(find(w, NULL), 0);
    assert_int_equal(fetch(w), -E_CORRUPT);
    says(w, "more than the");
}

static void a_manifest_of_another_digest_is_a_mismatch(void **state)
{
    struct world *w = *state;
    char name[256], path[256];
    snprintf(name, sizeof name, "127.0.0.1:%u/x@%s", w->liar.port, w->layer);
    snprintf(path, sizeof path, "/v2/x/manifests/%s", w->layer);
    liar_says(&w->liar, path, "200 OK", "", str_of(w->manifest_text));
    assert_int_equal(find(w, &(struct pull_options){.image = name}), -E_CORRUPT);
    says(w, "digest mismatch");
}

static void a_configuration_of_another_digest_is_a_mismatch(void **state)
{
    struct world *w = *state;
    say_manifest(w);
    liar_says(&w->liar, w->config_path, "200 OK", "", STR("{}"));
    assert_int_equal(find(w, NULL), -E_CORRUPT);
    says(w, "digest mismatch");
}

static void an_unknown_manifest_is_named_so(void **state)
{
    struct world *w = *state;
    liar_says(&w->liar, "/v2/x/manifests/v1", "404 Not Found", "",
              STR("{\"errors\":[{\"code\":\"MANIFEST_UNKNOWN\",\"message\":\"manifest unknown\"}]}"));
    assert_int_equal(find(w, NULL), -E_NOT_FOUND);
    says(w, "manifest unknown");
}

static void an_index_without_this_machine_is_refused(void **state)
{
    struct world *w = *state;
    char text[512];
    snprintf(text, sizeof text,
             "{\"schemaVersion\":2,\"manifests\":[{\"digest\":\"%s\",\"size\":5,\"platform\":{\"os\":\"linux\","
             "\"architecture\":\"s390x\"}}]}", w->manifest);
    liar_says(&w->liar, "/v2/x/manifests/v1", "200 OK", "", str_of(text));
    assert_int_equal(find(w, NULL), -E_NOT_FOUND);
    says(w, "no matching manifest for linux/" ARCH_NAME);
}

static void the_architecture_label_counts_only_if_an_index_names_no_platform(void **state)
{
    static const struct { const char *tag; int rc; } cases[] = {{"listed", 0}, {"v1", 0}, {"unlisted", -E_UNSUPPORTED}};
    struct world *w = *state;
    char text[512], path[256];
    make_image(w, "s390x");
    say_manifest(w);
    say_config(w);
    snprintf(path, sizeof path, "/v2/x/manifests/%s", w->manifest);
    liar_says(&w->liar, path, "200 OK", "", str_of(w->manifest_text));
    for (int listed = 0; listed < 2; listed++) {
        snprintf(text, sizeof text, "{\"schemaVersion\":2,\"manifests\":[{\"digest\":\"%s\",\"size\":5%s}]}", w->manifest,
                 listed ? ",\"platform\":{\"os\":\"linux\",\"architecture\":\"" ARCH_NAME "\"}" : "");
        liar_says(&w->liar, listed ? "/v2/x/manifests/listed" : "/v2/x/manifests/unlisted", "200 OK", "", str_of(text));
    }
    liar_start(&w->liar);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        snprintf(w->name, sizeof w->name, "127.0.0.1:%u/x:%s", w->liar.port, cases[i].tag);
        pull_free(w->pull);
        assert_int_equal(pull_new(&(struct pull_options){.io = &w->io, .image = w->name}, &w->pull, &w->err), 0);
        assert_int_equal(pull_find(w->pull, &w->image, &w->err), cases[i].rc);
    }
}

static void a_redirect_loop_ends(void **state)
{
    struct world *w = *state;
    liar_says(&w->liar, "/v2/x/manifests/v1", "307 Moved", "Location: /v2/x/manifests/v1\r\n", STR(""));
    assert_int_equal(find(w, NULL), -E_LIMIT);
    says(w, "redirects");
}

static void a_registry_that_stops_sending_is_left(void **state)
{
    struct world *w = *state;
    liar_sends(&w->liar, "/v2/x/manifests/v1", "HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nab")->stall = true;
    assert_int_equal(find(w, NULL), -E_TIMEOUT);
    says(w, "stopped sending");
}

static void a_token_is_fetched_with_the_credentials_and_sent(void **state)
{
    struct world *w = *state;
    char challenge[256];
    snprintf(challenge, sizeof challenge,
             "WWW-Authenticate: Bearer realm=\"http://127.0.0.1:%u/token\",service=\"s v\",scope=\"repository:x:pull\"\r\n",
             w->liar.port);
    liar_says(&w->liar, "/token?service=s%20v&scope=repository%3Ax%3Apull", "200 OK", "",
              STR("{\"token\":\"t0k\"}"))->header = "uthorization: Basic bWU6c2VjcmV0\r\n";
    liar_says(&w->liar, "/v2/x/manifests/v1", "200 OK", "", str_of(w->manifest_text))->header =
        "uthorization: Bearer t0k\r\n";
    liar_says(&w->liar, "/v2/x/manifests/v1", "401 Unauthorized", challenge, STR(""))->without = "uthorization:";
    liar_says(&w->liar, w->config_path, "200 OK", "", str_of(w->config_text))->header = "uthorization: Bearer t0k\r\n";
    const struct pull_login marked = {.username = "\uFEFFme", .password = "\uFEFFsecret"};
    assert_int_equal(find(w, &(struct pull_options){.logins = &marked, .login_count = 1}), 0);
}

static void wrong_credentials_are_unauthorized(void **state)
{
    struct world *w = *state;
    liar_says(&w->liar, "/v2/x/manifests/v1", "401 Unauthorized", "WWW-Authenticate: Basic realm=\"r\"\r\n", STR(""));
    assert_int_equal(find(w, &(struct pull_options){.logins = (struct pull_login[]){{"me", "wrong", NULL, 1}}, .login_count = 1}), -E_UNAUTHORIZED);
    says(w, "unauthorized");
}

static void credentials_do_not_follow_a_redirect_to_another_server(void **state)
{
    struct world *w = *state;
    struct liar other;
    char location[256];
    liar_open(&other);
    liar_says(&other, "/elsewhere", "200 OK", "", str_of(layer_body))->without = "uthorization:";
    snprintf(location, sizeof location, "Location: http://127.0.0.1:%u/elsewhere\r\n", other.port);
    liar_says(&w->liar, "/v2/x/manifests/v1", "200 OK", "", str_of(w->manifest_text))->header = "uthorization: Basic ";
    liar_says(&w->liar, "/v2/x/manifests/v1", "401 Unauthorized", "WWW-Authenticate: Basic realm=\"r\"\r\n", STR(""));
    say_config(w);
    liar_says(&w->liar, w->layer_path, "307 Moved", location, STR(""))->header = "uthorization: Basic ";
    liar_start(&other);
    int rc = find(w, &(struct pull_options){.logins = &me, .login_count = 1});
    if (rc == 0)
        whole_layer(w);
    liar_stop(&other);
    assert_int_equal(rc, 0);
}

/* ---- mirrors: `liar` is the registry, `mirror` stands before it ---- */

struct mirrored {
    struct liar mirror;
    char host[64], name[64], layer[320], config[320];
    struct pull_registry entries[2];
};

static void mirror_open(struct world *w, struct mirrored *m)
{
    liar_open(&m->mirror);
    snprintf(m->host, sizeof m->host, "127.0.0.1:%u", m->mirror.port);
    snprintf(m->name, sizeof m->name, "127.0.0.1:%u", w->liar.port);
    snprintf(m->layer, sizeof m->layer, "%s?ns=127.0.0.1%%3A%u", w->layer_path, w->liar.port);
    snprintf(m->config, sizeof m->config, "%s?ns=127.0.0.1%%3A%u", w->config_path, w->liar.port);
    m->entries[0] = (struct pull_registry){.name = m->name, .mirrors = {m->host}, .mirror_count = 1, .plain_http = true};
    m->entries[1] = (struct pull_registry){.name = m->host, .username = "mirror", .password = "own"};
}

/* What the mirror answers is told the registry; head: what its requests must hold, or NULL. */
static void mirror_has_manifest(struct world *w, struct mirrored *m, const char *head)
{
    static char path[100];
    snprintf(path, sizeof path, "/v2/x/manifests/v1?ns=127.0.0.1%%3A%u", w->liar.port);
    liar_says(&m->mirror, path, "200 OK", "", str_of(w->manifest_text))->header = head;
    liar_says(&m->mirror, m->config, "200 OK", "", str_of(w->config_text))->header = head;
}

static int mirror_find(struct world *w, struct mirrored *m)
{
    liar_start(&m->mirror);
    return find(w, &(struct pull_options){.registries = m->entries, .registry_count = 2, .logins = &me, .login_count = 1});
}

static void a_mirror_is_asked_first_and_told_the_registry(void **state)
{
    struct world *w = *state;
    struct mirrored m;
    mirror_open(w, &m);
    mirror_has_manifest(w, &m, NULL);
    liar_says(&m.mirror, m.layer, "200 OK", "", str_of(layer_body));
    int rc = mirror_find(w, &m);
    if (rc == 0)
        whole_layer(w);
    liar_stop(&m.mirror);
    assert_int_equal(rc, 0);
    assert_string_equal(w->image->reference.registry, m.name);
    assert_int_equal(w->image->login, 0);
}

static void hosts_match_their_entries_in_any_case(void **state)
{
    const struct pull_registry entries[] = {{.name = "registry.test", .mirrors = {"Mirror.test"}, .mirror_count = 1},
                                            {.name = "mirror.test", .username = "mirror", .password = "own"}};
    const struct pull_options o = {.registries = entries, .registry_count = 2};
    struct endpoints found = {0};
    (void)state;
    assert_int_equal(endpoints_find(&o, &(struct pull_reference){.registry = "Registry.Test"}, &found, NULL), 0);
    assert_true(found.at[0].mirror);
    assert_string_equal(found.at[0].login.username, "mirror");
    mem_free(found.at);
}

static void the_failures_of_mirror_and_registry_are_both_reported(void **state)
{
    struct world *w = *state;
    struct mirrored m;
    mirror_open(w, &m);
    liar_says(&w->liar, "/v2/x/manifests/v1", "403 Forbidden", "", STR("<html>"));
    int rc = mirror_find(w, &m);
    liar_stop(&m.mirror);
    assert_int_equal(rc, -E_FORBIDDEN);
    says(w, "or by an HTTP proxy");
    says(w, m.host);
}

static void what_a_mirror_lacks_or_spoils_comes_from_the_next(void **state)
{
    static const char *const answers[] = {
        "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n",
        "HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: 73\r\n\r\nthese are the",                /* resumed elsewhere */
        "HTTP/1.1 200 OK\r\nContent-Length: 73\r\n\r\nthose are",                    /* which must not spoil the rest */
        "HTTP/1.1 200 OK\r\nContent-Length: 73\r\n\r\n"
        "THESE are the bytes of a layer; what they unpack to is another's business",
    };
    struct world *w = *state;
    say_manifest(w);
    say_config(w);
    liar_says(&w->liar, w->layer_path, "200 OK", "", str_of(layer_body))->without = "ange: bytes";
    liar_sends(&w->liar, w->layer_path, "HTTP/1.1 206 Partial\r\nContent-Range: bytes 13-72/73\r\nContent-Length: %d\r\n\r\n%s",
               LAYER_BYTES - 13, layer_body + 13)->header = "bytes=13-";
    liar_sends(&w->liar, w->layer_path, "HTTP/1.1 206 Partial\r\nContent-Range: bytes 9-72/73\r\nContent-Length: %d\r\n\r\n%s",
               LAYER_BYTES - 9, layer_body + 9)->header = "bytes=9-";
    for (size_t i = 0; i < sizeof answers / sizeof answers[0]; i++) {
        struct mirrored m;
        mirror_open(w, &m);
        mirror_has_manifest(w, &m, NULL);
        liar_sends(&m.mirror, m.layer, "%s", answers[i]);
        int rc = mirror_find(w, &m);
        if (rc == 0)
            whole_layer(w);
        liar_stop(&m.mirror);
        pull_free(w->pull);
        w->pull = NULL;
        kill(w->liar.pid, SIGKILL);
        waitpid(w->liar.pid, NULL, 0);
        assert_int_equal(rc, 0);
    }
}

static void a_mirror_gets_its_own_login_and_never_the_pod_s(void **state)
{
    struct world *w = *state;
    struct mirrored m;
    mirror_open(w, &m);
    mirror_has_manifest(w, &m, "uthorization: Basic bWlycm9yOm93bg==\r\n");
    for (size_t i = 0; i < 2; i++) /* asks for a login first */
        liar_says(&m.mirror, m.mirror.rules[i].path, "401 Unauthorized", "WWW-Authenticate: Basic realm=\"r\"\r\n", STR(""));
    int rc = mirror_find(w, &m);
    liar_stop(&m.mirror);
    assert_int_equal(rc, 0);
}

/* ---- logins, patience ---- */

static void each_login_is_tried(void **state)
{
    struct world *w = *state;
    static const struct pull_login logins[] = {{"old", "one", NULL, 1}, {"me", "secret", NULL, 2}};
    liar_says(&w->liar, "/v2/x/manifests/v1", "200 OK", "", str_of(w->manifest_text))->header = "uthorization: Basic bWU6c2VjcmV0\r\n";
    liar_says(&w->liar, "/v2/x/manifests/v1", "401 Unauthorized", "WWW-Authenticate: Basic realm=\"r\"\r\n", STR(""));
    say_config(w);
    assert_int_equal(find(w, &(struct pull_options){.logins = logins, .login_count = 2}), 0);
    assert_int_equal(w->image->login, 2);
}

static void a_busy_registry_is_asked_again(void **state)
{
    struct world *w = *state;
    liar_says(&w->liar, "/v2/x/manifests/v1", "429 Too Many Requests", "Retry-After: 0\r\n", STR(""))->times = 1;
    liar_says(&w->liar, "/v2/x/manifests/v1", "503 Unavailable", "", STR(""))->times = 1;
    say_manifest(w);
    say_config(w);
    liar_says(&w->liar, w->layer_path, "408 Timeout", "", STR(""))->times = 1;
    liar_says(&w->liar, w->layer_path, "200 OK", "", str_of(layer_body));
    assert_int_equal(find(w, NULL), 0);
    whole_layer(w);
}

static void who_wants_a_long_pause_is_not_waited_for(void **state)
{
    struct world *w = *state;
    liar_says(&w->liar, "/v2/x/manifests/v1", "429 Too Many Requests", "Retry-After: 3600\r\n", STR(""));
    assert_int_equal(find(w, NULL), -E_TOO_MANY);
    says(w, "retry after 3600 s");
    pull_free(w->pull);
    w->pull = NULL;
    liar_stop(&w->liar);
    liar_open(&w->liar);
    snprintf(w->name, sizeof w->name, "127.0.0.1:%u/x:v1", w->liar.port);
    liar_says(&w->liar, "/v2/x/manifests/v1", "503 Unavailable", "Retry-After: Fri, 31 Dec 2100 23:59:59 GMT\r\n", STR(""));
    assert_int_equal(find(w, NULL), -E_UNAVAILABLE);
    says(w, "retry after ");
}

static void a_cache_may_take_its_time_before_a_layer_begins(void **state)
{
    struct world *w = *state;
    say_manifest(w);
    say_config(w);
    liar_says(&w->liar, w->layer_path, "200 OK", "", str_of(layer_body))->delay_ms = 500;
    assert_int_equal(find(w, NULL), 0);
    w->io.stall_ms = 100;
    w->io.patience_ms = 50 * 1000;
    whole_layer(w);
}

static void sha512_names_contents_too(void **state)
{
    struct world *w = *state;
    char layer[PULL_DIGEST_BYTES], manifest[PULL_DIGEST_BYTES], path[256], by_digest[256], name[256];
    pull_hash_of(str_of(layer_body), "sha512:", layer);
    snprintf(w->manifest_text, sizeof w->manifest_text,
             "{\"schemaVersion\":2,\"config\":{\"digest\":\"%s\",\"size\":%zu},\"layers\":[{\"digest\":\"%s\",\"size\":%d}]}",
             w->config, strlen(w->config_text), layer, LAYER_BYTES);
    pull_hash_of(str_of(w->manifest_text), "sha512:", manifest);
    snprintf(by_digest, sizeof by_digest, "/v2/x/manifests/%s", manifest);
    snprintf(path, sizeof path, "/v2/x/blobs/%s", layer);
    snprintf(name, sizeof name, "127.0.0.1:%u/x@%s", w->liar.port, manifest);
    liar_says(&w->liar, by_digest, "200 OK", "", str_of(w->manifest_text));
    say_config(w);
    liar_says(&w->liar, path, "200 OK", "", str_of(layer_body));
    assert_int_equal(find(w, &(struct pull_options){.image = name}), 0);
    assert_string_equal(w->image->digest, manifest);
    whole_layer(w);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hosts_match_their_entries_in_any_case),
        T(an_image_is_found_and_its_layer_fetched),
        T(an_interrupted_layer_is_resumed),
        T(a_layer_resumed_at_another_place_is_refused),
        T(a_layer_that_stays_truncated_fails),
        T(a_layer_of_another_digest_is_a_mismatch),
        T(a_layer_of_another_size_is_refused),
        T(a_manifest_of_another_digest_is_a_mismatch),
        T(a_configuration_of_another_digest_is_a_mismatch),
        T(an_unknown_manifest_is_named_so),
        T(an_index_without_this_machine_is_refused),
        T(a_redirect_loop_ends),
        T(a_registry_that_stops_sending_is_left),
        T(a_token_is_fetched_with_the_credentials_and_sent),
        T(wrong_credentials_are_unauthorized),
        T(credentials_do_not_follow_a_redirect_to_another_server),
        T(the_architecture_label_counts_only_if_an_index_names_no_platform),
        T(a_mirror_is_asked_first_and_told_the_registry),
        T(the_failures_of_mirror_and_registry_are_both_reported),
        T(what_a_mirror_lacks_or_spoils_comes_from_the_next),
        T(a_mirror_gets_its_own_login_and_never_the_pod_s),
        T(each_login_is_tried),
        T(a_busy_registry_is_asked_again),
        T(who_wants_a_long_pause_is_not_waited_for),
        T(a_cache_may_take_its_time_before_a_layer_begins),
        T(sha512_names_contents_too),
    };
#undef T
    return cmocka_run_group_tests_name("pull", tests, NULL, NULL);
}
