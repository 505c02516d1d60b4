/* Serves /metrics/state: scans each kind in turn and evaluates its metric families for each object.
 * See state.h. */
#include "controlplane/api/metrics/state.h"

#include <ctype.h>

#include "controlplane/api/metrics/handlers.h"
#include "controlplane/api/status.h"
#include "kube/quota/quota.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

enum { CREATED, LABELS, FIRST_ROW, PARAMETER_BYTES = 4096 };

struct scrape {
    struct object_scan object_scan;
    const struct state_kind *kind;
    struct str resources, labels; /* of the query */
};

/* ---- places ---- */

static struct str behind_first(struct str s)
{
    return str_make(s.p + 1, s.n - 1);
}

static const struct json *descend(const struct json *j, struct str path)
{
    struct str part;
    while (j && path.p && path.n) {
        if (path.p[0] == ':')
            return json_get_str(j, behind_first(path));
        str_split(&path, '.', &part);
        if (j->type != JSON_ARRAY) {
            j = json_get_str(j, part);
            continue;
        }
        j = json_first(j);
        while (j && part.p[0] == '?' && !str_eq(json_path_str(j, "type"), behind_first(part)))
            j = j->next;
    }
    return j;
}

static const struct json *find_one(const struct state_item *at, struct str place)
{
    switch (place.n ? place.p[0] : 0) {
    case '^':
        return descend(at->object, behind_first(place));
    case '<':
        return descend(at->outer, behind_first(place));
    case '@':
        return json_new_str(&at->object_scan->scratch, at->item->key);
    case '\'':
        return json_new_str(&at->object_scan->scratch, behind_first(place));
    default:
        return descend(at->item, place);
    }
}

const struct json *state_find(const struct state_item *at, struct str place)
{
    for (struct str one; str_split(&place, '|', &one);) {
        const struct json *j = find_one(at, one);
        if (!json_absent(j))
            return j;
    }
    return NULL;
}

/* ---- labels ---- */

static struct str text_of(struct arena *a, const struct json *j)
{
    if (json_is(j, JSON_BOOL))
        return j->boolean ? STR("true") : STR("false");
    if (json_is(j, JSON_INT))
        return str_of(arena_printf(a, "%lld", (long long)j->i64));
    if (!json_is(j, JSON_ARRAY))
        return json_str(j);
    struct buf all CLEANUP_BUF;
    buf_init(&all, LIMIT_OBJECT_BYTES);
    for (const struct json *e = json_first(j); e; e = e->next)
        buf_printf(&all, "%s%s", json_cstr(e), e->next ? "," : "");
    return arena_str(a, buf_str(&all));
}

static void put_labels(const struct state_item *at, const char *labels)
{
    for (struct str rest = str_of(labels), place, name; str_split(&rest, ' ', &place);) {
        str_split(&place, '=', &name);
        const struct json *j = state_find(at, place);
        bool optional = name.p[name.n - 1] == '?';
        if (j || !optional)
            object_scan_label(at->object_scan, str_make(name.p, name.n - optional),
                              text_of(&at->object_scan->scratch, j));
    }
}

/* What no label's name may have becomes '_'. snake: "teamName" becomes "team_name". */
static const char *plain_name(struct arena *a, struct str s, bool snake)
{
    char *name = arena_zalloc(a, 2 * s.n + 1), *to = name;
    for (size_t i = 0; name && i < s.n; i++) {
        int c = (uint8_t)s.p[i], before = i ? (uint8_t)s.p[i - 1] : 0;
        if (snake && isupper(c) && (islower(before) || isdigit(before)))
            *to++ = '_';
        *to++ = (char)(!isalnum(c) ? '_' : snake ? tolower(c) : c);
    }
    return name ? name : "";
}

static bool listed(struct str list, struct str word)
{
    for (struct str one; str_split(&list, ',', &one);)
        if (str_eq(one, word) || str_is(one, "*"))
            return true;
    return false;
}

/* A name twice in one sample would make Prometheus drop the whole scrape. */
static void put_own_labels(struct scrape *c, const struct json *labels)
{
    struct object_scan *s = &c->object_scan;
    struct map used = {0};
    unsigned conflicts = 0;
    for (const struct json *l = json_first(labels); l; l = l->next) {
        if (!listed(c->labels, l->key))
            continue;
        const char *plain = plain_name(&s->scratch, l->key, true);
        const char *name = arena_printf(&s->scratch, "label_%s", plain);
        while (name && map_has(&used, str_of(name)))
            name = arena_printf(&s->scratch, "label_%s_conflict%u", plain, ++conflicts);
        if (name && map_set(&used, str_of(name), s, NULL) == 0)
            object_scan_label(s, str_of(name), json_str(l));
        else
            s->failed = true;
    }
    map_done(&used, NULL);
}

/* ---- values ---- */

void state_sample(const struct state_item *at, double value)
{
    object_scan_sample(at->object_scan, at->index, value);
}

void state_sample_with(const struct state_item *at, const char *label, struct str text,
                       double value)
{
    size_t before = buf_len(&at->object_scan->labels);
    object_scan_label(at->object_scan, str_of(label), text);
    state_sample(at, value);
    buf_truncate(&at->object_scan->labels, before);
}

void state_info(const struct state_item *at, const struct json *value)
{
    if (value)
        state_sample(at, 1);
}

void state_has(const struct state_item *at, const struct json *value)
{
    state_sample(at, value != NULL);
}

void state_count(const struct state_item *at, const struct json *value)
{
    state_sample(at, object_scan_number(value));
}

void state_number(const struct state_item *at, const struct json *value)
{
    if (value)
        state_count(at, value);
}

void state_time(const struct state_item *at, const struct json *value)
{
    int64_t seconds = time_text_ms(json_str(value), 0) / 1000;
    if (seconds)
        state_sample(at, (double)seconds);
}

void state_one_of(const struct state_item *at, const struct json *value)
{
    struct str rest = str_of(at->family->states), word;
    char label[32];
    str_split(&rest, ' ', &word);
    STR_MUST_COPY(label, sizeof label, word);
    while (value && str_split(&rest, ' ', &word))
        state_sample_with(at, label, word, str_eq_nocase(word, json_str(value)));
}

void state_resource(const struct state_item *at, const struct json *value)
{
    struct str name = at->item->key;
    bool whole = str_is(name, "pods") || quota_name_extended(name);
    object_scan_label(at->object_scan, STR("resource"),
                      str_of(plain_name(&at->object_scan->scratch, name, false)));
    object_scan_label(at->object_scan, STR("unit"),
                      str_of(str_is(name, "cpu") ? "core"
                             : whole             ? "integer"
                                                 : "byte"));
    state_number(at, value);
}

void state_owners(const struct state_item *at, const struct json *value)
{
    size_t before = buf_len(&at->object_scan->labels);
    struct state_item owner = *at;
    if (!json_count(value)) {
        put_labels(at, "owner_kind=' owner_name=' owner_is_controller='");
        state_sample(at, 1);
    }
    for (owner.item = json_first(value); owner.item; owner.item = owner.item->next) {
        put_labels(&owner, "owner_kind=kind owner_name=name owner_is_controller=controller|'false");
        state_sample(at, 1);
        buf_truncate(&at->object_scan->labels, before);
    }
}

/* ---- objects ---- */

static void write_items(const struct state_item *at, struct str each)
{
    struct str place;
    if (str_split(&each, ' ', &place)) {
        struct state_item inner = *at;
        inner.outer = at->item;
        for (inner.item = json_first(state_find(at, place)); inner.item;
             inner.item = inner.item->next)
            write_items(&inner, each);
        return;
    }
    size_t before = buf_len(&at->object_scan->labels);
    put_labels(at, at->family->labels);
    at->family->write(at, state_find(at, str_of(at->family->value)));
    buf_truncate(&at->object_scan->labels, before);
}

static void write_object(struct object_scan *s, const struct json *object)
{
    struct scrape *c = (struct scrape *)s;
    struct state_item at = {.object_scan = s, .index = CREATED, .object = object, .item = object};
    put_labels(&at, "namespace?=metadata.namespace");
    if (c->kind->labels)
        put_labels(&at, c->kind->labels);
    else
        object_scan_label(s, str_of(c->kind->name), json_path_str(object, "metadata.name"));
    state_time(&at, json_path(object, "metadata.creationTimestamp"));
    at.index = FIRST_ROW;
    for (at.family = c->kind->families; at.family->name; at.family++) {
        CLEANUP_JSON_LIST_INDEX struct json_list_index names = json_list_index_of(NULL, "name");
        at.names = &names;
        write_items(&at, str_of(at.family->each));
        at.index += !cstr_eq(at.family->name, at.family[1].name);
    }
    put_own_labels(c, json_path(object, "metadata.labels"));
    object_scan_sample(s, LABELS, 1);
}

/* ---- kinds ---- */

static struct str resource_of(const struct state_kind *kind)
{
    return str_of(strrchr(kind->prefix, '/') + 1);
}

static void name_family(struct scrape *c, size_t index, const char *name)
{
    struct arena *a = &c->object_scan.request->arena;
    char *help =
        arena_printf(a, "Per-%s metric: %s.", c->kind->name, name[0] ? name : "quantities");
    for (char *gap = help; gap && (gap = strchr(gap, '_'));)
        *gap = ' ';
    object_scan_family(&c->object_scan, index,
                       arena_printf(a, "kube_%s%s%s", c->kind->name, name[0] ? "_" : "", name),
                       help);
}

static object_scan_step_fn begin_kind;

static void end_kind(struct object_scan *s)
{
    ((struct scrape *)s)->kind++;
    object_scan_send(s, begin_kind);
}

static void begin_kind(struct object_scan *s)
{
    struct scrape *c = (struct scrape *)s;
    size_t index = FIRST_ROW;
    while (c->kind->prefix && c->resources.n && !listed(c->resources, resource_of(c->kind)))
        c->kind++;
    if (!c->kind->prefix) {
        object_scan_end(s);
        return;
    }
    name_family(c, CREATED, "created");
    name_family(c, LABELS, "labels");
    for (const struct state_family *f = c->kind->families; f->name; f++)
        if (!cstr_eq(f->name, f[1].name))
            name_family(c, index++, f->name);
    object_scan_walk(s, c->kind->prefix, write_object, end_kind);
}

/* Nonzero: answered. */
static int check_query(struct api_request *r, struct str resources, struct str labels)
{
    struct buf known CLEANUP_BUF;
    buf_init(&known, PARAMETER_BYTES);
    if (labels.n > PARAMETER_BYTES)
        return fail_bad_request(r, "labels: at most %d bytes; * selects all", PARAMETER_BYTES);
    for (const struct state_kind *k = state_kinds; k->prefix; k++)
        buf_printf(&known, "%s%s", resource_of(k).p, k[1].prefix ? "," : "");
    for (struct str one; resources.n && str_split(&resources, ',', &one);)
        if (!listed(buf_str(&known), one))
            return fail_bad_request(r, "resources: no metrics for \"" STR_FMT "\"; available: %s",
                                    STR_ARG(one), buf_cstr(&known));
    return 0;
}

void serve_state_metrics(struct api_request *r)
{
    struct scrape *c = (struct scrape *)object_scan_new(r, sizeof *c);
    if (!c)
        return;
    c->kind = state_kinds;
    c->resources = url_param(&r->url, "resources");
    c->labels = url_param(&r->url, "labels");
    if (check_query(r, c->resources, c->labels) == 0)
        object_scan_then(&c->object_scan, begin_kind);
}
