/* Reads keelson.yaml by the table of config_keys.h; knows no key itself. See config.h. */
#include <inttypes.h>

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"
#include "lib/base/suggestion.h"
#include "lib/codec/quantity.h"
#include "lib/codec/yaml/yaml.h"
#include "machine/config/config_check.h"
#include "machine/config/config_cluster.h"
#include "machine/config/config_manifests.h"
#include "machine/config/config_report.h"

enum { WORDS_BYTES = 400, KEY_LIST_BYTES = 300, PATH_BYTES = 128 };

struct reading {
    struct arena *arena;
    struct config *config;
    const struct json *culprit; /* after a failure */
    struct err *expected;
    const struct json *tolerated; /* the value that config.tolerated is about */
    struct collection *all;       /* NULL: the first mistake ends the reading */
};

struct collection {
    const char *file;
    struct yaml_marks marks;
    struct json *root;
    const char *first_duplicate;      /* a repeated key */
    struct err strict;                /* the message about it */
    struct json *mistakes, *sections; /* as keys: the messages, and the sections that they are in */
};

static void collect(struct reading *r);

static int wrong(struct reading *r, const struct json *v, const char *expected)
{
    r->culprit = v;
    return err_set(r->expected, E_INVALID, "expected %s", expected);
}

static void tolerate(struct reading *r, const struct json *v, const char *expected)
{
    if (r->all) {
        wrong(r, v, expected);
        collect(r);
    }
    if (r->tolerated)
        return;
    r->tolerated = v;
    err_set(&r->config->tolerated.problem, E_INVALID, "expected %s", expected);
}

/* The name of `row` within `object`; NULL when it is no member of it. */
static const char *member_name(const struct config_key *object, const struct config_key *row)
{
    size_t n = strlen(object->path);
    if (strncmp(row->path, object->path, n) != 0 || (n && row->path[n] != '.'))
        return NULL;
    const char *name = row->path + n + (n > 0);
    return name[0] && !strpbrk(name, ".[") ? name : NULL;
}

/* The row for one part of an object, list or map; NULL: it has no such member. */
static const struct config_key *row_within(const struct config_key *k, struct str key)
{
    size_t n = strlen(k->path);
    for (const struct config_key *row = config_keys; row->path; row++) {
        const char *name = member_name(k, row);
        if (k->type == CONFIG_LIST
                ? strncmp(row->path, k->path, n) == 0 && cstr_eq(row->path + n, "[]")
                : name && (k->type == CONFIG_MAP || str_is(key, name) ||
                           (row->former && str_is(key, row->former))))
            return row;
    }
    ASSERT(k->type == CONFIG_OBJECT);
    return NULL;
}

/* ---- YAML ---- */

static bool is_number_or_bool(const struct json *v)
{
    return json_is(v, JSON_INT) || json_is(v, JSON_DOUBLE) || json_is(v, JSON_BOOL);
}

/* v and `untyped` are the same part of the two trees. Parts that have no row are left to fail. */
static void restore_spelling(const struct config_key *k, struct json *v, const struct json *untyped)
{
    if (is_number_or_bool(v) && json_is(untyped, JSON_STRING) &&
        (k->type == CONFIG_TEXT || k->all_text)) {
        v->type = JSON_STRING;
        v->string = untyped->string;
    }
    if (!k->all_text && k->type != CONFIG_OBJECT && k->type != CONFIG_LIST && k->type != CONFIG_MAP)
        return;
    const struct json *same = json_first(untyped);
    for (struct json *part = json_first(v); part && same; part = part->next, same = same->next) {
        const struct config_key *row = k->all_text ? k : row_within(k, part->key);
        if (row)
            restore_spelling(row, part, same);
    }
}

static int parse_yaml(struct arena *a, struct str text, const struct json_options *options,
                      struct json **ret_root, struct yaml_marks *marks, struct err *err)
{
    struct json *root, *untyped;
    int rc = yaml_parse(a, text, options, &root, marks, err);
    if (rc < 0 || (rc = yaml_parse_untyped(a, text, options, &untyped, err)) < 0)
        return rc;
    restore_spelling(config_keys, root, untyped);
    *ret_root = root;
    return 0;
}

int config_parse_yaml(struct arena *a, struct str text, struct json **ret_root,
                      struct yaml_marks *marks, struct err *err)
{
    return parse_yaml(a, text, NULL, ret_root, marks, err);
}

/* ---- validation ---- */

static const char *list_choices(const char *const *choices, char words[WORDS_BYTES])
{
    words[0] = 0;
    for (const char *const *c = choices; *c; c++)
        str_shorten_append(words, WORDS_BYTES, "%s%s",
                           c == choices ? ""
                           : c[1]       ? ", "
                                        : " or ",
                           *c);
    return words;
}

static const char *expectation(const struct config_key *k, char words[WORDS_BYTES])
{
    static const char *const of_type[] = {
        [CONFIG_OBJECT] = "a mapping",   [CONFIG_LIST] = "a list",
        [CONFIG_MAP] = "a mapping",      [CONFIG_TEXT] = "a non-empty string",
        [CONFIG_BOOL] = "true or false", [CONFIG_INTEGER] = "an integer",
        [CONFIG_NUMBER] = "a number",    [CONFIG_BYTES] = "a quantity like 512Mi",
        [CONFIG_IP] = "an IP address",   [CONFIG_IP_PORT] = "ADDRESS:PORT",
        [CONFIG_ANY] = "a value",
    };
    if (k->expected)
        return k->expected;
    if (k->choices)
        return list_choices(k->choices, words);
    str_shorten(words, WORDS_BYTES, str_of(of_type[k->type]));
    if (k->min || k->type == CONFIG_INTEGER || k->type == CONFIG_NUMBER)
        str_shorten_append(words, WORDS_BYTES, ", at least %" PRId64, k->min);
    if (k->max)
        str_shorten_append(words, WORDS_BYTES, ", at most %" PRId64, k->max);
    return words;
}

/* Suggests a key, or lists the object's keys, or refers to the reference if they do not fit into a
 * message. */
static int unknown(struct reading *r, const struct config_key *object, const struct json *member)
{
    char words[KEY_LIST_BYTES] = "";
    if (str_find_byte(member->key, '.') >= 0)
        return wrong(r, member, "a key without dots: nest it, as in `a: {b: VALUE}` for a.b");
    struct suggestion s = {.typed = member->key};
    for (const struct config_key *row = config_keys; row->path; row++)
        if (member_name(object, row))
            suggestion_offer(&s, member_name(object, row), member_name(object, row));
    if (s.text[0]) {
        str_shorten_format(words, sizeof words, "a known key%s", suggestion_text(&s));
        return wrong(r, member, words);
    }
    for (const struct config_key *row = config_keys; row->path; row++) {
        const char *name = member_name(object, row);
        if (name && !str_append(words, sizeof words, "%s %s", words[0] ? "," : "one of", name))
            return wrong(r, member, "a known key; `keelson config keys` lists them");
    }
    return wrong(r, member, words);
}

static int check_required(struct reading *r, const struct config_key *object, const struct json *v)
{
    for (const struct config_key *row = config_keys; row->path; row++) {
        const char *name = row->required ? member_name(object, row) : NULL;
        char words[WORDS_BYTES], all[WORDS_BYTES + PATH_BYTES];
        if (!name || !json_absent(json_get(v, name)))
            continue;
        str_shorten_format(all, sizeof all, "the key '%s' with %s", name, expectation(row, words));
        return wrong(r, v, all);
    }
    return 0;
}

static bool within(const struct config_key *k, double n)
{
    return n >= (double)k->min && n <= (double)(k->max ? k->max : INT64_MAX);
}

static bool text_fits(const struct config_key *k, struct str s)
{
    return s.n && !memchr(s.p, 0, s.n) && within(k, (double)s.n) && (!k->ok || k->ok(s));
}

/* Checks v's type and bounds and normalizes it. A scalar is stored in `member`, if there is one. */
static bool take(const struct config_key *k, struct json *v, void *member)
{
    struct str text = json_str(v);
    struct net_addr unused;
    struct quantity q;
    if (k->type == CONFIG_BYTES && text.n && quantity_parse(text, &q, NULL) == 0) {
        v->type = JSON_INT;
        v->i64 = quantity_value(&q);
    }
    switch (k->type) {
    case CONFIG_OBJECT:
        return json_is(v, JSON_OBJECT);
    case CONFIG_LIST:
        return json_is(v, JSON_ARRAY) && within(k, json_count(v));
    case CONFIG_MAP:
        return json_is(v, JSON_OBJECT) && within(k, json_count(v));
    case CONFIG_TEXT:
        if (k->choices) {
            const char *canonical = config_choice(k->choices, text);
            if (!canonical)
                return false;
            v->string = text = str_of(canonical);
        }
        return text_fits(k, text) && (!member || str_copy(member, k->size, text));
    case CONFIG_BOOL:
        if (member)
            *(bool *)member = json_bool(v, false);
        return json_is(v, JSON_BOOL);
    case CONFIG_INTEGER:
    case CONFIG_BYTES:
        if (member)
            *(uint64_t *)member = json_is(v, JSON_INT) ? (uint64_t)v->i64 : 0;
        return json_is(v, JSON_INT) && within(k, (double)v->i64);
    case CONFIG_NUMBER:
        return json_is(v, JSON_INT) ? within(k, (double)v->i64)
                                    : json_is(v, JSON_DOUBLE) && within(k, v->number);
    case CONFIG_IP:
    case CONFIG_IP_PORT:
        return text_fits(k, text) &&
               net_addr_parse(text, k->type == CONFIG_IP_PORT, member ? member : &unused) == 0;
    case CONFIG_ANY:
        break;
    }
    return true;
}

static int keep_json(struct reading *r, const struct json *v, char *to, size_t size)
{
    char words[WORDS_BYTES];
    CLEANUP_BUF struct buf text;
    buf_init(&text, size);
    json_write(&text, v);
    bool fits = !text.failed && str_copy(to, size, buf_str(&text));
    if (text.data)
        mem_wipe(text.data, text.cap);
    snprintf(words, sizeof words, "at most %zu KiB of settings", size / 1024);
    return fits ? 0 : wrong(r, v, words);
}

/* Gives members with a former name their current one. The values are already normalized, so that
 * `1Gi` and `1024Mi` under the two names agree. */
static int resolve_aliases(struct reading *r, const struct config_key *object, struct json *v)
{
    for (const struct config_key *row = config_keys; row->path; row++) {
        const char *name = row->former ? member_name(object, row) : NULL;
        struct json *alias = name ? json_get(v, row->former) : NULL;
        if (!alias)
            continue;
        const struct json *current = json_get(v, name);
        if (json_absent(current)) {
            json_remove(v, name);
            alias->key = str_of(name);
        } else if (json_absent(alias) || json_equal(alias, current)) {
            json_remove(v, row->former);
        } else {
            char words[WORDS_BYTES];
            str_shorten_format(
                words, sizeof words,
                "the same value as '%s', the current name of this key; remove one of the two",
                name);
            return wrong(r, alias, words);
        }
    }
    return 0;
}

static int read_value(struct reading *r, const struct config_key *k, struct json *v);

static int read_part(struct reading *r, const struct config_key *k, struct json *part)
{
    char words[WORDS_BYTES];
    const struct config_key *row = row_within(k, part->key);
    if (!row)
        return unknown(r, k, part);
    if (k->type == CONFIG_MAP && k->ok && !k->ok(part->key))
        return wrong(r, part, expectation(k, words));
    return k->type == CONFIG_OBJECT && json_absent(part) ? 0 : read_value(r, row, part);
}

static int read_parts(struct reading *r, const struct config_key *k, struct json *v)
{
    int rc = 0;
    for (struct json *part = json_first(v); part; part = part->next)
        if (read_part(r, k, part) < 0) {
            rc = -E_INVALID;
            if (!r->all)
                return rc;
            collect(r);
        }
    return resolve_aliases(r, k, v) < 0 || check_required(r, k, v) < 0 ? -E_INVALID : rc;
}

static int read_value(struct reading *r, const struct config_key *k, struct json *v)
{
    char words[WORDS_BYTES], *member = k->size ? (char *)r->config + k->offset : NULL;
    bool has_parts = k->type == CONFIG_OBJECT || k->type == CONFIG_LIST || k->type == CONFIG_MAP;
    const bool fraction = k->type == CONFIG_BYTES && config_is_fraction(json_str(v));
    if (k->type == CONFIG_TEXT && is_number_or_bool(v)) { /* kubectl has lost its spelling */
        r->culprit = v;
        return err_set(r->expected, E_INVALID, "expected %s" CONFIG_QUOTES_HINT,
                       expectation(k, words));
    }
    if (k->caseless && json_is(v, JSON_STRING))
        v->string = config_lower_case(r->arena, v->string);
    if (!take(k, v, member))
        return wrong(r, v, fraction ? CONFIG_FRACTION_EXPECTED : expectation(k, words));
    if (fraction)
        tolerate(r, v, CONFIG_FRACTION_EXPECTED);
    int rc = has_parts ? read_parts(r, k, v) : 0;
    if (rc < 0)
        return rc;
    struct config_value value = {.json = v, .config = r->config, .arena = r->arena};
    const char *expected = k->check ? k->check(&value) : NULL;
    if (expected && !value.tolerated)
        return wrong(r, value.json ? value.json : v, expected);
    if (expected)
        tolerate(r, value.json, expected);
    /* A check may have filled the member in a form of its own. */
    return has_parts && member && !member[0] ? keep_json(r, v, member, k->size) : 0;
}

/* Removes secrets and null members, leaving what every role may see. */
static void make_public(const struct config_key *k, struct json *v)
{
    for (struct json *part = k->type == CONFIG_ANY ? NULL : json_first(v), *next; part;
         part = next) {
        const struct config_key *row = row_within(k, part->key);
        next = part->next;
        if (k->type == CONFIG_OBJECT && (row->secret || row->withheld || json_absent(part)))
            json_remove_key(v, part->key);
        else
            make_public(row, part);
    }
}

/* A failure is described in r. */
static int read_root(struct reading *r, struct json *root)
{
    config_default(r->config);
    if (json_absent(root))
        return 0;
    int rc = read_value(r, config_keys, root);
    if (rc < 0)
        return rc;
    struct json *public = json_clone(r->arena, root);
    if (!public)
        return wrong(r, root, "a smaller configuration");
    make_public(config_keys, public);
    r->config->sections.kernel = json_get(public, "kernel") != NULL;
    r->config->sections.no_watchdog = !json_path_bool(public, "kernel.watchdog", true);
    r->config->sections.firewall = json_get(public, "firewall") != NULL;
    rc = keep_json(r, public, r->config->settings, sizeof r->config->settings);
    r->culprit = root;
    return rc;
}

/* Appends the path from `from` to `to`. False: it is not below it. */
static bool find_path(const struct json *from, const struct json *to, char *path, size_t size)
{
    size_t n = strlen(path);
    unsigned index = 0;
    for (const struct json *part = json_first(from); part && from != to; part = part->next) {
        path[n] = 0;
        if (json_is(from, JSON_ARRAY))
            str_shorten_append(path, size, "[%u]", index++);
        else
            str_shorten_append(path, size, "%s%.60s", n ? "." : "", part->key.p);
        if (find_path(part, to, path, size))
            return true;
    }
    path[n] = 0;
    return from == to;
}

void config_fault_locate(struct configuration_fault *fault, const struct json *root,
                         const struct json *culprit)
{
    fault->field[0] = 0;
    find_path(root, culprit, fault->field, sizeof fault->field);
}

int config_read_tree(struct arena *a, struct json *root, struct config *c,
                     struct configuration_fault *fault)
{
    struct reading r = {.arena = a, .config = c, .expected = &fault->problem};
    int rc = read_root(&r, root);
    fault->field[0] = 0;
    if (rc < 0)
        config_fault_locate(fault, root, r.culprit);
    else if (r.tolerated)
        config_fault_locate(&c->tolerated, root, r.tolerated);
    return rc;
}

/* A layer is checked against the cluster's values by the API server, which has them. */
static int read_file(struct reading *r, struct json *root)
{
    struct config_value value = {.json = root, .config = r->config, .arena = r->arena};
    int rc = read_root(r, root);
    const char *expected = rc == 0 ? config_check_file(&value) : NULL;
    if (rc == 0 && !expected)
        expected = config_check_manifest_contents(&value);
    return expected ? wrong(r, value.json, expected) : rc;
}

/* Puts the place of a value before the message. */
static int locate(const char *file, const struct yaml_marks *marks, const struct json *v,
                  struct err expected, struct err *err)
{
    const struct yaml_mark *m = yaml_mark_of(marks, v);
    char name[80] = "";
    if (v->key.n)
        str_shorten_format(name, sizeof name, "'%.60s': ", v->key.p);
    return err_set(err, E_INVALID, "%s: line %u, column %u: %s%s", file, m ? m->line : 0,
                   m ? m->column : 0, name, expected.text);
}

int config_read_text(struct arena *a, const char *file, struct str text, struct config *c,
                     struct json **ret_root, struct err *err)
{
    struct err expected = {0};
    struct reading r = {.arena = a, .config = c, .expected = &expected};
    struct yaml_marks marks = {0};
    struct json *root;
    int rc = config_parse_yaml(a, text, &root, &marks, err);
    if (rc < 0)
        return err_wrap(err, rc, "%s", file);
    if (read_file(&r, root) < 0)
        return locate(file, &marks, r.culprit, expected, err);
    if (r.tolerated)
        locate(file, &marks, r.tolerated, c->tolerated.problem, &c->tolerated.problem);
    *ret_root = root;
    return 0;
}

/* Takes the mistake that `r` has, unless it is taken already. */
static void collect(struct reading *r)
{
    struct collection *all = r->all;
    struct err message = {0};
    if (!r->culprit)
        return;
    locate(all->file, &all->marks, r->culprit, *r->expected, &message);
    json_set_bool(r->arena, all->mistakes, message.text, true);
    for (const struct json *s = json_first(all->root); s && json_is(all->root, JSON_OBJECT);
         s = s->next)
        if (find_path(s, r->culprit, (char[PATH_BYTES]){0}, PATH_BYTES))
            json_set_key(r->arena, all->sections, s->key, json_new(r->arena, JSON_NULL));
    r->culprit = NULL;
}

/* The parser tells the line only of the first, when it fails there. */
static void collect_duplicate(void *ctx, const char *key)
{
    struct reading *r = ctx;
    struct err message = {0};
    if (!r->all->first_duplicate) {
        r->all->first_duplicate = key;
        json_set_bool(r->arena, r->all->mistakes, r->all->strict.text, true);
    } else if (!cstr_eq(key, r->all->first_duplicate)) {
        err_set(&message, E_INVALID, "%s: key \"%.100s\" already set in map", r->all->file, key);
        json_set_bool(r->arena, r->all->mistakes, message.text, true);
    }
}

/* Of a repeated key, the last value is checked. */
static int parse_with_duplicates(struct reading *r, struct str text, struct err *err)
{
    struct collection *all = r->all;
    const struct json_options options = {.duplicate = collect_duplicate, .ctx = r};
    const int rc = config_parse_yaml(r->arena, text, &all->root, &all->marks, &all->strict);
    if (rc == 0)
        return 0;
    err_wrap(&all->strict, rc, "%s", all->file);
    return parse_yaml(r->arena, text, &options, &all->root, &all->marks, err);
}

int config_read_mistakes(struct arena *a, const char *file, struct str text, struct config *c,
                         struct json *mistakes, struct json **ret_root, struct err *err)
{
    struct collection all = {.file = file, .mistakes = mistakes};
    struct reading r = {.arena = a, .config = c, .expected = &(struct err){0}, .all = &all};
    const int rc = parse_with_duplicates(&r, text, err);
    if (rc < 0)
        return err_wrap(err, rc, "%s", file);
    *ret_root = all.root;
    for (bool again = true; again;) {
        all.sections = json_new(a, JSON_OBJECT);
        if (read_file(&r, all.root) == 0)
            return 1;
        collect(&r);
        again = json_count(all.sections);
        for (const struct json *s = json_first(all.sections); s; s = s->next) {
            json_remove_key(all.root, s->key);
            again = again && !config_absence_matters(s->key);
        }
    }
    return 0;
}

int config_parse(const char *file, struct str text, struct config *ret_config, struct err *err)
{
    CLEANUP_FREE struct config *c = mem_alloc(sizeof *c);
    struct arena a;
    struct json *root;
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    arena_init(&a, 32 * CONFIG_FILE_MOST);
    int rc = config_read_text(&a, file, text, c, &root, err);
    arena_done(&a);
    if (rc == 0)
        *ret_config = *c;
    mem_wipe(c, sizeof *c);
    return rc;
}
