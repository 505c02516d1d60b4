/* See zpages.h. */
#include "lib/net/zpages.h"

#include "lib/base/kubernetes.h"
#include "lib/codec/time.h"
#include "lib/codec/yaml/yaml.h"

#define GROUP             "config.k8s.io"
#define BINARY_VERSION    (&KUBERNETES_VERSION[1])
#define EMULATION_VERSION "1." KUBERNETES_MINOR

static const char *const kinds[] = {[ZPAGE_STATUS] = "Statusz", [ZPAGE_FLAGS] = "Flagz"};

struct media_range {
    struct str type, group, version, kind;
};

static struct media_range parse_range(struct str text)
{
    struct media_range range = {0};
    struct str value, name;
    if (str_split(&text, ';', &value))
        range.type = str_trim(value);
    while (str_split(&text, ';', &value) && str_split(&value, '=', &name))
        if (str_is(str_trim(name), "g"))
            range.group = str_trim(value);
        else if (str_is(str_trim(name), "v"))
            range.version = str_trim(value);
        else if (str_is(str_trim(name), "as"))
            range.kind = str_trim(value);
    return range;
}

static const char *write_text(const struct zpages *z, enum zpage page, struct buf *out)
{
    const long long up = z->uptime_s;
    char started[TIME_TEXT];
    time_format(z->started_s * 1000000, started);
    buf_printf(out, "\n%s %s\nWarning: This endpoint is not meant to be machine parseable.\n\n",
               z->component, page == ZPAGE_STATUS ? "statusz" : "flagz");
    if (page == ZPAGE_STATUS)
        buf_printf(out,
                   "Started: %s\nUp: %lld hr %02lld min %02lld sec\nGo version: none\n"
                   "Binary version: %s\nEmulation version: " EMULATION_VERSION "\nPaths: %s\n",
                   started, up / 3600, up / 60 % 60, up % 60, BINARY_VERSION, z->paths);
    else
        for (const struct json *m = json_first(z->flags); m; m = m->next)
            buf_printf(out, STR_FMT "=%s\n", STR_ARG(m->key), json_cstr(m));
    return "text/plain; charset=utf-8";
}

static struct json *make_object(struct arena *a, const struct zpages *z, enum zpage page,
                                struct str version)
{
    struct json *o = json_new(a, JSON_OBJECT);
    char started[TIME_TEXT];
    json_set_cstr(a, o, "kind", kinds[page]);
    json_set_cstr(a, o, "apiVersion", arena_printf(a, GROUP "/" STR_FMT, STR_ARG(version)));
    json_set_cstr(a, json_object_at(a, o, "metadata"), "name", z->component);
    if (page == ZPAGE_FLAGS) {
        json_set(a, o, "flags", json_clone(a, z->flags));
        return o;
    }
    time_format(z->started_s * 1000000, started);
    json_set_cstr(a, o, "startTime", started);
    json_set_i64(a, o, "uptimeSeconds", z->uptime_s);
    json_set_cstr(a, o, "goVersion", "none");
    json_set_cstr(a, o, "binaryVersion", BINARY_VERSION);
    json_set_cstr(a, o, "emulationVersion", EMULATION_VERSION);
    for (struct str rest = str_of(z->paths), path; str_split(&rest, ' ', &path);)
        json_append(a, json_array_at(a, o, "paths"), json_new_str(a, path));
    return o;
}

const char *zpages_write(struct arena *a, const struct zpages *z, enum zpage page,
                         struct str accept, struct buf *out)
{
    if (!str_trim(accept).n)
        return write_text(z, page, out);
    for (struct str entry; str_split(&accept, ',', &entry);) {
        const struct media_range r = parse_range(entry);
        if (str_is(r.type, "text/plain") || str_is(r.type, "text/*") || str_is(r.type, "*/*"))
            return write_text(z, page, out);
        if (!str_is(r.group, GROUP) || !str_is(r.kind, kinds[page]) ||
            !(str_is(r.version, "v1beta1") || str_is(r.version, "v1alpha1")))
            continue;
        if (str_is(r.type, "application/json")) {
            json_write(out, make_object(a, z, page, r.version));
            return "application/json";
        }
        if (str_is(r.type, "application/yaml")) {
            yaml_write(out, make_object(a, z, page, r.version));
            return "application/yaml";
        }
    }
    return NULL;
}
