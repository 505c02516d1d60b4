/*
 * libFuzzer's mutator for scripts. It adds changed copies of requests and keeps the originals, so
 * that a script still reaches the controllers when validation rejects a copy. Fields come from the
 * schema, and values from the bounds of their types.
 */
#include "lib/base/assert.h"
#include "lib/base/prng.h"
#include "tests/fuzz/api/request/script.h"

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed);
size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t max_size) __attribute__((weak));

enum { COPIES_MAX = 16, DEPTH_MAX = 3, GROWTH_BYTES = 16 };

/* Alternatives, separated by `|`. Those of shapes from SCHEMA_INT32 to SCHEMA_OBJECT are JSON. */
#define INT32S "0|0|1|1|2|3|-1|100|65535|65536|2147483646|2147483647|2147483647|-2147483648"
#define INT64S                                                                                   \
    "0|1|-1|30|2147483648|9223372037|9223372036854775|9223372036854775807|9223372036854775807|-" \
    "9223372036854775808"
#define TIMES(fraction)                                                       \
    "\"0001-01-01T00:00:01" fraction "Z\"|\"1970-01-01T00:00:00" fraction     \
    "Z\"|\"2027-01-15T08:00:00" fraction "Z\"|\"2262-04-11T23:47:16" fraction \
    "Z\"|\"9999-12-31T23:59:59" fraction "Z\""
static const char *const values[] = {
    [SCHEMA_BYTES] = "\"\"|\"AA==\"|\"e30=\"|\"MIIB\"",
    [SCHEMA_INT32] = INT32S,
    [SCHEMA_INT64] = INT64S,
    [SCHEMA_BOOL] = "true|true|false",
    [SCHEMA_DOUBLE] = "0|-1|0.5|1e308|-1e308|1e-308|9223372036854775808",
    [SCHEMA_INT_OR_STRING] =
        INT32S "|\"0%\"|\"1%\"|\"100%\"|\"2147483647%\"|\"9223372036854775807%\"|\"http\"|\"\"",
    [SCHEMA_QUANTITY] = "0|1|-1|\"1n\"|\"1m\"|\"1Gi\"|\"7Ei\"|\"8Ei\"|\"1e30\"|"
                        "\"9223372036854775807\"|\"9223372036854775807m\"",
    [SCHEMA_TIME] = TIMES(""),
    [SCHEMA_MICRO_TIME] = TIMES(".000000"),
    [SCHEMA_ANY] =
        "null|null|{}|[]|[null]|[{}]|\"\"|\"a\\u0000b\"|0|true|1.5|{\"$patch\":\"delete\"}",
    [SCHEMA_OBJECT] = "{}|{\"a\":null}|{\"spec\":{\"template\":[]}}",
};
static const char strings[] =
    "||it|it|it|c|n1|n2|app|zone|default|*|/|..|0|-1|9223372036854775807|0-2147483647|true|"
    "example.com/it|it.example.com|10.0.0.9|fd00::1|0.0.0.0/0|::/0|%s%n|\n|\xc3\xa9|v1|apps/v1|Pod|"
    "True|False|None|Never|Always|Exists|In|NotIn|Gt|NoExecute|UDP|Ready|Failed|Succeeded";
static const char keys[] =
    "app|zone|cpu|cpu|memory|memory|storage|pods|ephemeral-storage|hugepages-2Mi|example.com/it||"
    "deployment.kubernetes.io/revision|deployment.kubernetes.io/max-replicas|"
    "controller.kubernetes.io/pod-deletion-cost|batch.kubernetes.io/job-completion-index";
static const char queries[] =
    "dryRun=All|fieldValidation=Strict|fieldManager=b&force=true|limit=1|watch=1|resourceVersion=1|"
    "propagationPolicy=Foreground|propagationPolicy=Orphan|labelSelector=app|"
    "gracePeriodSeconds=9223372036854775807|watch=1&timeoutSeconds=9223372036854775807";

struct mutator {
    struct arena arena;
    struct prng prng;
    struct script script;
};

/* What the schema says about a value. */
struct shape {
    enum schema_wrap wrap;
    enum schema_shape shape;
    const struct schema_type *type;
};

/* One value of a tree, chosen by reservoir sampling. */
struct choice {
    struct json *value;
    struct shape shape;
    size_t weight;
};

static size_t below(struct mutator *m, size_t bound)
{
    return (size_t)prng_below(&m->prng, bound);
}

static struct str one_of(struct mutator *m, const char *alternatives)
{
    struct str rest = str_of(alternatives), one, chosen = rest;
    for (size_t count = 1; str_split(&rest, '|', &one); count++)
        if (!below(m, count))
            chosen = one;
    return chosen;
}

static struct str mutate_bytes(struct mutator *m, struct str text)
{
    uint8_t *p = arena_alloc(&m->arena, text.n + GROWTH_BYTES);
    memcpy(p, text.p, text.n);
    return str_make(p, LLVMFuzzerMutate(p, text.n, text.n + GROWTH_BYTES));
}

static struct str long_string(struct mutator *m)
{
    static const size_t lengths[] = {52, 63, 64, 253, 1100};
    const size_t n = lengths[below(m, sizeof lengths / sizeof lengths[0])];
    return str_make(memset(arena_alloc(&m->arena, n), 'a', n), n);
}

static struct str new_string(struct mutator *m)
{
    return below(m, 5) ? one_of(m, strings) : long_string(m);
}

static struct shape shape_of_field(const struct schema_field *f)
{
    return (struct shape){schema_field_wrap(f), schema_field_shape(f), schema_field_type(f)};
}

static struct shape shape_of_element(struct shape s)
{
    s.wrap = s.wrap == SCHEMA_MAP_OF_ARRAY ? SCHEMA_ARRAY : SCHEMA_ONE;
    return s;
}

static struct shape shape_without_schema(const struct json *j)
{
    static const struct shape shapes[] = {
        [JSON_NULL] = {.shape = SCHEMA_ANY},
        [JSON_BOOL] = {.shape = SCHEMA_BOOL},
        [JSON_INT] = {.shape = SCHEMA_INT64},
        [JSON_DOUBLE] = {.shape = SCHEMA_DOUBLE},
        [JSON_STRING] = {.shape = SCHEMA_STRING},
        [JSON_ARRAY] = {.wrap = SCHEMA_ARRAY, .shape = SCHEMA_ANY},
        [JSON_OBJECT] = {.wrap = SCHEMA_MAP, .shape = SCHEMA_ANY},
    };
    return shapes[j->type];
}

static size_t field_count(struct shape s)
{
    return s.wrap == SCHEMA_ONE && s.shape == SCHEMA_STRUCT ? schema_type_field_count(s.type) : 0;
}

static struct shape shape_of_member(struct shape s, const struct json *member)
{
    const struct schema_field *f =
        field_count(s) && member->key.n ? schema_type_field(s.type, member->key) : NULL;
    return f ? shape_of_field(f) : shape_of_element(s);
}

static struct json *new_value(struct mutator *m, struct shape s, int depth);

static void add_field(struct mutator *m, struct json *j, const struct schema_field *f, int depth)
{
    json_set(&m->arena, j, schema_field_name(f), new_value(m, shape_of_field(f), depth));
}

static void add_element(struct mutator *m, struct json *j, struct json *element)
{
    if (json_is(j, JSON_ARRAY))
        json_append(&m->arena, j, element);
    else
        json_set_key(&m->arena, j, one_of(m, keys), element);
}

static struct json *new_value(struct mutator *m, struct shape s, int depth)
{
    struct json *j = json_new(&m->arena, s.wrap == SCHEMA_ARRAY ? JSON_ARRAY : JSON_OBJECT);
    if (s.wrap != SCHEMA_ONE) {
        if (below(m, 6))
            add_element(m, j, new_value(m, shape_of_element(s), depth));
    } else if (s.shape == SCHEMA_STRUCT) {
        for (size_t i = 0; depth < DEPTH_MAX && i < field_count(s); i++) {
            const struct schema_field *f = schema_type_field_at(s.type, i);
            if (schema_field_required(f) || !below(m, field_count(s)))
                add_field(m, j, f, depth + 1);
        }
    } else if (s.shape == SCHEMA_STRING) {
        j = json_new_str(&m->arena, depth && below(m, 3) ? STR("it") : new_string(m));
    } else {
        ASSERT(json_parse(&m->arena, one_of(m, values[s.shape]), NULL, &j, NULL) == 0);
    }
    return j;
}

/* Prefers numbers and times, which controllers compute with, and structs with many fields. */
static void choose(struct mutator *m, struct json *j, struct shape s, struct choice *c)
{
    if (s.shape == SCHEMA_ANY || s.shape == SCHEMA_OBJECT)
        s = shape_without_schema(j);
    const bool number = s.wrap == SCHEMA_ONE && s.shape >= SCHEMA_INT32 && s.shape < SCHEMA_ANY;
    const size_t weight = number ? 6 : 1 + field_count(s) / 3;
    c->weight += weight;
    if (below(m, c->weight) < weight)
        *c = (struct choice){j, s, c->weight};
    for (struct json *member = json_first(j); member; member = member->next)
        choose(m, member, shape_of_member(s, member), c);
}

static void replace(struct json *j, struct json *with)
{
    with->key = j->key;
    with->next = j->next;
    *j = *with;
}

static void mutate_tree(struct mutator *m, struct json *root, struct shape shape)
{
    struct choice c = {0};
    choose(m, root, shape, &c);
    struct json *j = c.value;
    if (!below(m, 10))
        replace(j, new_value(m, (struct shape){.shape = SCHEMA_ANY}, 0));
    else if (field_count(c.shape) && json_is(j, JSON_OBJECT))
        add_field(m, j, schema_type_field_at(c.shape.type, below(m, field_count(c.shape))), 0);
    else if (json_count(j) && below(m, 3))
        add_element(m, j,
                    below(m, 2) ? json_clone(&m->arena, json_first(j))
                                : new_value(m, shape_of_element(c.shape), 0));
    else if (json_is(j, JSON_STRING) && !below(m, 4))
        replace(j, json_new_str(&m->arena, mutate_bytes(m, json_str(j))));
    else
        replace(j, new_value(m, c.shape, 0));
}

/* Sums and products overflow only when several values are large at once. */
static void maximize(struct mutator *m, struct json *j, struct shape s)
{
    static const char *const maxima[SCHEMA_STRUCT + 1] = {
        [SCHEMA_INT32] = "2147483647",
        [SCHEMA_INT64] = "9223372036854775807|9223372036854775806",
        [SCHEMA_INT_OR_STRING] = "2147483647|\"2147483647%\"|\"9223372036854775807%\"",
        [SCHEMA_QUANTITY] = "9223372036854775807|9223372036854775",
        [SCHEMA_TIME] = TIMES(""),
    };
    struct json *max;
    int64_t number;
    for (struct json *member = json_first(j); member; member = member->next)
        maximize(m, member, shape_of_member(s, member));
    if (s.wrap != SCHEMA_ONE || below(m, 2))
        return;
    if (maxima[s.shape] && json_parse(&m->arena, one_of(m, maxima[s.shape]), NULL, &max, NULL) == 0)
        replace(j, max);
    else if (str_to_i64(json_str(j), &number) == 0)
        replace(j, json_new_str(&m->arena, one_of(m, maxima[SCHEMA_INT64])));
}

static void mutate_body(struct mutator *m, struct json *body, const struct schema_type *type)
{
    const struct shape shape = {SCHEMA_ONE, type ? SCHEMA_STRUCT : SCHEMA_ANY, type};
    do {
        const size_t choice = below(m, 20);
        if (choice == 0)
            json_set_path(&m->arena, body, "metadata.name",
                          json_new_str(&m->arena, long_string(m)));
        else if (choice <= 5)
            maximize(m, body, shape);
        else
            mutate_tree(m, body, shape);
    } while (!below(m, 3));
}

static struct str join(struct mutator *m, struct str left, const char *middle, struct str right)
{
    return arena_join(&m->arena, (struct str[]){left, str_of(middle), right}, 3);
}

/* Turns a create into another request for the same object. Returns its body. */
static struct json *change_verb(struct mutator *m, struct step *s, struct json *body)
{
    s->target = join(m, step_path(s), "/", json_path_str(body, "metadata.name"));
    s->method = one_of(m, "PATCH|PATCH|PATCH|PATCH|PATCH|PATCH|PUT|PUT|DELETE");
    if (str_is(s->method, "DELETE"))
        return json_new(&m->arena, JSON_OBJECT);
    if (str_is(s->method, "PUT"))
        return body;
    s->format = one_of(m, "merge|strategic|apply");
    const struct schema_type *type = step_body_type(&m->arena, s);
    const struct schema_field *status = type ? schema_type_field(type, STR("status")) : NULL;
    if (status && !below(m, 3)) {
        s->target = join(m, s->target, "/", STR("status"));
        body = json_new(&m->arena, JSON_OBJECT);
        add_field(m, body, status, 0);
    }
    s->target = join(m, s->target, "?", STR("fieldManager=a"));
    return body;
}

static void mutate_step(struct mutator *m, struct step *s)
{
    struct buf text CLEANUP_BUF;
    struct json *body;
    buf_init(&text, 1 << 20);
    if (str_is(s->method, "WAIT")) {
        s->target = one_of(m, "1|20|70|400|90000");
        return;
    }
    if (json_parse(&m->arena, s->body, NULL, &body, NULL) == 0) {
        if (str_is(s->method, "POST") && below(m, 2))
            body = change_verb(m, s, body);
        mutate_body(m, body, step_body_type(&m->arena, s));
        json_write(&text, body);
        s->body = arena_str(&m->arena, buf_str(&text));
    }
    if (!str_is(s->method, "PATCH"))
        s->format = one_of(m, "json|yaml|protobuf|table");
    switch (below(m, s->body.n ? 40 : 4)) {
    case 0:
        s->target = join(m, step_path(s), "?", one_of(m, queries));
        break;
    case 1:
        s->target = mutate_bytes(m, s->target);
        break;
    case 2:
        s->body = mutate_bytes(m, s->body);
        break;
    case 3:
        s->user = one_of(m, "node|user");
        break;
    }
}

/* A create goes before its original, which would otherwise take the name. */
static void add_copy(struct mutator *m)
{
    struct script *s = &m->script;
    size_t at = below(m, s->count);
    struct step copy = s->steps[at];
    copy.added = true;
    mutate_step(m, &copy);
    if (!str_is(copy.method, "POST"))
        at += 1 + below(m, s->count - at);
    memmove(s->steps + at + 1, s->steps + at, (s->count++ - at) * sizeof copy);
    s->steps[at] = copy;
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size, unsigned seed)
{
    struct mutator m = {0};
    struct script old;
    struct buf out CLEANUP_BUF;
    buf_init(&out, max_size);
    arena_init(&m.arena, 64 << 20);
    prng_init(&m.prng, seed);
    script_parse(str_make(data, size), &old);
    for (size_t i = 0; i < old.count; i++)
        if (!old.steps[i].added || !below(&m, 3))
            m.script.steps[m.script.count++] = old.steps[i];
    for (int i = 0; i < COPIES_MAX && m.script.count && m.script.count < SCRIPT_STEPS_MAX; i++)
        add_copy(&m);
    script_write(&out, &m.script);
    arena_done(&m.arena);
    memcpy(data, buf_str(&out).p, buf_len(&out));
    return buf_len(&out);
}
