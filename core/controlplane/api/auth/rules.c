/* See rules.h; the matching is that of k8s.io/component-helpers/auth/rbac/validation. */
#include "controlplane/api/auth/rules.h"

#include "controlplane/api/auth/rule_index.h"

/* Of one check of coverage, which holds up all other requests. */
enum { COMPARISONS_MAX = 50 * 1000 * 1000, MISSING_MAX = 16384 };
/* The index is used for longer lists, and where it leaves less than one rule in so many. */
enum { SCANNED_MAX = 32, SELECTIVITY = 8 };

/* ---- reading ---- */

static int read_strs(struct arena *a, const struct json *array, struct strs *ret)
{
    uint32_t n = json_count(array);
    *ret = (struct strs){0};
    if (!n)
        return 0;
    ret->at = arena_alloc(a, n * sizeof *ret->at);
    if (!ret->at)
        return -E_NOMEM;
    for (const struct json *m = json_first(array); m; m = m->next) {
        ret->at[ret->count] = arena_str(a, json_str(m));
        if (!ret->at[ret->count++].p)
            return -E_NOMEM;
    }
    return 0;
}

static int read_rule(struct arena *a, const struct json *j, struct rule *r)
{
    int rc = read_strs(a, json_get(j, "verbs"), &r->verbs);
    if (rc == 0)
        rc = read_strs(a, json_get(j, "apiGroups"), &r->groups);
    if (rc == 0)
        rc = read_strs(a, json_get(j, "resources"), &r->resources);
    if (rc == 0)
        rc = read_strs(a, json_get(j, "resourceNames"), &r->names);
    return rc < 0 ? rc : read_strs(a, json_get(j, "nonResourceURLs"), &r->urls);
}

int rules_read(struct arena *a, const struct json *array, struct rules *ret)
{
    struct rules r = {0};
    uint32_t n = json_count(array);
    if (n && !(r.at = arena_zalloc(a, n * sizeof *r.at)))
        return -E_NOMEM;
    for (const struct json *m = json_first(array); m; m = m->next) {
        int rc = read_rule(a, m, &r.at[r.count++]);
        if (rc < 0)
            return rc;
    }
    *ret = r;
    return 0;
}

static void put_strs(struct arena *a, struct json *to, const char *name, const struct strs *s)
{
    for (size_t i = 0; i < s->count; i++)
        json_append(a, json_array_at(a, to, name), json_new_str(a, s->at[i]));
}

struct json *rule_json(struct arena *a, const struct rule *r)
{
    struct json *j = json_new(a, JSON_OBJECT);
    put_strs(a, j, "verbs", &r->verbs);
    put_strs(a, j, "apiGroups", &r->groups);
    put_strs(a, j, "resources", &r->resources);
    put_strs(a, j, "resourceNames", &r->names);
    put_strs(a, j, "nonResourceURLs", &r->urls);
    return j;
}

/* ---- matching ---- */

bool strs_have(const struct strs *s, struct str wanted)
{
    for (size_t i = 0; i < s->count; i++)
        if (str_eq(s->at[i], wanted))
            return true;
    return false;
}

static bool have_or_star(const struct strs *s, struct str wanted)
{
    for (size_t i = 0; i < s->count; i++)
        if (str_eq(s->at[i], wanted) || str_is(s->at[i], "*"))
            return true;
    return false;
}

/* "pods", "pods/log", "*", and "*" "/log" for that subresource of anything. */
static bool resource_is(struct str rule, struct str resource, struct str sub)
{
    if (str_is(rule, "*"))
        return true;
    if (!sub.n)
        return str_eq(rule, resource);
    if (rule.n == sub.n + 2 && rule.p[0] == '*' && rule.p[1] == '/')
        return memcmp(rule.p + 2, sub.p, sub.n) == 0;
    return rule.n == resource.n + 1 + sub.n && rule.p[resource.n] == '/' &&
           memcmp(rule.p, resource.p, resource.n) == 0 &&
           memcmp(rule.p + resource.n + 1, sub.p, sub.n) == 0;
}

static bool resources_have(const struct strs *s, struct str resource, struct str sub)
{
    for (size_t i = 0; i < s->count; i++)
        if (resource_is(s->at[i], resource, sub))
            return true;
    return false;
}

static bool url_is(struct str rule, struct str path)
{
    if (str_is(rule, "*") || str_eq(rule, path))
        return true;
    if (!rule.n || rule.p[rule.n - 1] != '*')
        return false;
    while (rule.n && rule.p[rule.n - 1] == '*')
        rule.n--;
    return str_starts(path, rule);
}

static bool urls_have(const struct strs *s, struct str path)
{
    for (size_t i = 0; i < s->count; i++)
        if (url_is(s->at[i], path))
            return true;
    return false;
}

bool rule_allows(const struct rule *r, const struct auth_ask *ask)
{
    if (!have_or_star(&r->verbs, str_of(ask->verb)))
        return false;
    if (!ask->is_resource)
        return urls_have(&r->urls, str_of(ask->path));
    return resources_have(&r->resources, str_of(ask->resource), str_of(ask->subresource)) &&
           have_or_star(&r->groups, str_of(ask->group)) &&
           (!r->names.count || strs_have(&r->names, str_of(ask->name)));
}

/* ---- coverage ---- */

int rules_add(struct arena *a, struct rules *to, const struct rule *r)
{
    /* Grown at each power of two: the room is the next one above the count. */
    if ((to->count & (to->count - 1)) == 0) {
        size_t room = to->count ? to->count * 2 : 1;
        struct rule *at = arena_alloc(a, room * sizeof *at);
        if (!at)
            return -E_NOMEM;
        if (to->count)
            memcpy(at, to->at, to->count * sizeof *at);
        to->at = at;
    }
    to->at[to->count++] = *r;
    return 0;
}

/* A wanted rule stands for all combinations of its lists. They are walked in this order, and each
 * value narrows the held rules that may still cover the combination. */
struct cover {
    struct arena *arena;
    const struct rule *wanted;
    struct rules *missing;
    const struct rule **candidates[LEVELS]; /* that cover the values chosen up to this level */
    struct rule_index index;
    const struct rule **selected; /* room for the rules of one value */
    struct strs chosen[LEVELS];
    size_t comparisons;
};

static bool list_covers(const struct strs *list, enum rule_level level, struct str value)
{
    if (level == NAME)
        return strs_have(list, value);
    if (level == URL)
        return urls_have(list, value);
    if (level != RESOURCE)
        return have_or_star(list, value);
    const ptrdiff_t slash = str_find_byte(value, '/');
    if (slash < 0)
        return resources_have(list, value, STR(""));
    return resources_have(list, str_make(value.p, (size_t)slash),
                          str_make(value.p + slash + 1, value.n - (size_t)slash - 1));
}

static bool covers(struct cover *c, const struct rule *r, enum rule_level level, struct str value)
{
    const struct strs *list = rule_list(r, level);
    const bool scans = level == URL || list->count <= SCANNED_MAX;
    c->comparisons += 1 + (scans ? list->count : SCANNED_MAX);
    return scans ? list_covers(list, level, value) : rule_index_has(&c->index, r, level, value);
}

/* Without some of the rules that cover none of the values. room: for as many as are held. */
static struct rule_set narrow(struct cover *c, enum rule_level level, struct strs values, struct rule_set held,
                              const struct rule **room)
{
    if (level == URL || !values.count || held.count <= SELECTIVITY)
        return held;
    const size_t cost = SELECTIVITY * (1 + rule_index_estimate(&c->index, level, values));
    if (cost > held.count)
        return held;
    c->comparisons += cost;
    return rule_index_select(&c->index, level, values, held, room);
}

/* The held rules that may concern the wanted one, by its most selective list. */
static struct rule_set relevant(struct cover *c, const struct rule **room)
{
    enum rule_level best = VERB;
    size_t min = SIZE_MAX;
    for (enum rule_level level = VERB; level < URL && !c->wanted->urls.count; level++) {
        const struct strs values = *rule_list(c->wanted, level);
        const size_t count = values.count ? rule_index_estimate(&c->index, level, values) : SIZE_MAX;
        if (count < min)
            min = count, best = level;
    }
    return narrow(c, best, *rule_list(c->wanted, best), c->index.all, room);
}

static int add_missing(struct cover *c)
{
    const struct strs *s = c->chosen;
    if (c->missing->count == MISSING_MAX)
        return -E_TOO_LARGE;
    return rules_add(c->arena, c->missing, &(struct rule){s[VERB], s[GROUP], s[RESOURCE], s[NAME], s[URL]});
}

static int cover_level(struct cover *c, enum rule_level level, const struct rule **held, size_t count);

/* What is below the value that was chosen at `level`. */
static int cover_below(struct cover *c, enum rule_level level, size_t count)
{
    const struct rule **held = c->candidates[level];
    if (level == NAME || level == URL)
        return count ? 0 : add_missing(c);
    if (level == VERB) {
        const int rc = cover_level(c, GROUP, held, count);
        return rc < 0 ? rc : cover_level(c, URL, held, count);
    }
    if (level == GROUP)
        return cover_level(c, RESOURCE, held, count);
    for (size_t i = 0; i < count; i++)
        if (!held[i]->names.count)
            return 0;
    return c->wanted->names.count ? cover_level(c, NAME, held, count) : add_missing(c);
}

static int cover_level(struct cover *c, enum rule_level level, const struct rule **held, size_t count)
{
    const struct strs *values = rule_list(c->wanted, level);
    size_t covering = 0; /* candidates of the previous value, if they covered all below it */
    int rc = 0;
    for (size_t v = 0; v < values->count && rc == 0; v++) {
        const size_t missing = c->missing->count;
        bool same = true;
        size_t left = 0;
        c->chosen[level] = (struct strs){&values->at[v], 1};
        const struct rule_set some = narrow(c, level, c->chosen[level], (struct rule_set){held, count}, c->selected);
        for (size_t i = 0; i < some.count; i++) {
            if (!covers(c, some.at[i], level, values->at[v]))
                continue;
            same = same && (left >= covering || c->candidates[level][left] == some.at[i]);
            c->candidates[level][left++] = some.at[i];
        }
        if (++c->comparisons > COMPARISONS_MAX)
            rc = -E_LIMIT;
        else if (!covering || left < covering || !same)
            rc = cover_below(c, level, left);
        covering = c->missing->count == missing ? left : 0;
    }
    c->chosen[level] = (struct strs){0};
    return rc;
}

int rules_cover(struct arena *a, const struct rules *have, const struct rules *wanted,
                struct rules *missing)
{
    struct cover c = {.arena = a, .missing = missing};
    const struct rule **room = arena_alloc(a, ((LEVELS + 2) * have->count + 1) * sizeof *room);
    if (!room)
        return -E_NOMEM;
    struct arena scratch CLEANUP_ARENA = {.cap_bytes = SIZE_MAX / 2}; /* in proportion to the stored roles */
    rule_index_init(&c.index, &scratch, have);
    int rc = scratch.failed ? -E_NOMEM : 0;
    c.selected = room + have->count;
    for (size_t level = 0; level < LEVELS; level++)
        c.candidates[level] = room + (level + 2) * have->count;
    for (size_t i = 0; i < wanted->count && rc == 0; i++) {
        c.wanted = &wanted->at[i];
        const struct rule_set held = relevant(&c, room);
        rc = cover_level(&c, VERB, held.at, held.count);
    }
    rule_index_done(&c.index);
    return rc < 0 ? rc : missing->count == 0;
}

/* ---- description ---- */

static bool put_list(struct buf *out, const char *label, const struct strs *s, bool first)
{
    if (!s->count)
        return first;
    buf_puts(out, first ? "" : ", ");
    buf_puts(out, label);
    buf_puts(out, ":[");
    for (size_t i = 0; i < s->count; i++) {
        buf_puts(out, i ? " " : "");
        json_write_string(out, s->at[i]);
    }
    buf_puts(out, "]");
    return false;
}

void rule_describe(struct buf *out, const struct rule *r)
{
    buf_puts(out, "{");
    bool first = put_list(out, "APIGroups", &r->groups, true);
    first = put_list(out, "Resources", &r->resources, first);
    first = put_list(out, "NonResourceURLs", &r->urls, first);
    first = put_list(out, "ResourceNames", &r->names, first);
    put_list(out, "Verbs", &r->verbs, first);
    buf_puts(out, "}");
}
