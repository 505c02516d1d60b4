/* `keelson upgrade check`: lists the objects of upgrade_changes.h. */
#include "cmd/cli/commands.h"
#include "cmd/cli/node.h"
#include "cmd/cli/upgrade.h"
#include "cmd/cli/upgrade_changes.h"

#define STEPS "docs/operate/upgrade-steps.md"

struct search {
    struct arena *arena;
    const char *list;
    struct json *found;     /* arrays of names, by summary */
    struct json *related;   /* responses, by path */
    struct json *forbidden; /* its keys are the last parts of paths */
};

static void examine(void *ctx, const struct json *object)
{
    const struct search *s = ctx;
    const char *namespace = json_path_cstr(object, "metadata.namespace"), *last = NULL;
    for (const struct upgrade_change *c = upgrade_changes; c->summary; c++) {
        if (!cstr_eq(c->list, s->list) || cstr_eq(c->summary, last))
            continue;
        const struct json *related = c->related ? json_get(s->related, c->related) : NULL;
        if ((c->related && !related) || (c->affects && !c->affects(object, related)))
            continue;
        const char *name = arena_printf(s->arena, "%s/%s%s%s", strrchr(s->list, '/') + 1,
                                        object_name(object), namespace[0] ? " -n " : "", namespace);
        last = c->summary;
        json_append(s->arena, json_array_at(s->arena, s->found, last),
                    json_new_str(s->arena, str_of(name)));
    }
}

static void print(const struct json *found, size_t max_names)
{
    if (json_count(found))
        terminal_line(stdout, "These changes of " UPGRADE_CHANGES_RELEASE
                              " may affect your objects. " STEPS " says what to do.");
    for (const struct json *change = json_first(found); change; change = change->next) {
        size_t shown = 0;
        terminal_line(stdout, STR_FMT ":", STR_ARG(change->key));
        for (const struct json *name = json_first(change); name && shown < max_names;
             name = name->next, shown++)
            terminal_line(stdout, "  %s", json_cstr(name));
        if (shown < json_count(change))
            terminal_line(stdout, "  and %zu more, which keelson upgrade check lists",
                          json_count(change) - shown);
    }
}

static int print_document(struct session *s, const struct json *found, struct err *err)
{
    struct json *items = json_new(s->arena, JSON_ARRAY);
    for (const struct json *change = json_first(found); change; change = change->next) {
        struct json *item = json_append(s->arena, items, json_new(s->arena, JSON_OBJECT));
        json_set_str(s->arena, item, "change", change->key);
        json_set(s->arena, item, "objects", json_clone(s->arena, change));
    }
    return terminal_print_items(s->output, s->arena, items, err);
}

/* Takes the result of a request. A path that is forbidden or not served does not end the search. */
static int tolerate(const struct session *s, const struct search *search, const char *path, int rc)
{
    if (rc < 0 && s->status == 403)
        json_set_bool(s->arena, search->forbidden, strrchr(path, '/') + 1, true);
    return rc < 0 && s->status != 403 && s->status != 404 ? rc : 0;
}

static int find(struct session *s, struct search *search, struct err *err)
{
    struct json *listed = json_new(s->arena, JSON_OBJECT);
    int rc = 0;
    for (const struct upgrade_change *c = upgrade_changes; c->summary && rc == 0; c++) {
        struct json *response = NULL;
        if (!c->related || json_get(search->related, c->related))
            continue;
        rc = tolerate(s, search, c->related, session_get(s, c->related, &response, err));
        if (response)
            json_set(s->arena, search->related, c->related, response);
    }
    for (const struct upgrade_change *c = upgrade_changes; c->summary && rc == 0; c++) {
        if (json_get(listed, c->list))
            continue;
        json_set_bool(s->arena, listed, c->list, true);
        search->list = c->list;
        rc = tolerate(s, search, c->list, session_each(s, c->list, true, examine, search, err));
    }
    return rc;
}

/* Prints what it has found also if it may not read a list. */
static int report(struct session *s, size_t max_names, struct err *err)
{
    struct search search = {.arena = s->arena,
                            .found = json_new(s->arena, JSON_OBJECT),
                            .related = json_new(s->arena, JSON_OBJECT),
                            .forbidden = json_new(s->arena, JSON_OBJECT)};
    const char *forbidden = "";
    const int rc = find(s, &search, err);
    if (rc < 0)
        return rc;
    for (const struct json *f = json_first(search.forbidden); f && forbidden; f = f->next)
        forbidden = arena_printf(s->arena, "%s " STR_FMT, forbidden, STR_ARG(f->key));
    if (!forbidden || s->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!s->output)
        print(search.found, max_names);
    else if (print_document(s, search.found, err) < 0)
        return -E_NOMEM;
    if (forbidden[0])
        return err_set(err, E_FORBIDDEN,
                       "you may not read these, so they were not checked:%s; run the check as a "
                       "cluster administrator",
                       forbidden);
    if (s->output)
        return 0;
    if (!json_count(search.found))
        terminal_line(stdout, "No object was found that the changes of " UPGRADE_CHANGES_RELEASE
                              " affect.");
    terminal_line(stdout, "See \"Cases that it cannot find\" in " STEPS " too.");
    return 0;
}

/* By minor version, so that development builds count as their release. */
static int64_t compare_releases(const char *a, const char *b)
{
    struct release_version x, y;
    if (release_version_parse(str_of(a), &x, NULL) < 0 ||
        release_version_parse(str_of(b), &y, NULL) < 0)
        return -1;
    return x.major != y.major ? (int64_t)x.major - y.major : (int64_t)x.minor - y.minor;
}

void upgrade_report_changes(struct session *s, const struct json *machines, const char *version)
{
    enum { NAMES_MAX = 5 };
    struct err err = {0};
    const struct json *older = json_first(machines);
    while (older && compare_releases(json_path_cstr(older, "status.version"), version) >= 0)
        older = older->next;
    const bool known = compare_releases(version, UPGRADE_CHANGES_RELEASE) == 0;
    if (older && !known && compare_releases(version, keelson_version) != 0)
        terminal_line(stdout,
                      "To find the objects that %s affects, run keelson upgrade check with the "
                      "program of that release.",
                      version);
    if (older && known && report(s, NAMES_MAX, &err) < 0)
        terminal_line(stderr, "Warning: the search for affected objects is incomplete: %s",
                      err.text);
    fflush(stdout); /* before the question */
}

int upgrade_check_main(const struct args *a)
{
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    const int rc = session_open(&s, &err);
    return session_finish(&s, rc < 0 ? rc : report(&s, SIZE_MAX, &err), &err);
}
