/* See webhooks.h. The defaults are upstream's. */
#include "controlplane/api/auth/webhook/webhooks.h"

#include "controlplane/api/auth/webhook/access_review.h"
#include "controlplane/api/server.h"
#include "lib/codec/time.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum {
    TOKEN_TIMEOUT_MS = 30 * 1000,
    TOKEN_TTL_MS = 2 * 60 * 1000,
    AUTHORIZED_TTL_MS = 5 * 60 * 1000,
    UNAUTHORIZED_TTL_MS = 30 * 1000,
};

static int64_t duration_ms(const struct json *config, const char *key, int64_t otherwise_ms)
{
    struct err ignored = {0};
    int64_t ns;
    return duration_parse(json_path_str(config, key), &ns, &ignored) < 0
               ? otherwise_ms
               : ns / 1000000 + (ns % 1000000 > 0);
}

static int64_t ttl_ms(const struct json *config, const char *enabled, const char *key,
                      int64_t default_ms)
{
    const int64_t ms = duration_ms(config, key, 0);
    return !json_path_bool(config, enabled, true) ? 0 : ms ? ms : default_ms;
}

static int webhook_new(struct arena *a, const struct json *settings, struct str kubeconfig,
                       struct auth_webhook **ret, struct err *err)
{
    struct auth_webhook *h = arena_zalloc(a, sizeof *h);
    const int rc =
        h ? webhook_kubeconfig_read(a, json_get_str(json_get(settings, "kubeconfigs"), kubeconfig),
                                    &h->kubeconfig, err)
          : -E_NOMEM;
    if (rc < 0)
        return rc;
    review_cache_init(&h->cache);
    *ret = h;
    return 0;
}

static int read_token_webhook(struct auth_webhooks *all, const struct json *settings,
                              struct err *err)
{
    const struct json *config = json_get(settings, "token");
    if (json_absent(config))
        return 0;
    const int rc =
        webhook_new(&all->arena, settings, json_path_str(config, "kubeconfig"), &all->token, err);
    if (rc != 0)
        return rc;
    struct auth_webhook *h = all->token;
    h->name = "the token webhook";
    h->kind = "TokenReview";
    h->api_version = str_is(json_path_str(config, "version"), "v1")
                         ? "authentication.k8s.io/v1"
                         : "authentication.k8s.io/v1beta1";
    h->verdict = "authenticated";
    h->timeout_ms = TOKEN_TIMEOUT_MS;
    h->accepted_ttl_ms = h->refused_ttl_ms = duration_ms(config, "cache_ttl", TOKEN_TTL_MS);
    return 0;
}

static int read_authorizer(struct arena *a, const struct json *settings, const struct json *entry,
                           struct authorizer *z, struct err *err)
{
    const struct str type = json_path_str(entry, "type");
    const struct json *config = json_get(entry, "webhook"),
                      *conditions = json_get(config, "matchConditions");
    z->type = str_is(type, "Node")   ? AUTHORIZER_NODE
              : str_is(type, "RBAC") ? AUTHORIZER_RBAC
                                     : AUTHORIZER_WEBHOOK;
    if (z->type != AUTHORIZER_WEBHOOK)
        return 0;
    struct cel_program **program = z->conditions =
        arena_zalloc(a, (json_count(conditions) + 1) * sizeof(struct cel_program *));
    int rc = program
                 ? webhook_new(a, settings, json_path_str(config, "connectionInfo.kubeConfigFile"),
                               &z->webhook, err)
                 : -E_NOMEM;
    for (const struct json *c = json_first(conditions); c && rc == 0; c = c->next)
        rc = access_review_compile(a, json_path_str(c, "expression"), program++, err);
    if (rc != 0)
        return rc;
    struct auth_webhook *h = z->webhook;
    h->name = arena_printf(a, "the authorization webhook %s", json_path_cstr(entry, "name"));
    h->kind = "SubjectAccessReview";
    h->api_version = arena_printf(a, "authorization.k8s.io/%s",
                                  json_path_cstr(config, "subjectAccessReviewVersion"));
    h->verdict = "allowed";
    h->timeout_ms = duration_ms(config, "timeout", 0);
    h->accepted_ttl_ms =
        ttl_ms(config, "cacheAuthorizedRequests", "authorizedTTL", AUTHORIZED_TTL_MS);
    h->refused_ttl_ms =
        ttl_ms(config, "cacheUnauthorizedRequests", "unauthorizedTTL", UNAUTHORIZED_TTL_MS);
    z->denies_on_failure = str_is(json_path_str(config, "failurePolicy"), "Deny");
    return 0;
}

static int read_settings(struct auth_webhooks *all, int fd, struct err *err)
{
    struct arena *a = &all->arena;
    struct authorizer **end = &all->authorizers;
    char text[AUTH_WEBHOOKS_SETTINGS_BYTES + 1];
    struct json *settings = NULL;
    size_t n = 0;
    arena_init(a, LIMIT_REQUEST_ARENA);
    int rc = file_read_fd(fd, text, sizeof text, &n, err);
    rc = rc ? rc : json_parse(a, str_make(text, n), NULL, &settings, err);
    rc = rc ? rc : read_token_webhook(all, settings, err);
    for (const struct json *entry = json_first(json_path(settings, "authorization.authorizers"));
         entry && rc == 0; entry = entry->next) {
        if (!(*end = arena_zalloc(a, sizeof **end)))
            break;
        rc = read_authorizer(a, settings, entry, *end, err);
        end = &(*end)->next;
    }
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : rc;
}

int auth_webhooks_open(struct api *api, int fd, struct err *err)
{
    if (fd < 0)
        return 0;
    struct auth_webhooks *all = mem_zalloc(sizeof *all);
    const int rc = all ? read_settings(all, fd, err) : err_set(err, E_NOMEM, "out of memory");
    fd_close(fd);
    if (rc < 0) {
        auth_webhooks_free(all);
        return err_wrap(err, rc, "api.auth_webhooks");
    }
    api->auth_webhooks = all;
    return 0;
}

void auth_webhooks_expire(struct auth_webhooks *all, int64_t now_ms)
{
    if (!all)
        return;
    if (all->token)
        review_cache_expire(&all->token->cache, now_ms);
    for (struct authorizer *z = all->authorizers; z; z = z->next)
        if (z->webhook)
            review_cache_expire(&z->webhook->cache, now_ms);
}

static void webhook_done(struct auth_webhook *h)
{
    if (!h)
        return;
    url_tls_free(h->tls);
    review_cache_done(&h->cache);
}

void auth_webhooks_free(struct auth_webhooks *all)
{
    if (!all)
        return;
    webhook_done(all->token);
    for (struct authorizer *z = all->authorizers; z; z = z->next)
        webhook_done(z->webhook);
    arena_done(&all->arena);
    mem_free(all);
}
