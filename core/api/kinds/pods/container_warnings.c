/* Containers that are valid but hide something: environment, ports, profiles. See pod_parts.h. */
#include <stdio.h>

#include "api/kinds/pods/pod_parts.h"

static const char *text(struct write *w, const struct field *f)
{
    return field_text(w->a, f);
}

/* ---- environment ---- */

static void warn_env(struct write *w, const struct field *f, const struct json *env)
{
    struct map seen = {0};
    int64_t i = 0;
    for (const struct json *v = json_first(env); v; v = v->next, i++) {
        struct str name = json_path_str(v, "name"), value = json_path_str(v, "value");
        void *before = NULL;
        if (map_set(&seen, name, w, &before) < 0 || !before)
            continue;
        /* X="$(X) and more" goes on from what was there. */
        struct str own = str_of(arena_printf(w->a, "$(" STR_FMT ")", STR_ARG(name)));
        if (json_absent(json_get(v, "valueFrom")) && str_find(value, own) >= 0 && !str_eq(value, own))
            continue;
        request_warn(w->r,
                     "%s: hides previous definition of \"" STR_FMT
                     "\", which may be dropped when using apply",
                     text(w, FIELD_AT(f, i)), STR_ARG(name));
    }
    map_done(&seen, NULL);
}

/* ---- profiles that are annotations ---- */

static void warn_profile(struct write *w, const struct field *f, const struct json *template,
                         const struct json *container, const char *prefix, const char *member,
                         const char *since)
{
    const struct json *annotations = json_path(template, "metadata.annotations");
    const struct str parts[] = {str_of(prefix), json_path_str(container, "name")};
    const char *key = annotations ? arena_join(w->a, parts, 2).p : NULL;
    if (!key || !json_get(annotations, key) ||
        !json_absent(json_get(json_get(container, "securityContext"), member)))
        return;
    request_warn(w->r, "%s: %s; use the \"%s\" field instead",
                 text(w, FIELD_KEY(FIELD(FIELD(f, "metadata"), "annotations"), str_of(key))), since,
                 member);
}

/* ---- ports ---- */

/* One of the pod's ports: where it stands, and what it says. */
struct place {
    const struct field *container;
    int64_t index;
    const struct json *port;
};

static const char *place_text(struct write *w, const struct place *p)
{
    return text(w, FIELD_AT(FIELD(p->container, "ports"), p->index));
}

static void warn_pair(struct write *w, const struct place *p, const struct place *o)
{
    int64_t host = json_path_i64(p->port, "hostPort", 0), other = json_path_i64(o->port, "hostPort", 0);
    struct str ip = json_path_str(p->port, "hostIP"), other_ip = json_path_str(o->port, "hostIP");
    struct str name = json_path_str(p->port, "name");
    if (name.n && str_eq(name, json_path_str(o->port, "name")))
        request_warn(w->r,
                     "%s: duplicate port name \"" STR_FMT
                     "\" with %s, services and probes that select ports by name will use %s",
                     place_text(w, p), STR_ARG(name), place_text(w, o), place_text(w, o));
    if (json_path_i64(p->port, "containerPort", 0) != json_path_i64(o->port, "containerPort", 0) ||
        !str_eq(json_path_str(p->port, "protocol"), json_path_str(o->port, "protocol")))
        return;
    const char *how = host == other && str_eq(ip, other_ip)           ? "duplicate"
                      : !host || !other                               ? "overlapping"
                      : host == other && (ip.n == 0) != (other_ip.n == 0) ? "dangerously ambiguous"
                                                                      : NULL;
    if (how)
        request_warn(w->r, "%s: %s port definition with %s", place_text(w, p), how, place_text(w, o));
}

static void warn_ports(struct write *w, const struct place *places, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct json *p = places[i].port;
        if (json_path_str(p, "hostIP").n && !json_path_i64(p, "hostPort", 0))
            request_warn(w->r,
                         "%s: hostIP set without hostPort: {Name:%s HostPort:0 ContainerPort:%lld "
                         "Protocol:%s HostIP:%s}",
                         place_text(w, &places[i]), json_path_cstr(p, "name"),
                         (long long)json_path_i64(p, "containerPort", 0),
                         json_path_cstr(p, "protocol"), json_path_cstr(p, "hostIP"));
        for (size_t k = 0; k < i; k++)
            warn_pair(w, &places[i], &places[k]);
    }
}

void containers_warn(struct write *w, const struct field *f, const struct json *template)
{
    static const char *const lists[] = {"initContainers", "containers", "ephemeralContainers"};
    enum { PORTS_MOST = 100 }; /* looked at */
    struct place places[PORTS_MOST];
    const struct field *spec = FIELD(f, "spec");
    size_t count = 0;
    for (size_t k = 0; k < 3; k++) {
        int64_t i = 0;
        const struct json *c = json_first(json_get(json_get(template, "spec"), lists[k]));
        for (; c; c = c->next, i++) {
            struct field *at = arena_zalloc(w->a, 2 * sizeof *at);
            if (!at)
                return;
            at[0] = *FIELD(spec, lists[k]);
            at[1] = *FIELD_AT(&at[0], i);
            int64_t n = 0;
            for (const struct json *p = json_first(json_get(c, "ports")); p && count < PORTS_MOST;
                 p = p->next)
                places[count++] = (struct place){&at[1], n++, p};
            warn_env(w, FIELD(&at[1], "env"), json_get(c, "env"));
            fraction_warn(w, FIELD(FIELD(&at[1], "resources"), "limits"),
                          json_path(c, "resources.limits"));
            fraction_warn(w, FIELD(FIELD(&at[1], "resources"), "requests"),
                          json_path(c, "resources.requests"));
            warn_profile(w, f, template, c, "container.seccomp.security.alpha.kubernetes.io/",
                         "seccompProfile", "non-functional in v1.27+");
            if (f)
                warn_profile(w, f, template, c, "container.apparmor.security.beta.kubernetes.io/",
                             "appArmorProfile", "deprecated since v1.30");
        }
    }
    warn_ports(w, places, count);
}
