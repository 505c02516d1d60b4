/* See endpoint.h. */
#include "kube/registry/endpoint.h"

#include "lib/base/str_buffer.h"

struct finding {
    const struct pull_options *o;
    struct endpoints *to;
    size_t room;
    char host[PULL_NAME_BYTES]; /* of the registry itself */
};

static bool same_host(const char *a, const char *b)
{
    return str_eq_nocase(str_of(a), str_of(b));
}

/* The entry that names this host; "*" names none. */
static const struct pull_registry *entry_of(const struct pull_options *o, const char *name)
{
    for (size_t i = 0; i < o->registry_count; i++)
        if (same_host(o->registries[i].name, name))
            return &o->registries[i];
    return NULL;
}

/* Each mirror and each login, and the machine's own, by up to two schemes. */
static size_t room_for(const struct pull_options *o, const char *registry)
{
    size_t count = o->login_count + 1;
    for (size_t i = 0; i < o->registry_count; i++)
        if (same_host(o->registries[i].name, registry) || cstr_eq(o->registries[i].name, "*"))
            count += o->registries[i].mirror_count;
    return 2 * count;
}

static int add(struct finding *f, const char *scheme, const char *text, const struct endpoint *like, struct err *err)
{
    struct endpoint *e = &f->to->at[f->to->count];
    char url[HTTP_URL_BYTES];
    ASSERT(f->to->count < f->room);
    *e = *like;
    if (!str_format(url, sizeof url, "%s%s", scheme, text))
        return err_set(err, E_LIMIT, "the mirror's URL is too long: %s", text);
    int rc = http_url_parse(str_of(url), &e->url, err);
    if (rc < 0)
        return err_wrap(err, rc, "registry configuration");
    f->to->count++;
    return 0;
}

/* ---- mirrors ---- */

static int add_mirror(struct finding *f, const char *text, const struct pull_registry *of, struct err *err)
{
    const char *scheme = strstr(text, "://"), *host = scheme ? scheme + 3 : text;
    char name[PULL_NAME_BYTES];
    if (!str_copy(name, sizeof name, str_make(host, strcspn(host, "/"))))
        return err_set(err, E_LIMIT, "the mirror's host name is too long: %s", text);
    const struct pull_registry *own = entry_of(f->o, name);
    struct endpoint e = {.mirror = !same_host(name, f->host), .tls = own && own->tls ? own->tls : of->tls,
                         .to_http = of->plain_http || (own && own->plain_http)};
    if (own)
        e.login = (struct pull_login){.username = own->username, .password = own->password};
    return add(f, scheme ? "" : e.to_http ? "http://" : "https://", text, &e, err);
}

static int add_mirrors(struct finding *f, const char *registry, struct err *err)
{
    int rc = 0;
    for (size_t i = 0; i < f->o->registry_count; i++) {
        const struct pull_registry *c = &f->o->registries[i];
        if (!same_host(c->name, registry) && strcmp(c->name, "*") != 0)
            continue;
        for (size_t m = 0; rc == 0 && m < c->mirror_count; m++)
            rc = add_mirror(f, c->mirrors[m], c, err);
    }
    return rc;
}

/* ---- the registry itself ---- */

static bool is_loopback(const char *registry)
{
    struct str host = str_of(registry);
    struct net_addr a;
    if (net_addr_parse(host, false, &a) == 0 || net_addr_parse(host, true, &a) == 0)
        return net_addr_is_local(&a);
    return str_is(host, "localhost") || str_starts(host, STR("localhost:"));
}

/* By http if it is configured so, else https; one on this machine is asked by http first unless it is said
 * whom to trust there. Nothing else ever falls back to http: who can break https on the way would be given
 * the credentials. */
static int add_itself(struct finding *f, const struct pull_registry *c, const struct pull_login *login, struct err *err)
{
    struct endpoint e = {.tls = c ? c->tls : NULL, .to_http = c && c->plain_http};
    bool plain = e.to_http, loopback = is_loopback(f->host) && !e.tls;
    int rc = 0;
    if (login)
        e.login = *login;
    if (plain || loopback)
        rc = add(f, "http://", f->host, &e, err);
    return rc == 0 && !plain ? add(f, "https://", f->host, &e, err) : rc;
}

int endpoints_find(const struct pull_options *o, const struct pull_reference *reference, struct endpoints *ret_endpoints,
                   struct err *err)
{
    const char *name = reference->registry;
    struct finding f = {.o = o, .to = ret_endpoints, .room = room_for(o, name)};
    const struct pull_registry *own = entry_of(o, name), *trust = own ? own : entry_of(o, "*");
    STR_MUST_FORMAT(f.host, sizeof f.host, "%s", strcmp(name, "docker.io") == 0 ? "registry-1.docker.io" : name);
    *ret_endpoints = (struct endpoints){.at = mem_calloc(f.room, sizeof(struct endpoint))};
    if (!ret_endpoints->at)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = add_mirrors(&f, name, err);
    for (size_t i = 0; rc == 0 && i < o->login_count; i++)
        rc = add_itself(&f, trust, &o->logins[i], err);
    const struct pull_login machine = {.username = own ? own->username : NULL, .password = own ? own->password : NULL};
    if (rc == 0 && (machine.username || !o->login_count))
        rc = add_itself(&f, trust, &machine, err);
    return rc;
}

bool endpoint_other_scheme(const struct endpoint *a, const struct endpoint *b)
{
    return a->url.https != b->url.https && a->url.port == b->url.port && same_host(a->url.host, b->url.host);
}
