/*
 * Ownership of resources that Ingresses and routes compete for: host names, listener slots and
 * ACME Secrets. Claims are stored in an annotation of the route set, with an ordered index over it,
 * so they survive controller restarts and lookups stay cheap.
 *
 *   Host/HOST CREATED shared|own NAMESPACE
 *   Certificate/HOST:PORT CREATED own NAMESPACE
 *   Secret/NAMESPACE/NAME CREATED JOB
 *   Gateway/NAMESPACE/NAME LISTENER
 *   BackendTLSPolicy/NAMESPACE/NAME GATEWAY
 *   Port/NUMBER CREATED JOB
 *   Nodes/addresses CREATED JOB
 *
 * At a dedicated address, its scope and a slash precede HOST. All Ingresses make the same claim of
 * the last two kinds, which sorts after the others.
 *
 * A host is held by its oldest claim, and an object that is refused makes none: who came first
 * keeps it, whatever an older object is changed to. Of two that claim at once the younger
 * withdraws.
 */
#include "controlplane/controllers/ingress/routing.h"
#include "lib/base/str_buffer.h"

enum { CLAIM_BYTES = 1024, GATHER_MS = 100 };

void claims_index(const struct json *secret, void (*emit)(void *, const char *), void *arg)
{
    struct str rest = annotation_of(secret, ROUTING_CLAIMS), claim;
    char text[CLAIM_BYTES];
    while (str_split(&rest, ',', &claim))
        if (claim.n && str_copy(text, sizeof text, claim))
            emit(arg, text);
}

/* thing: with its space. The terms of the oldest claim, "own NAMESPACE"; NULL: there is none. */
static const char *holder_of(const struct cache *sets, const char *thing)
{
    const char *first = cache_index_from(sets, ROUTING_INDEX, thing);
    const char *terms =
        str_starts(str_of(first), str_of(thing)) ? strchr(first + strlen(thing), ' ') : NULL;
    return terms ? terms + 1 : NULL;
}

/* The claim of `thing` that follows `after`, or with NULL the first. NULL: there is none. */
static const char *next_claim(const struct cache *sets, const char *thing, const char *after)
{
    char from[CLAIM_BYTES + 1];
    if (!str_format(from, sizeof from, "%s%s", after ? after : thing, after ? "\x01" : ""))
        return NULL; /* no claim is that long */
    const char *claim = cache_index_from(sets, ROUTING_INDEX, from);
    return str_starts(str_of(claim), str_of(thing)) ? claim : NULL;
}

/* What the readers of a thing depend on. Of its users they read the first two. */
static const char *summary_of(const struct cache *sets, const char *thing,
                              char text[2 * CLAIM_BYTES])
{
    if (!str_starts(str_of(thing), STR("Port/")) && !str_starts(str_of(thing), STR("Nodes/")))
        return holder_of(sets, thing);
    const char *first = next_claim(sets, thing, NULL),
               *second = first ? next_claim(sets, thing, first) : NULL;
    if (first)
        STR_MUST_FORMAT(text, 2 * CLAIM_BYTES, "%s,%s", first, second ? second : "");
    return first ? text : NULL;
}

static void claim_changed(void *routing, const char *claim)
{
    struct routing *r = routing;
    const size_t n = strcspn(claim, " ");
    char thing[CLAIM_BYTES], summary[2 * CLAIM_BYTES];
    if (!claim[n] || str_starts(str_of(claim), STR("Gateway/")) ||
        str_starts(str_of(claim), STR("BackendTLSPolicy/"))) {
        STR_MUST_COPY(thing, sizeof thing, str_make(claim, n));
        controller_enqueue_after(r->unit.controller, thing, GATHER_MS);
        return;
    }
    STR_MUST_COPY(thing, sizeof thing, str_make(claim, n + 1));
    const char *holder = summary_of(r->sources[KIND_SET].cache, thing, summary);
    if (holder && cstr_eq(holder, map_get(&r->holders, str_of(thing))))
        return;
    mem_free(map_remove(&r->holders, str_of(thing)));
    char *kept = holder ? mem_strdup(holder) : NULL;
    if (kept && map_set(&r->holders, str_of(thing), kept, NULL) < 0)
        mem_free(kept);
    routing_wake(r, thing);
}

void claims_changed(struct routing *r, const struct json *old, const struct json *new)
{
    if (str_eq(annotation_of(old, ROUTING_CLAIMS), annotation_of(new, ROUTING_CLAIMS)))
        return;
    claims_index(old, claim_changed, r);
    claims_index(new, claim_changed, r);
}

/* Returns the namespace that is in the way, or nothing. */
static struct str add_claim(struct job *j, const char *thing, bool shared)
{
    const struct cache *sets = job_cache(j, KIND_SET);
    struct str namespace = str_of(sets ? holder_of(sets, thing) : NULL), terms;
    job_depend(j, thing);
    if (namespace.n && str_split(&namespace, ' ', &terms) && !str_is(namespace, j->namespace) &&
        !(shared && str_is(terms, "shared")))
        return namespace;
    job_add_name(j, j->claims,
                 job_text(j, "%s%s %s %s", thing,
                          json_path_cstr(j->object, "metadata.creationTimestamp"),
                          shared ? "shared" : "own", j->namespace));
    return STR("");
}

static const char *scoped(struct job *j, const char *host)
{
    return j->scope ? job_text(j, "%s/%s", j->scope, host) : host;
}

bool claim_host(struct job *j, const char *host, bool shared)
{
    const struct str other =
        *host ? add_claim(j, job_text(j, "Host/%s ", scoped(j, host)), shared) : STR("");
    if (other.n)
        job_problem(j, job_text(j,
                                "Host %s is ignored: namespace %s already uses it. To let "
                                "namespaces share hosts, annotate the "
                                "IngressClass with " ROUTING_SHARED "=true",
                                host, other.p));
    return !other.n;
}

bool claim_certificate(struct job *j, const char *host, int64_t port)
{
    return !add_claim(j, job_text(j, "Certificate/%s:%ld ", scoped(j, host), port), false).n;
}

const char *claim_secret_holder(struct job *j, const char *name)
{
    const struct cache *sets = job_cache(j, KIND_SET);
    const char *thing = job_text(j, "Secret/%s/%s ", j->namespace, name);
    job_depend(j, thing);
    return sets ? holder_of(sets, thing) : NULL;
}

void claim_secret(struct job *j, const char *name)
{
    job_add_name(j, j->claims,
                 job_text(j, "Secret/%s/%s %s %s", j->namespace, name,
                          json_path_cstr(j->object, "metadata.creationTimestamp"), j->key));
}

static const char *place_at(struct job *j, const struct json *gateway, const struct json *listener)
{
    return job_text(j, "Gateway/%s/%s %s", json_path_cstr(gateway, "metadata.namespace"),
                    json_path_cstr(gateway, "metadata.name"),
                    hashed_name(j, "listener", json_path_str(listener, "name")));
}

void claim_listener(struct job *j, const struct json *gateway, const struct json *listener)
{
    job_add_name(j, j->claims, place_at(j, gateway, listener));
}

size_t claims_at_listener(struct job *j, const struct json *listener)
{
    const struct cache *sets = job_cache(j, KIND_SET);
    return sets ? cache_index_count(sets, ROUTING_INDEX, place_at(j, j->object, listener)) : 0;
}

void claim_use(struct job *j, const char *thing)
{
    job_add_name(j, j->claims,
                 j->kind == KIND_INGRESS
                     ? job_text(j, "%s ~ Ingresses", thing)
                     : job_text(j, "%s %s %s", thing,
                                json_path_cstr(j->object, "metadata.creationTimestamp"), j->key));
}

const char *claim_first_user(struct job *j, const char *thing, bool other)
{
    const struct cache *sets = job_cache(j, KIND_SET);
    const char *prefix = job_text(j, "%s ", thing), *claim = NULL;
    job_depend(j, prefix);
    while (sets && *prefix && (claim = next_claim(sets, prefix, claim)))
        if (!other || !cstr_eq(strrchr(claim, ' ') + 1, j->key))
            return strrchr(claim, ' ') + 1;
    return NULL;
}

void claim_policy(struct job *j, const char *policy, const struct json *gateway)
{
    job_add_name(j, j->claims,
                 job_text(j, "BackendTLSPolicy/%s %s/%s", policy,
                          json_path_cstr(gateway, "metadata.namespace"),
                          json_path_cstr(gateway, "metadata.name")));
}

struct json *claims_at_policy(struct job *j)
{
    const struct cache *sets = job_cache(j, KIND_SET);
    struct json *gateways = json_new(j->a, JSON_OBJECT);
    const char *prefix = job_text(j, "%s ", j->key), *claim = NULL;
    while (sets && *prefix && (claim = next_claim(sets, prefix, claim)))
        json_set_bool(j->a, gateways, job_text(j, "%s", claim + strlen(prefix)), true);
    return gateways;
}
