/* What an update does to the entries: its manager gets what it changed, the others lose it. */
#include "lib/codec/json_lazy.h"
#include "kube/schema/apply/apply_int.h"
#include "kube/schema/apply/managed_int.h"

/* Names, and what the server itself keeps in metadata, belong to nobody. */
int managed_strip(struct arena *a, const struct fieldset *s, struct fieldset *ret)
{
    static const struct fieldset of_metadata[] = {
        FIELDSET_MEMBER("clusterName"), FIELDSET_MEMBER("creationTimestamp"), FIELDSET_MEMBER("generation"),
        FIELDSET_MEMBER("managedFields"), FIELDSET_MEMBER("name"), FIELDSET_MEMBER("namespace"),
        FIELDSET_MEMBER("resourceVersion"), FIELDSET_MEMBER("selfLink"), FIELDSET_MEMBER("uid")};
    static const struct fieldset of_object[] = {
        FIELDSET_MEMBER("apiVersion"), FIELDSET_MEMBER("kind"),
        {FIELDSET_FIELD("metadata"), FIELDSET_CHILDREN(of_metadata), .member = true}};
    return fieldset_difference(a, s, &(struct fieldset){FIELDSET_CHILDREN(of_object)}, ret);
}

static int without_ignored(const struct managed_context *c, struct fieldset *s)
{
    return fieldset_empty(&c->ignored) ? 0 : fieldset_without(c->arena, s, &c->ignored, s);
}

/* 1 if only fields have changed that no conversion touches, 0, or an error. */
static int is_same_in_all_versions(struct arena *a, const struct managed_change *change)
{
    static const struct fieldset of_metadata[] = {FIELDSET_MEMBER("finalizers"), FIELDSET_MEMBER("ownerReferences")};
    static const struct fieldset of_object[] = {{FIELDSET_FIELD("metadata"), FIELDSET_CHILDREN(of_metadata)}};
    struct fieldset s;
    int rc = fieldset_union(a, &change->set, &change->d.removed, &s);
    rc = rc ? rc : managed_strip(a, &s, &s);
    rc = rc ? rc : fieldset_without(a, &s, &(struct fieldset){FIELDSET_CHILDREN(of_object)}, &s);
    return rc ? rc : fieldset_empty(&s);
}

/* Replaces the type and both objects by those of the version, if that can change their difference. */
static int convert_both(struct managed_changes *x, struct str version, struct apply_node *type,
                        const struct json **old, const struct json **now)
{
    const struct managed_context *c = x->c;
    const struct managed_change *own;
    struct apply_node other;
    struct json *before = NULL, *after = NULL;
    int rc = c->convert ? c->convert(c->ctx, c->version, version, NULL, &other, NULL) : -E_NOT_FOUND;
    rc = rc ? rc : managed_changes_at(x, c->version, &own);
    rc = rc ? rc : is_same_in_all_versions(c->arena, own);
    if (rc)
        return rc < 0 ? rc : 0;
    rc = c->convert(c->ctx, c->version, version, *old, type, &before);
    if (rc && rc != -E_AGAIN)
        return rc;
    const int second = c->convert(c->ctx, c->version, version, *now, type, &after); /* in the same wait */
    *old = before;
    *now = after;
    return rc ? rc : second;
}

static int compute(struct managed_changes *x, struct str version, struct managed_change *change)
{
    const struct managed_context *c = x->c;
    struct apply_node type = c->type;
    const struct json *old = x->old, *now = x->now;
    int rc = str_eq(version, c->version) ? 0 : convert_both(x, version, &type, &old, &now);
    rc = rc ? rc : (x->skips_new_nulls ? apply_compare_applied : apply_compare)(c->arena, type, old, now, &change->d);
    rc = rc ? rc : without_ignored(c, &change->d.removed);
    rc = rc ? rc : without_ignored(c, &change->d.modified);
    rc = rc ? rc : without_ignored(c, &change->d.added);
    return rc ? rc : fieldset_union(c->arena, &change->d.modified, &change->d.added, &change->set);
}

static int empty_object(const struct managed_context *c, const struct json **ret)
{
    struct json *empty = json_new(c->arena, JSON_OBJECT);
    if (!empty || (c->built_in && schema_check(c->arena, c->built_in, empty, SCHEMA_IGNORE, NULL, NULL) < 0))
        return -E_NOMEM;
    *ret = c->built_in ? empty : NULL;
    return 0;
}

int managed_changes_at(struct managed_changes *x, struct str version,
                       const struct managed_change **ret)
{
    for (const struct managed_change *m = x->first; m; m = m->next)
        if (str_eq(m->version, version)) {
            *ret = m;
            return 0;
        }
    struct managed_change *m = arena_zalloc(x->c->arena, sizeof *m);
    if (!m)
        return -E_NOMEM;
    m->version = version;
    int rc = x->old ? 0 : empty_object(x->c, &x->old);
    rc = rc ? rc : compute(x, version, m);
    if (rc)
        return rc;
    m->next = x->first;
    x->first = m;
    *ret = m;
    return rc;
}

/* An entry loses what was changed or removed. */
static int lose(struct managed *m, struct managed_changes *x, struct managed_entry *e)
{
    const struct managed_change *change;
    struct fieldset left = e->places;
    int rc = managed_changes_at(x, e->version, &change);
    if (rc == -E_UNAVAILABLE)
        rc = managed_changes_at(x, x->c->version, &change);
    if (rc == -E_NOT_FOUND) {
        e->places = (struct fieldset){.member = false};
        return 0;
    }
    rc = rc ? rc : fieldset_difference(m->arena, &left, &change->set, &left);
    rc = rc ? rc : fieldset_difference(m->arena, &left, &change->d.removed, &left);
    if (rc == 0)
        managed_set_places(e, &left);
    return rc;
}

static int gain(const struct managed_context *c, struct managed *m, struct managed_changes *x,
                struct str manager)
{
    const struct managed_change *change;
    struct fieldset own;
    int rc = managed_changes_at(x, c->version, &change);
    rc = rc ? rc : managed_strip(m->arena, &change->set, &own);
    if (rc || fieldset_empty(&own))
        return rc;
    struct managed_entry *e = managed_find(m, manager, false, c->version, c->subresource);
    e = e ? e : managed_add(m, manager, false, c->version, c->subresource);
    if (!e)
        return -E_NOMEM;
    rc = fieldset_union(m->arena, &e->places, &own, &e->places);
    e->time = str_of(c->now);
    e->kept = NULL;
    return rc;
}

int managed_track(const struct managed_context *c, struct managed *m, struct managed_changes *x,
                  struct str manager)
{
    int rc = 0;
    for (uint32_t i = 0; i < m->count && rc == 0; i++)
        rc = lose(m, x, &m->entries[i]);
    rc = rc ? rc : gain(c, m, x, manager.n ? manager : STR("unknown"));
    return rc ? rc : managed_cap(m);
}

static bool is_reset(const struct json *sent)
{
    const struct json *only = json_first(sent);
    return json_is(sent, JSON_ARRAY) &&
           (json_count(sent) == 0 ||
            (json_count(sent) == 1 && json_is(only, JSON_OBJECT) && json_count(only) == 0));
}

/* The entries to start from; *ret_live: they are the live object's, unchanged. */
static int start(const struct managed_context *c, const struct json *live_list,
                 const struct json *sent, struct managed *ret, bool *ret_live)
{
    struct managed m = {.arena = c->arena};
    int rc = -E_SYNTAX;
    *ret_live = false;
    if (!c->subresource.n && json_is(sent, JSON_ARRAY)) {
        if (is_reset(sent)) {
            *ret = m;
            return 0;
        }
        rc = managed_read(c->arena, sent, &m, NULL);
    }
    if (rc == -E_SYNTAX || (rc == 0 && !m.count)) {
        *ret_live = true;
        m = (struct managed){.arena = c->arena};
        rc = managed_read(c->arena, live_list, &m, NULL);
        if (rc == -E_SYNTAX) {
            m = (struct managed){.arena = c->arena};
            rc = 0;
        }
    }
    if (rc == 0)
        *ret = m;
    return rc;
}

/* ---- the same by way of the memo ---- */

/* A result is one of these, or the text of the entry's new fieldsV1. */
#define UNCHANGED "="
#define EMPTIED   "0"

enum { NOT_APPLICABLE = 1, USUAL_KEY_BYTES = 4096 };

static void begin_key(struct buf *key, const struct managed_context *c, char operation)
{
    buf_init(key, MANAGED_MEMO_ITEM_BYTES);
    if (buf_reserve(key, USUAL_KEY_BYTES))
        buf_putc(key, operation);
    buf_append(key, &c->type.at, sizeof c->type.at);
}

static void remember(const struct managed_context *c, struct buf *key, struct managed_entry *e)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, MANAGED_MEMO_ITEM_BYTES);
    if (fieldset_empty(&e->places))
        buf_puts(&text, EMPTIED);
    else if (e->kept)
        buf_puts(&text, UNCHANGED);
    else
        json_write(&text, e->fields = fieldset_write(c->arena, &e->places));
    if (!key->failed && !text.failed && !c->arena->failed)
        managed_memo_put(c->memo, buf_str(key), buf_str(&text));
}

/* NOT_APPLICABLE: it is not known. */
static int recall(const struct managed_context *c, const struct buf *key, struct managed_entry *e)
{
    const struct str result = key->failed ? str_make(NULL, 0) : managed_memo_get(c->memo, buf_str(key));
    if (!result.p)
        return NOT_APPLICABLE;
    if (str_is(result, EMPTIED))
        return 0;
    if (str_is(result, UNCHANGED)) {
        e->fields = json_get(e->kept, "fieldsV1");
        return 0;
    }
    e->kept = NULL;
    return json_parse_lazily(c->arena, result, &e->fields);
}

static struct str manager_of(const struct managed_context *c)
{
    return c->manager.n ? c->manager : STR("unknown");
}

/* The only entry of a new object. */
static int create_by_memo(const struct managed_context *c, struct managed_changes *x, struct managed *m)
{
    const struct managed_change *change;
    struct buf key CLEANUP_BUF;
    begin_key(&key, c, 'c');
    managed_memo_key_set(&key, &c->ignored);
    managed_memo_key_shape(&key, x->now);
    struct managed_entry *e = managed_add(m, manager_of(c), false, c->version, c->subresource);
    if (!e)
        return -E_NOMEM;
    e->time = str_of(c->now);
    int rc = recall(c, &key, e);
    if (rc != NOT_APPLICABLE)
        return rc;
    rc = managed_changes_at(x, c->version, &change);
    rc = rc ? rc : managed_strip(c->arena, &change->set, &e->places);
    if (rc == 0)
        remember(c, &key, e);
    return rc;
}

/* gained: what its manager has changed, or NULL. */
static int update_entry(const struct managed_context *c, struct managed_changes *x,
                        const struct managed_change *change, const struct fieldset *gained,
                        struct managed_entry *e)
{
    const struct json *fields = json_get(e->kept, "fieldsV1");
    struct managed one = {.arena = c->arena, .entries = e, .count = 1};
    struct buf key CLEANUP_BUF;
    begin_key(&key, c, gained ? 'g' : 'l');
    managed_memo_key_set(&key, &change->set);
    managed_memo_key_set(&key, &change->d.removed);
    json_write(&key, fields);
    if (gained) {
        e->time = str_of(c->now);
        e->kept = NULL;
    }
    int rc = recall(c, &key, e);
    if (rc != NOT_APPLICABLE)
        return rc;
    rc = fieldset_read(c->arena, fields, &e->places, NULL);
    if (rc == -E_SYNTAX)
        return NOT_APPLICABLE;
    rc = rc ? rc : managed_reconcile(&one, c);
    rc = rc ? rc : lose(&one, x, e);
    if (rc == 0 && gained)
        rc = fieldset_union(c->arena, &e->places, gained, &e->places);
    if (rc == 0)
        remember(c, &key, e);
    return rc;
}

/* For a few valid and distinct entries of the object's own version; otherwise NOT_APPLICABLE. */
static int update_by_memo(const struct managed_context *c, struct managed_changes *x,
                          const struct managed_change *change, const struct json *list, struct managed *m)
{
    struct fieldset gained;
    if (!json_count(list) || json_count(list) >= MANAGED_UPDATERS_MAX)
        return NOT_APPLICABLE;
    int rc = managed_read_names(c->arena, list, m);
    if (rc == -E_SYNTAX || (rc == 0 && m->count != json_count(list)))
        return NOT_APPLICABLE;
    for (uint32_t i = 0; rc == 0 && i < m->count; i++)
        if (!str_eq(m->entries[i].version, c->version))
            return NOT_APPLICABLE;
    rc = rc ? rc : managed_strip(c->arena, &change->set, &gained);
    struct managed_entry *own = NULL;
    if (rc == 0 && !fieldset_empty(&gained)) {
        own = managed_find(m, manager_of(c), false, c->version, c->subresource);
        own = own ? own : managed_add(m, manager_of(c), false, c->version, c->subresource);
        rc = own ? 0 : -E_NOMEM;
    }
    for (uint32_t i = 0; rc == 0 && i < m->count; i++)
        rc = update_entry(c, x, change, &m->entries[i] == own ? &gained : NULL, &m->entries[i]);
    return rc;
}

/* ---- the update ---- */

/* Entries that are kept still belong to another list. */
static int write_copies(struct managed *m, struct json *object)
{
    for (uint32_t i = 0; i < m->count; i++)
        if (m->entries[i].kept && !(m->entries[i].kept = json_clone(m->arena, m->entries[i].kept)))
            return -E_NOMEM;
    return managed_write(m, object);
}

static int update(const struct managed_context *c, const struct json *live, struct json *live_list,
                  struct json *object, const struct json *sent)
{
    struct managed m = {.arena = c->arena};
    struct managed_changes changes = {.c = c, .old = live, .now = object};
    const struct managed_change *change;
    bool from_live;
    if (c->memo && !live && !sent) {
        int created = create_by_memo(c, &changes, &m);
        return created ? created : managed_write(&m, object);
    }
    /* What is not tracked (no entries) stays so until something is applied. */
    bool untracked = live && !json_count(live_list) && !json_count(sent);
    int rc = untracked ? 0 : managed_changes_at(&changes, c->version, &change);
    if (untracked || rc)
        return rc;
    /* Mostly nothing is sent, or what was read before. */
    bool same_list =
        live_list && (!json_count(sent) || c->subresource.n || json_equal(sent, live_list));
    if (same_list && !c->replicas && apply_same(&change->d) && !is_reset(sent)) {
        managed_attach(object, json_clone(c->arena, live_list));
        return c->arena->failed ? -E_NOMEM : 0;
    }
    if (c->memo && !c->replicas) {
        bool takes_sent = !c->subresource.n && json_is(sent, JSON_ARRAY);
        rc = update_by_memo(c, &changes, change, takes_sent ? sent : live_list, &m);
        if (rc != NOT_APPLICABLE)
            return rc ? rc : write_copies(&m, object);
    }
    rc = start(c, live_list, sent, &m, &from_live);
    if (rc || (live && !m.count))
        return rc;
    rc = managed_reconcile(&m, c);
    if (rc == 0 && !c->replicas)
        rc = managed_track(c, &m, &changes, c->manager);
    else if (rc == 0 && managed_owns_replicas(c, &m))
        rc = managed_track_scale(c, &m, live, object, manager_of(c));
    return rc ? rc : write_copies(&m, object);
}

int managed_update(const struct managed_context *c, struct json *live, struct json *object,
                   const struct json *sent)
{
    managed_detach(object);
    struct json *live_list = live ? managed_detach(live) : NULL;
    int rc = update(c, live, live_list, object, sent);
    if (rc && rc != -E_NOMEM && rc != -E_AGAIN) {
        /* An object that does not fit its own type keeps the entries it has. */
        managed_attach(object, json_clone(c->arena, live_list));
        rc = c->arena->failed ? -E_NOMEM : 0;
    }
    if (live)
        managed_attach(live, live_list);
    return rc;
}
