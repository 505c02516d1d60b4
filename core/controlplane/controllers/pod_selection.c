/*
 * See pod_selection.h.
 *
 * Invariant: each pod that a selector matches is a member; a member that it does not match, or that
 * changed since it was read, is in the list `changed`.
 */
#include "controlplane/controllers/pod_selection.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/loop/background.h"

enum { MIN_READS = 8, READS = 1000, GATHERED_A_MS = 4, GATHER_FROM = 100, GATHER_MAX_MS = 1000 };

/* ---- members ---- */

struct chain {
    struct selection_member *first;
};

static struct str pod_key(char to[LABELS_VALUE], const char *ns, const char *pod)
{
    return str_of(labels_value(to, ns, str_of(pod), STR("")));
}

struct selection_member *selecting_find(const struct selecting *u, const char *ns, const char *pod)
{
    char key[LABELS_VALUE];
    const struct chain *c = map_get(&u->members, pod_key(key, ns, pod));
    return c ? c->first : NULL;
}

static struct chain *chain_of(struct selecting *u, const struct object *pod)
{
    char text[LABELS_VALUE];
    struct str key = pod_key(text, pod->namespace, pod->name);
    struct chain *c = map_get(&u->members, key);
    if (c)
        return c;
    c = mem_zalloc(sizeof *c);
    if (c && map_set(&u->members, key, c, NULL) == 0)
        return c;
    mem_free(c);
    return NULL;
}

static void member_free(struct selection_member *m)
{
    char text[LABELS_VALUE];
    struct map *members = &m->of->unit->members;
    struct str key = pod_key(text, m->of->namespace, m->name);
    struct chain *c = map_get(members, key);
    ASSERT(c && m->of->count > 0);
    struct selection_member **at = &c->first;
    while (*at != m)
        at = &(*at)->sibling;
    *at = m->sibling;
    if (!c->first)
        mem_free(map_remove(members, key));
    m->of->count--;
    list_remove(&m->link);
    list_remove(&m->changed);
    mem_free(m->kept);
    mem_free(m);
}

static bool member_add(void *selection, struct object *pod)
{
    struct selection *s = selection;
    struct selection_member *first = selecting_find(s->unit, pod->namespace, pod->name), *m;
    size_t n = strlen(pod->name) + 1;
    for (m = first; m; m = m->sibling)
        if (m->of == s)
            return true;
    m = mem_zalloc(sizeof *m + n);
    struct chain *c = m ? chain_of(s->unit, pod) : NULL;
    if (!c) {
        mem_free(m);
        s->broken = true;
        controller_enqueue(s->unit->unit.controller, s->key);
        return false;
    }
    memcpy(m->name, pod->name, n);
    m->of = s;
    m->sibling = first;
    c->first = m;
    list_push_back(&s->members, &m->link);
    list_push_back(&s->changed, &m->changed);
    s->count++;
    return true;
}

static int member_read(struct selection_member *m, selection_read_fn *read, void *ctx)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct selection *s = m->of;
    const struct json *pod = object_json(cache_get(s->unit->pods, s->namespace, m->name), &a);
    bool selected = pod && selector_matches(&s->selector, json_path(pod, "metadata.labels"));
    int rc = read(ctx, &a, m, selected ? pod : NULL);
    list_remove(&m->changed);
    if (!selected)
        member_free(m);
    return a.failed ? -E_NOMEM : rc;
}

int selection_refresh(struct selection *s, struct plan *p, selection_read_fn *read, void *ctx)
{
    for (int i = 0; i < READS && !list_empty(&s->changed); i++) {
        if (i >= MIN_READS && loop_should_yield(s->unit->unit.client.loop))
            break;
        int rc = member_read(LIST_OF(s->changed.next, struct selection_member, changed), read, ctx);
        if (rc < 0) {
            s->broken = true;
            return rc;
        }
    }
    if (!list_empty(&s->changed))
        plan_requeue(p, 1);
    return list_empty(&s->changed);
}

/* ---- selections ---- */

static void selection_free(void *selection)
{
    struct selection *s = selection;
    struct selection_member *m, *next;
    if (!s)
        return;
    if (s->state && s->unit->state_done)
        s->unit->state_done(s->state);
    LIST_EACH_SAFE (m, next, &s->members, link) {
        member_free(m);
    }
    selector_index_remove(&s->unit->selector_index, &s->places);
    arena_done(&s->arena);
    mem_free(s);
}

void selection_close(struct selecting *u, const char *key)
{
    selection_free(map_remove(&u->selections, str_of(key)));
}

static int fill(struct selection *s, const char *key, const struct json *object, bool plain)
{
    const struct json *selector = json_path(object, "spec.selector");
    s->key = arena_strdup(&s->arena, key);
    s->namespace = arena_strdup(&s->arena, json_path_cstr(object, "metadata.namespace"));
    s->state = arena_zalloc(&s->arena, s->unit->state_size);
    int rc = plain ? selector_from_map(&s->arena, selector, &s->selector)
                   : selector_from_object(&s->arena, selector, &s->selector, NULL);
    if (rc == 0)
        rc = s->arena.failed ? -E_NOMEM
                             : selector_index_add_selector(&s->unit->selector_index, s->namespace,
                                                           &s->selector, s, &s->places);
    if (rc < 0)
        return rc;
    labels_candidates(s->unit->pods, "label", s->namespace, &s->selector, member_add, s);
    return s->broken ? -E_NOMEM : map_set(&s->unit->selections, str_of(key), s, NULL);
}

int selection_open(struct selecting *u, const char *key, const struct json *object, bool plain,
                   uint64_t basis, struct selection **ret_selection)
{
    struct selection *s = map_get(&u->selections, str_of(key));
    if (!s || s->basis != basis || s->broken) {
        selection_close(u, key);
        s = mem_alloc(sizeof *s);
        if (!s)
            return -E_NOMEM;
        *s = (struct selection){.unit = u, .basis = basis};
        arena_init(&s->arena, LIMIT_REQUEST_ARENA);
        list_init(&s->members);
        list_init(&s->changed);
        int rc = fill(s, key, object, plain);
        if (rc < 0) {
            selection_free(s);
            return rc;
        }
    }
    *ret_selection = s;
    return 0;
}

/* ---- changes ---- */

static void enqueue(struct selecting *u, const char *key, size_t members)
{
    int64_t wait_ms = u->gathers && members > GATHER_FROM ? (int64_t)members / GATHERED_A_MS : 0;
    controller_enqueue_after(u->unit.controller, key,
                             wait_ms < GATHER_MAX_MS ? wait_ms : GATHER_MAX_MS);
}

void selecting_enqueue(struct selecting *u, const struct object *o)
{
    char key[LABELS_VALUE];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", o->namespace, o->name);
    const struct selection *s = map_get(&u->selections, str_of(key));
    enqueue(u, key, s ? s->count : 0);
}

struct arrival {
    struct object *pod;
    const struct json *labels;
};

static void offer(void *arg, void *selection)
{
    const struct arrival *new = arg;
    struct selection *s = selection;
    if (selector_matches(&s->selector, new->labels))
        member_add(s, new->pod);
}

void selecting_touch(struct selecting *u, const struct object *pod)
{
    for (struct selection_member *m = selecting_find(u, pod->namespace, pod->name); m;
         m = m->sibling) {
        if (list_empty(&m->changed))
            list_push_back(&m->of->changed, &m->changed);
        enqueue(u, m->of->key, m->of->count);
    }
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    struct selecting *u = unit;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct object *any = new ? new : old;
    const struct json *pod = u->selections.count ? object_read(new, &a) : NULL;
    const struct json *labels = json_path(pod, "metadata.labels");
    if (pod)
        selector_index_candidates(&u->selector_index, new->namespace, labels, offer,
                                  &(struct arrival){new, labels});
    selecting_touch(u, any);
}

int selecting_init(struct selecting *u)
{
    u->unit.done = selecting_done;
    int rc = ctl_unit_listen(&u->unit, "/api/v1/pods", pod_changed, &u->pods);
    return rc < 0 ? rc : cache_index_add(u->pods, "label", labels_index);
}

void selecting_done(struct ctl_unit *unit)
{
    struct selecting *u = (struct selecting *)unit;
    map_done(&u->selections, selection_free);
    ASSERT(u->members.count == 0);
    map_done(&u->members, NULL);
}
