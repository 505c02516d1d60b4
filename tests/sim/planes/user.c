/*
 * Users. Each has one Deployment, with which nobody else deals, and knows what it must be as long as
 * the outcome of all that was done to it is known; a Service for its pods; and shares a quota of
 * ConfigMaps with the others; a Job; and volumes that are made by hand for claims without a class.
 */
#include "planes.h"

#include <stdio.h>

#include "codec/json.h"

/* What a request without an answer may still bring about is over after this. */
enum { DOUBT_S = 30 };

static const char *const masters[] = {"system:masters", NULL};
static const char merge[] = "application/merge-patch+json";

static void doubt(struct sim_user *u)
{
    u->unknown++;
    if (u->does < DO_SERVICE && u->does != DO_READ) {
        u->sure = false;
        u->doubt_ns = sim.now_ns + DOUBT_S * SECOND;
    }
}

static void broken(void *ctx, bool called)
{
    if (called)
        doubt(ctx);
}

/* ---- what the answer says, and what it must ---- */

static void read_object(struct sim_user *u, struct str body)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *o;
    arena_init(&a, 1 << 20);
    if (json_parse(&a, body, NULL, &o, NULL)) {
        fail(u->world, "user %d: an answer is no JSON", u->number);
        return;
    }
    struct str rv = json_path_str(o, "metadata.resourceVersion"), v = json_path_str(
        json_get(json_path(o, "spec.template.metadata"), "annotations"), "version");
    int64_t revision = 0, version = 0, replicas = json_path_i64(o, "spec.replicas", -1);
    if (str_to_i64(rv, &revision) || str_to_i64(v, &version))
        fail(u->world, "user %d: its Deployment has version '" STR_FMT "', revision '" STR_FMT "'", u->number,
             STR_ARG(v), STR_ARG(rv));
    if (revision < u->revision)
        fail(u->world, "user %d: revision %lld after %lld", u->number, (long long)revision, (long long)u->revision);
    if (u->sure && (replicas != u->replicas || version != u->version))
        fail(u->world, "user %d: its Deployment has %lld replicas of version %lld, not %lld of %lld", u->number,
             (long long)replicas, (long long)version, (long long)u->replicas, (long long)u->version);
    u->revision = revision;
    u->replicas = replicas;
    u->version = version;
}

/* It was found, or it was not: both must agree with what is known. */
static void found(struct sim_user *u, bool is_there)
{
    if (u->sure && u->exists != is_there)
        fail(u->world, "user %d: its Deployment, %s, is %s", u->number, u->exists ? "created" : "not there",
             is_there ? "there" : "gone");
}

static void deployment_answered(struct sim_user *u, const struct client_reply *r)
{
    bool ok = r->rc == 0, missing = r->rc == -E_NOT_FOUND, there = r->rc == -E_EXISTS;
    if (!ok && !missing && !there)
        return;
    found(u, u->does == DO_CREATE ? !ok : ok);
    if (u->does == DO_CREATE && ok) {
        u->replicas = u->asked;
        u->version = 0;
    } else if (u->does == DO_SCALE && ok) {
        u->replicas = u->asked;
    } else if (u->does == DO_ROLL && ok) {
        u->version = u->asked;
    }
    if (u->does != DO_DELETE && ok)
        read_object(u, r->body);
    u->exists = u->does == DO_DELETE ? false : ok || there;
    u->sure = u->sure || (u->does == DO_READ && u->doubt_ns <= sim.now_ns);
}

static void answered(void *ctx, const struct client_reply *r)
{
    struct sim_user *u = ctx;
    static const char *const names[DO_COUNT] = {"create", "scale", "roll", "delete", "read", "service", "config", "unconfig",
                                                 "claim", "volume", "job"};
    trace(u->world, "user %d: %s %lld at plane %d: %d %s", u->number, names[u->does], (long long)u->asked,
          u->session.plane->number, r->status, r->message);
    bool decided = r->rc == 0 || (r->status >= 400 && r->status < 500);
    if (!decided) {
        doubt(u);
        return;
    }
    u->done += r->rc == 0;
    u->refused += r->rc != 0;
    if (u->does < DO_SERVICE)
        deployment_answered(u, r);
}

/* ---- what they do ---- */

static void ask(struct sim_user *u, const char *method, const char *collection, const char *name, const char *body)
{
    char path[PATH + 80];
    snprintf(path, sizeof path, "%s%s%s", collection, name[0] ? "/" : "", name);
    session_call(&u->session, method, path, method[1] == 'A' ? merge : NULL, body);
}

static void create(struct sim_user *u, const char *collection)
{
    char body[1024];
    snprintf(body, sizeof body,
             "{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"metadata\":{\"name\":\"app%d\"},\"spec\":{"
             "\"replicas\":%lld,\"selector\":{\"matchLabels\":{\"app\":\"app%d\"}},\"template\":{\"metadata\":{"
             "\"labels\":{\"app\":\"app%d\"},\"annotations\":{\"version\":\"0\"}},\"spec\":{"
             "\"terminationGracePeriodSeconds\":1,\"containers\":[{\"name\":\"main\",\"image\":\"app\"}]}}}}",
             u->number, (long long)u->asked, u->number, u->number);
    ask(u, "POST", collection, "", body);
}

static void deployment_do(struct sim_user *u)
{
    char collection[PATH], name[16], body[PATH];
    snprintf(collection, sizeof collection, "/apis/apps/v1/namespaces/shop%d/deployments", u->number % APPS);
    snprintf(name, sizeof name, "app%d", u->number);
    u->asked = (int64_t)sim_below(5);
    if (u->does == DO_CREATE) {
        create(u, collection);
    } else if (u->does == DO_SCALE) {
        snprintf(body, sizeof body, "{\"spec\":{\"replicas\":%lld}}", (long long)u->asked);
        ask(u, "PATCH", collection, name, body);
    } else if (u->does == DO_ROLL) {
        u->asked = u->version + 1;
        snprintf(body, sizeof body,
                 "{\"spec\":{\"template\":{\"metadata\":{\"annotations\":{\"version\":\"%lld\"}}}}}", (long long)u->asked);
        ask(u, "PATCH", collection, name, body);
    } else {
        ask(u, u->does == DO_DELETE ? "DELETE" : "GET", collection, name, "");
    }
}

static void service_do(struct sim_user *u)
{
    char collection[PATH], name[16], body[512];
    snprintf(collection, sizeof collection, "/api/v1/namespaces/shop%d/services", u->number % APPS);
    snprintf(name, sizeof name, "app%d", u->number);
    snprintf(body, sizeof body,
             "{\"apiVersion\":\"v1\",\"kind\":\"Service\",\"metadata\":{\"name\":\"%s\"},\"spec\":{"
             "\"selector\":{\"app\":\"%s\"},\"ports\":[{\"port\":80}]}}", name, name);
    bool away = sim_chance(4);
    ask(u, away ? "DELETE" : "POST", collection, away ? name : "", away ? "" : body);
}

static void config_do(struct sim_user *u)
{
    static const char collection[] = "/api/v1/namespaces/counted/configmaps";
    char name[32], body[PATH];
    snprintf(name, sizeof name, "config%d", (int)sim_below(16));
    snprintf(body, sizeof body, "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"metadata\":{\"name\":\"%s\"}}", name);
    bool away = u->does == DO_UNCONFIG;
    ask(u, away ? "DELETE" : "POST", collection, away ? name : "", away ? "" : body);
}

/* Fewer names than there is time: each is made and deleted again and again. */
static void storage_do(struct sim_user *u)
{
    char collection[PATH], name[16], body[512];
    bool claim = u->does == DO_CLAIM, away = sim_chance(3);
    snprintf(collection, sizeof collection, claim ? "/api/v1/namespaces/shop%d/persistentvolumeclaims" : "/api/v1/persistentvolumes",
             u->number % APPS);
    snprintf(name, sizeof name, "data%d", (int)sim_below(6));
    snprintf(body, sizeof body,
             claim ? "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"storageClassName\":\"\",\"accessModes\":[\"ReadWriteOnce\"],"
                     "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}"
                   : "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"capacity\":{\"storage\":\"1Gi\"},"
                     "\"hostPath\":{\"path\":\"/data\"}}}", name);
    ask(u, away ? "DELETE" : "POST", collection, away ? name : "", away ? "" : body);
}

static void job_do(struct sim_user *u)
{
    char collection[PATH], name[64], body[1024];
    bool away = sim_chance(3);
    snprintf(collection, sizeof collection, "/apis/batch/v1/namespaces/shop%d/jobs", u->number % APPS);
    snprintf(name, sizeof name, "work%d%s", u->number, away ? "?propagationPolicy=Background" : "");
    snprintf(body, sizeof body,
             "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"completions\":%d,\"parallelism\":2,\"backoffLimit\":1000,\"template\":{"
             "\"spec\":{\"restartPolicy\":\"Never\",\"terminationGracePeriodSeconds\":1,\"containers\":[{\"name\":\"main\","
             "\"image\":\"work\"}]}}}}", name, JOB_COMPLETIONS);
    ask(u, away ? "DELETE" : "POST", collection, away ? name : "", away ? "" : body);
}

static int choose(struct sim_user *u)
{
    if (!u->sure && u->doubt_ns <= sim.now_ns)
        return DO_READ;
    if (u->exists)
        return DO_SCALE + (int)sim_below(DO_COUNT - DO_SCALE);
    return sim_chance(2) ? DO_CREATE : (int)sim_below(DO_COUNT);
}

/* Now and then all of them want ConfigMaps at the same moment. */
static bool rush(void)
{
    return sim.now_ns % (2 * SECOND) == 0;
}

void user_act(struct sim_user *u)
{
    struct world *w = u->world;
    u->due_ns = sim.now_ns + MS * (int64_t)(50 + sim_below(2000)) * (w->quiet ? 1 : w->pace);
    if (u->due_ns / (2 * SECOND) != sim.now_ns / (2 * SECOND))
        u->due_ns = u->due_ns / (2 * SECOND) * 2 * SECOND;
    session_check(&u->session);
    if (u->session.call || (w->quiet && u->sure))
        return;
    if (u->session.plane && sim_chance(8))
        session_close(&u->session);
    u->session.broken = broken;
    u->session.done = answered;
    u->session.ctx = u;
    if (!u->session.plane && !session_open(&u->session, NULL, "user", masters))
        return;
    u->does = w->quiet ? DO_READ : rush() ? (sim_chance(3) ? DO_UNCONFIG : DO_CONFIG) : choose(u);
    if (u->does < DO_SERVICE)
        deployment_do(u);
    else if (u->does == DO_SERVICE)
        service_do(u);
    else if (u->does < DO_CLAIM)
        config_do(u);
    else if (u->does == DO_JOB)
        job_do(u);
    else
        storage_do(u);
}
