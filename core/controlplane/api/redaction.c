/* See redaction.h. */
#include "controlplane/api/redaction.h"

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/local.h"
#include "controlplane/api/server.h"
#include "controlplane/api/write.h"
#include "lib/codec/json_index.h"

#define LAST_APPLIED "kubectl.kubernetes.io/last-applied-configuration"
#define OWN_PREFIX   "machine.keelson.dev/"

int redaction_decide(struct api_request *r)
{
    struct auth_ask ask;
    /* The controllers share this process, and their caches share the stored bytes. */
    if (r->kind != &kind_node_configuration || api_local_sent(r) ||
        user_in(&r->user, "system:masters"))
        return 0;
    const int rc = auth_ask_of(r, &ask);
    r->redacts = rc != 0 || auth_secret_access(r, &ask) != SECRET_ACCESS_FULL;
    return rc;
}

struct edit {
    struct arena *arena;
    struct json *object;
    const struct json *old;
    void (*fn)(const struct edit *e, const char *path);
};

static void edit_key(void *ctx, const char *key)
{
    const struct edit *e = ctx;
    const char *path = arena_printf(e->arena, "spec.config.%s", key);
    if (path)
        e->fn(e, path);
}

static void edit_secrets(const struct api *api, struct edit e)
{
    if (api->configuration_rules)
        api->configuration_rules->each_secret(edit_key, &e);
    else
        e.fn(&e, "spec.config");
}

static void hide(const struct edit *e, const char *path)
{
    if (!json_absent(json_path(e->object, path)))
        json_set_path(e->arena, e->object, path, json_new_cstr(e->arena, CONFIG_REDACTED));
}

static void restore(const struct edit *e, const char *path)
{
    const struct json *stored = json_path(e->old, path);
    if (str_is(json_path_str(e->object, path), CONFIG_REDACTED) && !json_absent(stored))
        json_set_path(e->arena, e->object, path, json_clone(e->arena, stored));
}

static bool is_shown(const struct json *annotation)
{
    return !json_is(annotation, JSON_STRING) || str_starts(annotation->key, STR(OWN_PREFIX));
}

static struct str redacted_copy(const struct api *api, struct arena *a, struct str text)
{
    CLEANUP_BUF struct buf out;
    struct json *copy;
    buf_init(&out, LIMIT_REQUEST_ARENA);
    if (json_parse(a, text, NULL, &copy, NULL) < 0 || !json_is(copy, JSON_OBJECT))
        return STR(CONFIG_REDACTED);
    edit_secrets(api, (struct edit){.arena = a, .object = copy, .fn = hide});
    for (struct json *m = json_first(json_path(copy, "metadata.annotations")); m; m = m->next)
        if (!is_shown(m))
            m->string = STR(CONFIG_REDACTED);
    json_write(&out, copy);
    buf_putc(&out, '\n');
    const struct str kept = arena_str(a, buf_str(&out));
    return out.failed || a->failed ? STR(CONFIG_REDACTED) : kept;
}

static struct str redacted_annotation(const struct api *api, struct arena *a,
                                      const struct json *annotation)
{
    return str_is(annotation->key, LAST_APPLIED) ? redacted_copy(api, a, json_str(annotation))
                                                 : STR(CONFIG_REDACTED);
}

void redaction_apply(const struct api_request *r, struct arena *a, struct json *object)
{
    if (!r->redacts)
        return;
    edit_secrets(r->api, (struct edit){.arena = a, .object = object, .fn = hide});
    for (struct json *m = json_first(json_path(object, "metadata.annotations")); m; m = m->next)
        if (!is_shown(m))
            m->string = redacted_annotation(r->api, a, m);
}

void redaction_restore(struct write *w, struct json *object)
{
    if (w->kind != &kind_node_configuration || !w->old)
        return;
    edit_secrets(w->api,
                 (struct edit){.arena = w->a, .object = object, .old = w->old, .fn = restore});
    struct json *sent = json_path(object, "metadata.annotations");
    CLEANUP_JSON_INDEX struct json_index stored =
        json_index_of(json_path(w->old, "metadata.annotations"));
    for (struct json *m = json_is(sent, JSON_OBJECT) ? json_first(sent) : NULL; m; m = m->next) {
        const struct json *old = is_shown(m) ? NULL : json_index_get(&stored, m->key);
        if (old && str_eq(json_str(m), redacted_annotation(w->api, w->a, old)))
            m->string = json_str(old);
    }
}
