/* Files of one volume that would lie on each other. See pod_parts.h. */
#include <stdlib.h>

#include "controlplane/api/kinds/pods/pod_parts.h"

struct path {
    struct str text;
    const char *source; /* "" or where a projected file comes from */
    size_t position;
    const struct path *above; /* the nearest one that covers it */
};

struct paths {
    struct write *w;
    const char *volume, *kind;
    struct path *at;
    size_t count, room;
};

/* Is the one path the other, or a directory above it? */
static bool covers(struct str above, struct str path)
{
    return str_starts(path, above) && (path.n == above.n || path.p[above.n] == '/');
}

/* A directory is followed at once by all that it covers. */
static int by_path(const void *x, const void *y)
{
    const struct path *a = x, *b = y;
    size_t i = 0;
    while (i < a->text.n && i < b->text.n && a->text.p[i] == b->text.p[i])
        i++;
    const int left = i == a->text.n ? -2 : a->text.p[i] == '/' ? -1 : (unsigned char)a->text.p[i];
    const int right = i == b->text.n ? -2 : b->text.p[i] == '/' ? -1 : (unsigned char)b->text.p[i];
    const int order = left != right ? left - right : strcmp(a->source, b->source);
    return order ? order : (a->position > b->position) - (a->position < b->position);
}

static void warn_pair(struct paths *p, const struct path *later, const struct path *earlier)
{
    request_warn(p->w->r, "volume \"%s\" (%s): overlapping paths: \"" STR_FMT "\"%s%s%s with \"" STR_FMT "\"%s%s%s",
                 p->volume, p->kind,
                 STR_ARG(later->text), later->source[0] ? " (" : "", later->source, later->source[0] ? ")" : "",
                 STR_ARG(earlier->text), earlier->source[0] ? " (" : "", earlier->source, earlier->source[0] ? ")" : "");
}

/* Of the paths added so far. Beyond WARNINGS_MOST, the response says that more were omitted. */
static void warn_overlaps(struct paths *p)
{
    const struct path *top = NULL;
    unsigned warnings = 0;
    if (p->count)
        qsort(p->at, p->count, sizeof *p->at, by_path);
    for (struct path *x = p->at; p->count && x < p->at + p->count && warnings < WARNINGS_MOST; x++) {
        while (top && !covers(top->text, x->text))
            top = top->above;
        if (top && str_eq(top->text, x->text) && cstr_eq(top->source, x->source)) {
            if (top == x - 1) /* any other warning would repeat one */
                warn_pair(p, x, top);
            continue;
        }
        for (const struct path *o = top; o; o = o->above, warnings++)
            warn_pair(p, o->position < x->position ? x : o, o->position < x->position ? o : x);
        x->above = top;
        top = x;
    }
    p->count = 0;
}

static void add(struct paths *p, struct str path, const char *source)
{
    while (path.n && path.p[path.n - 1] == '/')
        path.n--;
    if (!path.n || !source)
        return;
    if (p->count == p->room) {
        const size_t room = p->room ? 2 * p->room : 4;
        struct path *more = arena_alloc(p->w->a, room * sizeof *more);
        if (!more)
            return;
        if (p->count)
            memcpy(more, p->at, p->count * sizeof *more);
        p->at = more;
        p->room = room;
    }
    p->at[p->count] = (struct path){path, source, p->count, NULL};
    p->count++;
}

static void add_items(struct paths *p, const struct json *items, const char *source)
{
    for (const struct json *m = json_first(items); m; m = m->next)
        add(p, json_path_str(m, "path"), source ? source : "");
}

/* Every pod has one of these, so it does without printf. */
static const char *source_name(struct arena *a, struct str kind, struct str name)
{
    return arena_join(a, (struct str[]){kind, STR(" \""), name, STR("\"")}, 4).p;
}

static void add_projection(struct paths *p, const struct json *s)
{
    struct arena *a = p->w->a;
    const struct json *bundle = json_get(s, "clusterTrustBundle");
    if (!json_count(s))
        request_warn(p->w->r, "volume \"%s\" (Projected) has no sources provided", p->volume);
    else if (json_path(s, "configMap.items"))
        add_items(p, json_path(s, "configMap.items"),
                  source_name(a, STR("ConfigMap"), json_path_str(s, "configMap.name")));
    else if (json_path(s, "secret.items"))
        add_items(p, json_path(s, "secret.items"),
                  source_name(a, STR("Secret"), json_path_str(s, "secret.name")));
    else if (json_path(s, "downwardAPI.items"))
        add_items(p, json_path(s, "downwardAPI.items"), "DownwardAPI");
    else if (json_get(s, "serviceAccountToken"))
        add(p, json_path_str(s, "serviceAccountToken.path"), "ServiceAccountToken");
    else if (bundle)
        add(p, json_path_str(bundle, "path"),
            source_name(a, STR("ClusterTrustBundle"),
                        json_path_str(bundle, json_get(bundle, "name") ? "name" : "signerName")));
}

void volume_overlap_warn(struct write *w, const struct json *v)
{
    static const char *const kinds[][3] = {{"configMap", "ConfigMap", "name"},
                                           {"secret", "Secret", "secretName"},
                                           {"downwardAPI", "DownwardAPI", NULL}};
    struct paths *p = &(struct paths){.w = w, .volume = json_path_cstr(v, "name")};
    for (size_t i = 0; i < 3; i++) {
        const struct json *source = json_get(v, kinds[i][0]);
        if (json_count(json_get(source, "items")) < 2)
            continue;
        p->kind = kinds[i][2] ? arena_printf(w->a, "%s \"%s\"", kinds[i][1],
                                             json_path_cstr(source, kinds[i][2]))
                              : kinds[i][1];
        add_items(p, json_get(source, "items"), "");
        if (p->kind)
            warn_overlaps(p);
    }
    if (json_absent(json_get(v, "projected")))
        return;
    p->kind = "Projected";
    for (const struct json *s = json_first(json_path(v, "projected.sources")); s; s = s->next)
        add_projection(p, s);
    warn_overlaps(p);
}
