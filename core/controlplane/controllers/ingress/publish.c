/* Writes the results of a reconcile job: the route set, the object's status, and one warning event
 * for all its problems. */
#include "controlplane/controllers/ingress/routing.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"

enum { NAME_DIGEST_BYTES = 16, MESSAGE_BYTES = 4096, TEXT_BYTES = 512 };

const char *job_text(struct job *j, const char *format, ...)
{
    for (size_t size = TEXT_BYTES;; size *= 4) {
        CLEANUP_FREE char *scratch = mem_alloc(size);
        va_list args;
        va_start(args, format);
        const bool fits = scratch && str_vformat(scratch, size, format, args);
        va_end(args);
        j->a->failed |= !scratch;
        if (fits || !scratch) {
            const char *text = fits ? arena_strdup(j->a, scratch) : NULL;
            return text ? text : "";
        }
    }
}

void job_problem(struct job *j, const char *text)
{
    job_add_name(j, j->problems, text);
}

struct json *job_append(struct job *j, struct json *parent, const char *name)
{
    return json_append(j->a, json_array_at(j->a, parent, name), json_new(j->a, JSON_OBJECT));
}

void job_copy(struct job *j, struct json *to, const char *name, const struct json *value)
{
    if (value)
        json_set(j->a, to, name, json_clone(j->a, value));
}

struct str annotation_of(const struct json *object, const char *name)
{
    return json_str(json_get(json_path(object, "metadata.annotations"), name));
}

void annotate(struct job *j, struct json *object, const char *name, struct str value)
{
    json_set_str(j->a, json_object_at(j->a, json_get(object, "metadata"), "annotations"), name,
                 value);
}

struct str names_joined(struct job *j, const struct json *object, const char *between)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, LIMIT_BODY_BYTES);
    JSON_EACH (member, object)
        buf_printf(&text, "%s%s", member->key.p, member->next ? between : "");
    const char *joined = job_text(j, "%s", buf_cstr(&text));
    j->a->failed |= text.failed;
    return str_of(joined);
}

const char *hashed_name(struct job *j, const char *prefix, struct str text)
{
    uint8_t digest[SHA256_BYTES];
    char hex[SHA256_HEX];
    sha256_of(text, digest);
    hex_encode(hex, digest, NAME_DIGEST_BYTES);
    return job_text(j, "%s-%s", prefix, hex);
}

struct str secret_get(struct job *j, const struct json *secret, const char *name)
{
    return secret_decode(j, json_str(json_get(json_get(secret, "data"), name)));
}

struct str secret_decode(struct job *j, struct str coded)
{
    char *plain = arena_alloc(j->a, coded.n + 3);
    size_t n;
    return plain && base64_decode(plain, &n, coded) == 0 ? str_make(plain, n) : STR("");
}

void secret_put(struct job *j, struct json *secret, const char *name, struct str value)
{
    char *coded = arena_alloc(j->a, base64_encoded_size(value.n));
    if (coded)
        json_set_str(j->a, json_object_at(j->a, secret, "data"), name,
                     str_make(coded, base64_encode(coded, value.p, value.n)));
}

void job_store(struct job *j, enum routing_kind kind, const char *namespace,
               const struct json *object)
{
    const struct cache *seen = job_cache(j, kind);
    if (j->waiting)
        return;
    if (json_path(object, "metadata.resourceVersion"))
        plan_update(j->plan,
                    job_path(j, kind, namespace, json_path_cstr(object, "metadata.name"), NULL),
                    object, seen);
    else
        plan_create(j->plan, job_path(j, kind, namespace, NULL, NULL), object, seen,
                    PLAN_TOLERATE_EXISTS);
}

static const char *set_name(struct job *j)
{
    return hashed_name(j, "routes", str_of(j->key));
}

struct json *job_published(struct job *j)
{
    return job_get(j, KIND_SET, ROUTE_SET_NAMESPACE, set_name(j));
}

static void name_source(struct job *j)
{
    struct json *source = json_object_at(j->a, j->set, "source");
    job_copy(j, source, "apiVersion", json_get(j->object, "apiVersion"));
    job_copy(j, source, "kind", json_get(j->object, "kind"));
    json_set_cstr(j->a, source, "namespace", j->namespace);
    json_set_cstr(j->a, source, "name", j->name);
    job_copy(j, source, "uid", json_path(j->object, "metadata.uid"));
    job_copy(j, j->set, "created", json_path(j->object, "metadata.creationTimestamp"));
}

/* False: there is to be none. */
static bool write_set(struct job *j, struct json *secret)
{
    const struct str claims = names_joined(j, j->claims, ",");
    if (!json_count(j->set) && !claims.n)
        return false;
    name_source(j);
    const struct str text = job_set_text(j, ROUTE_SET_BYTES);
    if (j->waiting)
        return true;
    if (!text.n) {
        job_problem(j, "Not served: its routes and certificates exceed 1 MB, or 100,000 "
                       "combinations of path, host and port. Split it into several objects");
        return false;
    }
    CLEANUP_FREE char *acme = json_count(j->acme) ? ctl_text(j->acme) : NULL;
    j->a->failed |= json_count(j->acme) && !acme;
    if (str_eq(secret_get(j, secret, ROUTE_SET_DATA), text) &&
        str_eq(secret_get(j, secret, ROUTING_ACME_DATA), str_of(acme)) &&
        str_eq(annotation_of(secret, ROUTING_CLAIMS), claims))
        return true;
    if (!secret && !job_get(j, KIND_NAMESPACE, "", ROUTE_SET_NAMESPACE)) {
        job_store(j, KIND_NAMESPACE, "", job_new_object(j, KIND_NAMESPACE, ROUTE_SET_NAMESPACE));
        plan_barrier(j->plan);
    }
    if (!secret)
        secret = job_new_object(j, KIND_SET, set_name(j));
    json_set_cstr(j->a, secret, "type", ROUTING_SET_TYPE);
    annotate(j, secret, ROUTING_SOURCE, str_of(j->key));
    annotate(j, secret, ROUTING_CLAIMS, claims);
    annotate(j, secret, ROUTE_SET_USES, names_joined(j, j->services, ","));
    secret_put(j, secret, ROUTE_SET_DATA, text);
    if (acme)
        secret_put(j, secret, ROUTING_ACME_DATA, str_of(acme));
    else
        json_remove(json_get(secret, "data"), ROUTING_ACME_DATA);
    job_store(j, KIND_SET, ROUTE_SET_NAMESPACE, secret);
    plan_event_failed(j->plan, j->object, "NotServed", ROUTING_COMPONENT,
                      "Failed to store its routes");
    return true;
}

/* Not with a write: should that meet a conflict, the event would be lost. The job comes again. */
static void report_problems(struct job *j)
{
    struct str text = names_joined(j, j->problems, ". ");
    while (text.n > MESSAGE_BYTES || (text.n && (text.p[text.n] & 0xc0) == 0x80))
        text.n--;
    if (text.n)
        ctl_tell_once(&j->routing->told, j->plan, j->object, "Warning", "NotAsWritten",
                      ROUTING_COMPONENT, job_text(j, STR_FMT, STR_ARG(text)));
    else
        map_remove(&j->routing->told, json_path_str(j->object, "metadata.uid"));
}

void job_publish(struct job *j)
{
    const struct cache *sets = job_cache(j, KIND_SET);
    struct json *secret = job_published(j);
    if (!job_cache(j, KIND_NAMESPACE) || j->waiting || j->a->failed)
        return;
    if (!write_set(j, secret) && secret && !j->a->failed) {
        const char *name = json_path_cstr(secret, "metadata.name");
        plan_delete(j->plan, job_path(j, KIND_SET, ROUTE_SET_NAMESPACE, name, NULL),
                    cache_get(sets, ROUTE_SET_NAMESPACE, name), NULL, sets);
    }
    if (!j->object || j->waiting)
        return;
    if (json_equal(j->status, json_get(j->object, "status"))) {
        report_problems(j);
        return;
    }
    json_set(j->a, j->object, "status", j->status);
    plan_barrier(j->plan);
    plan_update(j->plan, job_path(j, j->kind, j->namespace, j->name, "status"), j->object,
                job_cache(j, j->kind));
}
