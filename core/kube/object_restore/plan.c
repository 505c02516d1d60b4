/* See plan.h. */
#include "kube/object_restore/plan.h"

#include <stdlib.h>

#include "lib/base/limits.h"
#include "lib/codec/names.h"

enum {
    PLAN_ARENA_BYTES = 256 * 1024 * 1024,
    NAME_MAX_BYTES = 4096,
    DEPTH_MAX = 32, /* ends a cycle of owners */
};

static int no_memory(struct err *err)
{
    return err_set(err, E_NOMEM, "out of memory");
}

bool restore_key_parse(struct str key, struct str value, struct restore_key *ret_key)
{
    struct str parts[6];
    size_t count = 0;
    while (count < 6 && str_split(&key, '/', &parts[count]))
        count++;
    if (count < 4 || count > 5 || parts[0].n || !str_starts(value, STR("{\"metadata\":{")))
        return false;
    for (size_t i = 1; i < count; i++)
        if (!parts[i].n || names_path_segment(parts[i]) || str_find_byte(parts[i], 0) >= 0)
            return false;
    const bool core = str_is(parts[1], "core");
    if (core && str_is(parts[2], "events"))
        return false;
    *ret_key = (struct restore_key){.group = core ? STR("") : parts[1],
                                    .plural = parts[2],
                                    .ns = count == 5 ? parts[3] : STR(""),
                                    .name = parts[count - 1]};
    return true;
}

struct selector_word {
    struct str resource, name; /* name.p is NULL if there is none */
};

static struct selector_word split_selector(const char *text)
{
    struct selector_word w = {.name = str_of(text)};
    str_split(&w.name, '/', &w.resource);
    return w;
}

int restore_plan_init(struct restore_plan *p, const struct restore_request *request,
                      struct err *err)
{
    *p = (struct restore_plan){.request = *request};
    arena_init(&p->arena, PLAN_ARENA_BYTES);
    if (names_dns1123_label(str_of(request->ns)))
        return err_set(err, E_INVALID, "'%s' is not the name of a namespace", request->ns);
    p->entries = mem_alloc(RESTORE_CANDIDATES_MAX * sizeof(struct restore_entry *));
    if (!p->entries || restore_types_init(&p->types, &p->arena) < 0)
        return no_memory(err);
    for (const char *const *s = request->selectors; *s; s++) {
        const struct selector_word w = split_selector(*s);
        if (!w.resource.n || (w.name.p && !w.name.n))
            return err_set(err, E_INVALID, "'%s': expected RESOURCE or RESOURCE/NAME", *s);
        if (restore_type_matches(map_get(&p->types.by_name, STR(RESTORE_NAMESPACES)), w.resource))
            return err_set(err, E_INVALID, "'%s': to restore a namespace, give only --namespace",
                           *s);
    }
    return 0;
}

void restore_plan_done(struct restore_plan *p)
{
    map_done(&p->by_name, NULL);
    map_done(&p->by_uid, NULL);
    map_done(&p->by_claim_prefix, NULL);
    restore_types_done(&p->types);
    mem_free(p->entries);
    arena_done(&p->arena);
}

struct restore_entry *restore_plan_find(const struct restore_plan *p, const char *type,
                                        struct str name)
{
    CLEANUP_BUF struct buf key = {0};
    buf_init(&key, NAME_MAX_BYTES);
    buf_printf(&key, "%s/" STR_FMT, type, STR_ARG(name));
    return key.failed ? NULL : map_get(&p->by_name, buf_str(&key));
}

struct restore_entry *restore_plan_find_uid(const struct restore_plan *p, struct str uid)
{
    return map_get(&p->by_uid, uid);
}

/* ---- candidates ---- */

static bool is_in_scope(const struct restore_plan *p, const struct restore_key *k)
{
    if (k->ns.n)
        return str_is(k->ns, p->request.ns);
    for (const char *const *s = p->request.selectors; *s; s++)
        if (str_eq(split_selector(*s).name, k->name))
            return true;
    if (k->group.n)
        return str_is(k->group, "apiextensions.k8s.io");
    return str_is(k->plural, RESTORE_NAMESPACES) && str_is(k->name, p->request.ns);
}

/* A StatefulSet's claims are named TEMPLATE-SET-ORDINAL, and usually have no owner reference. */
static int index_claim_templates(struct restore_plan *p, struct arena *scratch,
                                 struct restore_entry *e, const struct json *set)
{
    int rc = 0;
    for (const struct json *t = json_first(json_path(set, "spec.volumeClaimTemplates"));
         t && rc == 0; t = t->next) {
        const char *prefix =
            arena_printf(scratch, "%s-%s-", json_path_cstr(t, "metadata.name"), e->name);
        rc = prefix ? map_set(&p->by_claim_prefix, str_of(prefix), e, NULL) : -E_NOMEM;
    }
    return rc;
}

static int index_entry(struct restore_plan *p, struct arena *scratch, struct restore_entry *e,
                       const struct json *object)
{
    const struct json *owners = json_path(object, "metadata.ownerReferences");
    const char *name = arena_printf(scratch, "%s/%s", e->type->name, e->name);
    const size_t room = json_count(owners) + 1;
    e->owners = arena_zalloc(&p->arena, room * sizeof(struct restore_entry *));
    e->owner_uids = arena_zalloc(&p->arena, room * sizeof(const char *));
    if (!name || p->arena.failed)
        return -E_NOMEM;
    const char **uid = e->owner_uids;
    for (const struct json *owner = json_first(owners); owner; owner = owner->next)
        *uid++ = arena_str(&p->arena, json_path_str(owner, "uid")).p;
    int rc = p->arena.failed ? -E_NOMEM : map_set(&p->by_name, str_of(name), e, NULL);
    if (rc == 0)
        rc = map_set(&p->by_uid, json_path_str(object, "metadata.uid"), e, NULL);
    if (rc == 0 && cstr_eq(e->type->name, "statefulsets.apps"))
        rc = index_claim_templates(p, scratch, e, object);
    if (rc == 0 && cstr_eq(e->type->name, RESTORE_CRDS))
        rc = restore_types_define(&p->types, object);
    return rc;
}

static struct restore_entry *new_entry(struct restore_plan *p, const struct restore_key *k,
                                       const struct json *object)
{
    struct restore_type *type = restore_types_get(&p->types, k->group, k->plural);
    struct restore_entry *e = type ? arena_alloc(&p->arena, sizeof *e) : NULL;
    if (e)
        *e = (struct restore_entry){.type = type,
                                    .ns = k->ns.n ? p->request.ns : "",
                                    .name = arena_str(&p->arena, k->name).p,
                                    .rule = restore_object_rule(type, object),
                                    .position = p->count};
    return p->arena.failed ? NULL : e;
}

int restore_plan_add(struct restore_plan *p, struct str key, struct str value,
                     struct restore_entry **ret_entry, struct err *err)
{
    CLEANUP_ARENA struct arena scratch = {0};
    struct restore_key k;
    struct json *object;
    *ret_entry = NULL;
    if (!restore_key_parse(key, value, &k))
        return 0;
    const bool in_scope = is_in_scope(p, &k);
    if (!in_scope && (k.group.n || k.ns.n || !str_is(k.plural, RESTORE_VOLUMES)))
        return 0;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const int rc = json_parse(&scratch, value, &json_options_trusted, &object, err);
    if (rc < 0)
        return err_wrap(err, rc, "the backup's " STR_FMT, STR_ARG(key));
    if (!str_eq(json_path_str(object, "metadata.name"), k.name))
        return err_set(err, E_CORRUPT, "the backup's " STR_FMT " has another name", STR_ARG(key));
    if (!in_scope && !str_is(json_path_str(object, "spec.claimRef.namespace"), p->request.ns))
        return 0;
    if (p->count == RESTORE_CANDIDATES_MAX)
        return err_set(err, E_LIMIT,
                       "namespace %s has more than %d objects in the backup, with its volumes and "
                       "all CRDs: use keelson restore",
                       p->request.ns, RESTORE_CANDIDATES_MAX);
    struct restore_entry *e = new_entry(p, &k, object);
    if (!e || index_entry(p, &scratch, e, object) < 0)
        return no_memory(err);
    *ret_entry = p->entries[p->count++] = e;
    return 0;
}

/* ---- selection ---- */

static void link_owners(const struct restore_plan *p, struct restore_entry *e)
{
    for (const char **uid = e->owner_uids; *uid; uid++) {
        struct restore_entry *owner = restore_plan_find_uid(p, str_of(*uid));
        if (owner)
            e->owners[e->owner_count++] = owner;
        e->has_other_owner |= !owner;
    }
    if (e->rule.rank != RESTORE_RANK_CLAIM)
        return;
    struct str prefix = str_of(e->name);
    while (prefix.n && prefix.p[prefix.n - 1] >= '0' && prefix.p[prefix.n - 1] <= '9')
        prefix.n--;
    struct restore_entry *set = map_get(&p->by_claim_prefix, prefix);
    if (set)
        e->owners[e->owner_count++] = set;
}

static int select_word(struct restore_plan *p, const char *text, struct err *err)
{
    const struct selector_word w = split_selector(text);
    const struct restore_type *found = NULL;
    for (uint32_t i = 0; i < p->count; i++) {
        struct restore_entry *e = p->entries[i];
        if ((w.name.p ? !str_is(w.name, e->name) : !e->ns[0]) ||
            !restore_type_matches(e->type, w.resource))
            continue;
        if (found && found != e->type)
            return err_set(err, E_INVALID, "'%s' is ambiguous: write %s%s or %s%s", text,
                           found->name, found->group[0] ? "" : ".", e->type->name,
                           e->type->group[0] ? "" : ".");
        found = e->type;
        e->selected = e->requested = true;
        e->named |= w.name.p != NULL;
        if (e->named && e->rule.unless_named)
            e->rule.skip = NULL;
    }
    return found ? 0
                 : err_set(err, E_NOT_FOUND,
                           "the backup has no %s in namespace %s: see keelson objects list", text,
                           p->request.ns);
}

static int select_namespace(struct restore_plan *p, struct err *err)
{
    const char *name = p->request.ns;
    const struct restore_entry *ns = restore_plan_find(p, RESTORE_NAMESPACES, str_of(name));
    if (!ns)
        return err_set(err, E_NOT_FOUND, "the backup has no namespace %s: see keelson objects list",
                       name);
    if (ns->rule.skip)
        return err_set(err, E_NOT_FOUND,
                       "namespace %s was being deleted during the backup: use an earlier one, or "
                       "name the objects",
                       name);
    for (uint32_t i = 0; i < p->count; i++) {
        struct restore_entry *e = p->entries[i];
        e->selected = e->requested = e->ns[0] || e == ns;
    }
    return 0;
}

/* A deletion takes the dependents along, so a restore brings them back. True if e has changed. */
static bool follow_owners(struct restore_entry *e)
{
    const struct restore_entry before = *e;
    bool all_skipped = e->owner_uids[0] && !e->has_other_owner;
    for (uint32_t i = 0; i < e->owner_count; i++) {
        const struct restore_entry *owner = e->owners[i];
        e->selected |= owner->selected && e->ns[0];
        e->depth = e->depth > owner->depth ? e->depth : owner->depth + 1;
        all_skipped &= owner->rule.skip != NULL;
    }
    if (all_skipped && !e->rule.skip && !e->named) {
        e->rule.skip = "its owner is not restored";
        e->rule.unless_named = true;
    }
    return e->selected != before.selected || e->depth != before.depth ||
           e->rule.skip != before.rule.skip;
}

static void select_prerequisites(const struct restore_plan *p, const struct restore_entry *e)
{
    struct restore_entry *ns = restore_plan_find(p, RESTORE_NAMESPACES, str_of(e->ns));
    struct restore_entry *crd = restore_plan_find(p, RESTORE_CRDS, str_of(e->type->name));
    if (ns)
        ns->selected = true;
    if (crd)
        crd->selected = true;
}

/* ---- order ---- */

static uint32_t rank_of(const struct restore_entry *e)
{
    return e->rule.rank >= RESTORE_RANK_WORKLOAD && e->depth ? RESTORE_RANK_OWNED + e->depth
                                                             : e->rule.rank;
}

static int compare_entries(const void *pa, const void *pb)
{
    const struct restore_entry *a = *(struct restore_entry *const *)pa;
    const struct restore_entry *b = *(struct restore_entry *const *)pb;
    if (!a->rule.skip != !b->rule.skip)
        return a->rule.skip ? 1 : -1;
    if (!a->rule.skip && rank_of(a) != rank_of(b))
        return rank_of(a) < rank_of(b) ? -1 : 1;
    if (!a->rule.skip && a->depth != b->depth)
        return a->depth < b->depth ? -1 : 1;
    return (a->position > b->position) - (a->position < b->position);
}

int restore_plan_finish(struct restore_plan *p, struct err *err)
{
    int rc = p->request.selectors[0] ? 0 : select_namespace(p, err);
    for (const char *const *s = p->request.selectors; *s && rc == 0; s++)
        rc = select_word(p, *s, err);
    if (rc < 0)
        return rc;
    for (uint32_t i = 0; i < p->count; i++)
        link_owners(p, p->entries[i]);
    bool changed = true;
    for (unsigned round = 0; round < DEPTH_MAX && changed; round++) {
        changed = false;
        for (uint32_t i = 0; i < p->count; i++)
            changed |= follow_owners(p->entries[i]);
    }
    for (uint32_t i = 0; i < p->count; i++)
        if (p->entries[i]->selected && !p->entries[i]->rule.skip)
            select_prerequisites(p, p->entries[i]);
    uint32_t count = 0;
    for (uint32_t i = 0; i < p->count; i++)
        if (p->entries[i]->selected)
            p->entries[count++] = p->entries[i];
    p->count = count;
    qsort(p->entries, count, sizeof(struct restore_entry *), compare_entries);
    return 0;
}

/* ---- failures ---- */

static void block_owners(const struct restore_entry *e, const struct restore_entry *cause,
                         unsigned depth)
{
    for (uint32_t i = 0; i < e->owner_count && depth < DEPTH_MAX; i++)
        if (!e->owners[i]->blocked_by) {
            e->owners[i]->blocked_by = cause;
            block_owners(e->owners[i], cause, depth + 1);
        }
}

void restore_entry_fail(struct restore_entry *e)
{
    e->state = RESTORE_FAILED;
    if (e->rule.rank == RESTORE_RANK_CLAIM || cstr_eq(e->type->name, "secrets"))
        block_owners(e, e, 0);
}

const struct restore_entry *restore_entry_obstacle(const struct restore_entry *e)
{
    if (e->blocked_by)
        return e->blocked_by;
    for (uint32_t i = 0; i < e->owner_count && e->rule.rank >= RESTORE_RANK_WORKLOAD; i++)
        if (e->owners[i]->state == RESTORE_FAILED)
            return e->owners[i];
    return NULL;
}
