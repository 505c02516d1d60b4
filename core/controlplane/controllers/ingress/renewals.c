/*
 * Decides which TLS Secrets get ACME certificates, and which object owns each. A Secret that this
 * controller did not create is never replaced. CAs rate-limit orders, so one object at a time owns
 * a Secret; its claim (claims.c) keeps that across restarts.
 */
#include "controlplane/controllers/ingress/renewal.h"
#include "controlplane/controllers/ingress/renewal_schedule.h"
#include "lib/codec/names.h"

enum { CLOCK_CHECK_S = 600 }; /* how soon a step of the clock is noticed */

#define ASKS "kubernetes.io/tls-acme"

static void renewal_free(void *value)
{
    struct renewal *n = value;
    acme_free(n->acme);
    share_release(&n->running);
    mem_free(n->state);
    mem_free(n);
}

void renewals_done(struct routing *r)
{
    map_done(&r->renewals, renewal_free);
}

static struct json *hosts_of(struct job *j, const char *secret)
{
    struct json *hosts = job_member(j, j->renewals, secret);
    return hosts ? hosts : job_set_member(j, j->renewals, secret, json_new(j->a, JSON_OBJECT));
}

bool renewal_is_asked_for(struct job *j)
{
    return str_is(job_annotation(j, ASKS), "true");
}

void renewal_want(struct job *j, const char *secret, const char *host)
{
    if (!renewal_is_asked_for(j))
        return;
    if (!annotation_of(j->class, ACME_DIRECTORY).n)
        job_problem(j, ASKS " needs the annotation " ACME_DIRECTORY " on its class");
    else if (!*host || *host == '*')
        job_problem(j, ASKS " needs exact host names: a wildcard cannot be validated by http-01");
    else if (names_dns1123_subdomain(str_of(secret))) /* a Gateway's reference may be any text */
        job_problem(j, ASKS " needs a valid name for the Secret");
    else
        job_add_name(j, hosts_of(j, secret), host);
}

static struct renewal *renewal_new(struct job *j, const char *key)
{
    struct renewal *n = mem_zalloc(sizeof *n + strlen(j->key) + 1);
    if (!n || map_set(&j->routing->renewals, str_of(key), n, NULL) < 0) {
        mem_free(n);
        j->a->failed = true;
        return NULL;
    }
    n->routing = j->routing;
    memcpy(n->owner, j->key, strlen(j->key) + 1);
    return n;
}

static int64_t advance(struct job *j, struct renewal *n, struct json *secret,
                       const struct json *hosts)
{
    const char *name = hosts->key.p;
    struct json *state =
        n->state ? ctl_tree(j->a, n->state) : json_clone(j->a, job_member(j, j->acme_stored, name));
    if (!json_is(state, JSON_OBJECT))
        state = json_new(j->a, JSON_OBJECT);
    if (j->a->failed)
        return 0;
    const int64_t next_s = renewal_step(j, n, state, secret, hosts);
    char *text = j->a->failed ? NULL : ctl_text(state);
    if (!text) {
        j->a->failed = true;
        return 0;
    }
    mem_free(n->state);
    n->state = text;
    job_set_member(j, j->acme, name, state);
    return next_s;
}

/* Returns when to run again. */
static int64_t reconcile_secret(struct job *j, const struct json *hosts)
{
    const char *name = hosts->key.p, *key = job_text(j, "Secret/%s/%s", j->namespace, name);
    struct json *secret = job_get(j, KIND_SECRET, j->namespace, name);
    struct renewal *n = map_get(&j->routing->renewals, str_of(key));
    const char *claimant = claim_secret_holder(j, name), *owner = n ? n->owner : claimant;
    if (j->waiting)
        return 0;
    if (secret && !annotation_of(secret, ACME_DIRECTORY).n) {
        if (n)
            renewal_stop(n);
        job_problem(j, job_text(j,
                                "Secret %s was not created by ACME and is not renewed: delete it "
                                "to get an ACME certificate",
                                name));
    } else if (!owner || cstr_eq(owner, j->key)) {
        claim_secret(j, name);
        return n || (n = renewal_new(j, key)) ? advance(j, n, secret, hosts) : 0;
    } else if (secret && !renewal_covers(j, secret, hosts)) {
        job_problem(j, job_text(j,
                                "Secret %s already holds the certificate for the hosts of %s: use "
                                "another secretName",
                                name, owner));
    }
    return 0;
}

static void release_others(struct job *j)
{
    struct map *all = &j->routing->renewals;
    struct map_iter it;
    struct str key;
    void *n;
    for (map_iter_init(all, &it); map_iter_next(all, &it, &key, &n);) {
        if (!cstr_eq(((struct renewal *)n)->owner, j->key))
            continue;
        const size_t before = strlen("Secret//") + strlen(j->namespace);
        if (key.n > before &&
            job_member(j, j->renewals, job_text(j, "%.*s", (int)(key.n - before), key.p + before)))
            continue;
        routing_wake(j->routing, job_text(j, STR_FMT, STR_ARG(key)));
        renewal_stop(n);
        renewal_free(map_remove(all, key));
    }
}

void renewals_settle(struct job *j)
{
    int64_t wait_s = CLOCK_CHECK_S;
    struct json *stored;
    release_others(j);
    if (!json_count(j->renewals))
        return;
    if (json_parse(j->a, secret_get(j, job_published(j), ROUTING_ACME_DATA), NULL, &stored, NULL) ==
        0)
        j->acme_stored = stored;
    j->acme = json_new(j->a, JSON_OBJECT);
    JSON_EACH (hosts, j->renewals) {
        int64_t left_s = reconcile_secret(j, hosts) - plan_now_s(j->plan);
        wait_s = left_s > 0 && left_s < wait_s ? left_s : wait_s;
    }
    plan_requeue(j->plan, wait_s * 1000);
}
