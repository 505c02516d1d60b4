/* See credential_providers.h. */
#include "node/kubelet/images/credential_providers.h"

#include "kube/registry/reference.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/codec/time.h"
#include "node/kubelet/containers/credentials.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins.h"

#define API_VERSION "credentialprovider.kubelet.k8s.io/v1"

enum { MEMORY_BYTES = 1024 * 1024, CACHED_MAX = 256 };

struct cached {
    struct list link;
    struct providers *all;
    const struct json *provider;
    char repository[PULL_REFERENCE_BYTES]; /* that it was asked for */
    struct arena memory;
    struct provider_response response;
    int64_t until_ms;
    struct err failure;
};

struct providers {
    struct node *node;
    struct loop_task *wake;
    struct arena memory;
    const struct json *settings;
    struct list cache;      /* the newest first */
    struct list requesting; /* at most one for each provider */
};

int provider_response_parse(struct arena *a, struct str text,
                            struct provider_response *ret_response, struct err *err)
{
    static const char *const scopes[PROVIDER_SCOPES] = {"Image", "Registry", "Global"};
    enum provider_scope scope = 0;
    struct json *o;
    int64_t ns = 0;
    if (json_parse(a, text, NULL, &o, NULL) < 0 ||
        !str_is(json_path_str(o, "kind"), "CredentialProviderResponse") ||
        !str_is(json_path_str(o, "apiVersion"), API_VERSION))
        return err_set(err, E_SYNTAX,
                       "its response is not a CredentialProviderResponse of " API_VERSION);
    while (scope < PROVIDER_SCOPES && !str_is(json_path_str(o, "cacheKeyType"), scopes[scope]))
        scope++;
    if (scope == PROVIDER_SCOPES)
        return err_set(err, E_SYNTAX, "cacheKeyType must be Image, Registry or Global");
    const struct json *duration = json_get(o, "cacheDuration"), *auth = json_get(o, "auth");
    if (!json_absent(duration) && (duration_parse(json_str(duration), &ns, NULL) < 0 || ns < 0))
        return err_set(err, E_SYNTAX, "cacheDuration must be a duration, like 5m");
    if (!json_absent(auth) && !json_is(auth, JSON_OBJECT))
        return err_set(err, E_SYNTAX, "auth must be an object");
    *ret_response =
        (struct provider_response){scope, json_absent(duration) ? -1 : ns / 1000000, auth};
    return 0;
}

static void cached_free(struct cached *c)
{
    list_remove(&c->link);
    arena_done(&c->memory);
    mem_free(c);
}

static bool serves(const struct json *provider, const char *repository)
{
    for (const struct json *j = json_first(json_get(provider, "match_images")); j; j = j->next)
        if (credentials_match(json_str(j), str_of(repository)))
            return true;
    return false;
}

static const struct cached *find(struct providers *all, const struct json *provider,
                                 const char *repository)
{
    const size_t compared[PROVIDER_SCOPES] = {[PROVIDER_IMAGE] = strlen(repository) + 1,
                                              [PROVIDER_REGISTRY] = strcspn(repository, "/") + 1};
    struct cached *c;
    LIST_EACH (c, &all->cache, link)
        if (c->provider == provider &&
            strncmp(c->repository, repository, compared[c->response.scope]) == 0)
            return c;
    return NULL;
}

static void on_response(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct cached *c = ctx;
    struct providers *all = c->all;
    struct str text;
    int rc = plugins_read_file(&c->memory, r, s, &text, &c->failure);
    if (rc == 0)
        rc = provider_response_parse(&c->memory, text, &c->response, &c->failure);
    if (rc < 0) {
        err_wrap(&c->failure, rc, "credential provider %s", c->provider->key.p);
        log_warn("%s", c->failure.text);
    }
    c->until_ms = loop_now_ms(all->node->loop) +
                  (c->response.cache_ms < 0
                       ? 1000 * json_path_i64(c->provider, "default_cache_duration_seconds", 0)
                       : c->response.cache_ms);
    list_remove(&c->link);
    list_push_front(&all->cache, &c->link);
    loop_defer(all->node->loop, all->wake);
}

/* False: no response of it is to come. */
static bool query(struct providers *all, const struct json *provider, const char *repository)
{
    struct runtime *rt = all->node->runtime;
    struct cached *c;
    char request[2 * PULL_REFERENCE_BYTES]; /* a parsed name needs no escaping */
    LIST_EACH (c, &all->requesting, link)
        if (c->provider == provider)
            return true;
    if (!(c = mem_zalloc(sizeof *c)))
        return false;
    c->all = all;
    c->provider = provider;
    list_push_back(&all->requesting, &c->link);
    arena_init(&c->memory, MEMORY_BYTES);
    STR_MUST_COPY(c->repository, sizeof c->repository, str_of(repository));
    STR_MUST_FIT(
        json_format_fixed(request, sizeof request,
                          "{\"kind\":\"CredentialProviderRequest\",\"apiVersion\":\"" API_VERSION
                          "\",\"image\":\"%s\"}\n",
                          repository));
    rt->ops->plugin_open(rt->self, RUNTIME_PROVIDER_RUN, provider->key.p, str_of(request),
                         on_response, c);
    return true;
}

bool providers_ready(struct providers *all, const char *repository, int64_t since_ms)
{
    struct cached *c, *next;
    unsigned count = 0;
    LIST_EACH_SAFE (c, next, &all->cache, link)
        if (c->until_ms < since_ms || ++count > CACHED_MAX)
            cached_free(c);
    for (const struct json *p = json_first(all->settings); p; p = p->next)
        if (serves(p, repository) && !find(all, p, repository) && query(all, p, repository))
            return false;
    return true;
}

struct json *providers_logins(struct providers *all, struct arena *a, const char *repository,
                              struct err *note)
{
    struct json *logins = json_new(a, JSON_ARRAY);
    for (const struct json *p = json_first(all->settings); p; p = p->next) {
        const struct cached *c = serves(p, repository) ? find(all, p, repository) : NULL;
        if (c && c->failure.code)
            err_set(note, E_UNAVAILABLE, "credential provider %s failed: see the node's log",
                    p->key.p);
        for (const struct json *j = json_first(c ? c->response.auth : NULL); j; j = j->next)
            if (credentials_match(j->key, str_of(repository)))
                json_append(a, logins, json_clone(a, j));
    }
    return logins;
}

int providers_new(struct node *n, const struct json *settings, struct loop_task *wake,
                  struct providers **ret_providers)
{
    struct providers *all = mem_alloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    *all = (struct providers){.node = n, .wake = wake};
    list_init(&all->cache);
    list_init(&all->requesting);
    arena_init(&all->memory, MEMORY_BYTES);
    if (settings && !(all->settings = json_clone(&all->memory, settings))) {
        providers_free(all);
        return -E_NOMEM;
    }
    *ret_providers = all;
    return 0;
}

void providers_free(struct providers *all)
{
    if (!all)
        return;
    while (!list_empty(&all->requesting))
        cached_free(LIST_FIRST(&all->requesting, struct cached, link));
    while (!list_empty(&all->cache))
        cached_free(LIST_FIRST(&all->cache, struct cached, link));
    arena_done(&all->memory);
    mem_free(all);
}
