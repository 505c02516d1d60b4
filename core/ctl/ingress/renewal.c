/*
 * Decides when to order an ACME certificate: its Secret is missing, lacks a host, or has passed two
 * thirds of its lifetime. A Secret that this controller did not create is never replaced. CAs
 * rate-limit orders, so one object at a time owns a Secret, and a repeated order is delayed.
 */
#include "ctl/ingress/acme.h"
#include "ctl/ingress/routing.h"
#include "port/crypto.h"

#define ASKS      "kubernetes.io/tls-acme"
#define DIRECTORY INGRESS_ANNOTATION "acme-directory" /* of a class; of a Secret: who issued it */
#define HOSTS     INGRESS_ANNOTATION "acme-hosts"
#define ACCOUNTS  "kube-system"
#define TURN      "orders"
enum { ORDERS_AT_ONCE = 4, PAUSE_S = 120, LONGEST_PAUSE_S = 6 * 3600, TRUST_BYTES = 1024 * 1024 };

struct renewal {
    struct routing *routing;
    struct acme *order;
    bool running;    /* it counts among ORDERS_AT_ONCE */
    uint64_t wanted; /* a hash of what was last ordered, and how */
    int64_t next_s, pause_s;
    struct err failure;
    char owner[];
};

static void stop_running(struct renewal *n)
{
    n->routing->orders -= n->running;
    if (n->running)
        routing_wake(n->routing, TURN);
    n->running = false;
}

static void drop_order(struct renewal *n)
{
    stop_running(n);
    acme_free(n->order);
    n->order = NULL;
}

static void renewal_free(void *value)
{
    acme_free(((struct renewal *)value)->order);
    mem_free(value);
}

void renewals_done(struct routing *r)
{
    map_done(&r->renewals, renewal_free);
}

void renewal_want(struct job *j, const char *secret, const char *host)
{
    if (!str_is(annotation_of(j->object, ASKS), "true"))
        return;
    if (!annotation_of(j->class, DIRECTORY).n)
        job_problem(j, ASKS " needs the annotation " DIRECTORY " on its class");
    else if (!*host || *host == '*')
        job_problem(j, ASKS " needs exact host names: a wildcard cannot be validated by http-01");
    else
        json_set_bool(j->a, json_object_at(j->a, j->renewals, secret), host, true);
}

/* When the Secret needs another certificate; 0: now. */
static int64_t due_s(struct job *j, const struct json *secret, const struct json *hosts)
{
    const char *has = job_text(j, ",%s,", annotation_of(secret, HOSTS).p);
    struct cert_info info;
    JSON_EACH (host, hosts)
        if (!strstr(has, job_text(j, ",%s,", host->key.p)))
            return 0;
    if (!str_eq(annotation_of(secret, DIRECTORY), annotation_of(j->class, DIRECTORY)) ||
        cert_parse(secret_get(j, secret, "tls.crt"), &info, NULL) < 0)
        return 0;
    return info.not_after_s - (info.not_after_s - info.not_before_s) / 3;
}

/* NULL: it is being made, which brings the job back. */
static const struct json *account_of(struct job *j)
{
    const char *name = hashed_name(j, "acme-account", annotation_of(j->class, DIRECTORY));
    struct json *secret = job_get(j, KIND_SECRET, ACCOUNTS, name);
    struct buf pem CLEANUP_BUF = {0};
    struct crypto_key *key = NULL;
    if (secret)
        return secret;
    buf_init(&pem, TRUST_BYTES);
    j->a->failed |= crypto_key_generate(&key, NULL) < 0 || crypto_key_private_pem(key, &pem) < 0;
    crypto_key_free(key);
    secret = job_new_object(j, KIND_SECRET, name);
    secret_put(j, secret, "tls.key", buf_str(&pem));
    job_store(j, KIND_SECRET, ACCOUNTS, secret);
    return NULL;
}

static void order_changed(void *ctx)
{
    struct renewal *n = ctx;
    controller_enqueue(n->routing->unit.controller, n->owner);
}

static struct acme_options options_for(struct job *j, struct renewal *n, const struct json *hosts)
{
    const struct ctl *c = j->routing->unit.ctl;
    return (struct acme_options){
        .loop = c->client->loop,
        .net = c->outside.net,
        .machine = c->outside.machine,
        .directory = annotation_of(j->class, DIRECTORY),
        .email = annotation_of(j->class, INGRESS_ANNOTATION "acme-email"),
        .trust_pem = annotation_of(j->class, INGRESS_ANNOTATION "acme-trust"),
        .hosts = hosts,
        .servers = nodes_addresses(j),
        .port = (uint16_t)class_port(j, INGRESS_ANNOTATION "http-port", 80),
        .changed = order_changed,
        .ctx = n,
    };
}

static void start_order(struct job *j, struct renewal *n, struct acme_options o)
{
    const struct json *account = account_of(j);
    if (j->routing->orders == ORDERS_AT_ONCE)
        job_depend(j, TURN);
    if (!account || !json_count(o.servers) || j->routing->orders == ORDERS_AT_ONCE)
        return;
    o.account_key_pem = secret_get(j, account, "tls.key");
    char *bundle = o.trust_pem.n ? NULL : arena_alloc(j->a, TRUST_BYTES);
    if (bundle)
        o.trust_pem =
            str_make(bundle, j->routing->unit.ctl->outside.authorities(bundle, TRUST_BYTES));
    n->next_s = plan_now_s(j->plan) + n->pause_s;
    n->pause_s = 2 * n->pause_s < LONGEST_PAUSE_S ? 2 * n->pause_s : LONGEST_PAUSE_S;
    err_clear(&n->failure);
    n->running = acme_new(&o, &n->order, &n->failure) == 0;
    j->routing->orders += n->running;
}

static void serve_challenges(struct job *j, const struct json *challenges, int64_t port)
{
    JSON_EACH (challenge, challenges) {
        struct json *route = job_append(j, j->set, "routes");
        set_add_port(j, port);
        route_add_site(j, route, ROUTE_HTTP, port, json_path_cstr(challenge, "host"));
        json_set_i64(j->a, route, "pathType", ROUTE_EXACT);
        json_set_cstr(j->a, route, "path",
                      job_text(j, ACME_CHALLENGE_PATH "%s", json_path_cstr(challenge, "token")));
        job_copy(j, json_object_at(j->a, route, "answer"), "body", json_get(challenge, "answer"));
    }
}

static void store(struct job *j, struct json *secret, const struct json *hosts,
                  const struct acme_outcome *got)
{
    if (!secret)
        secret = job_new_object(j, KIND_SECRET, hosts->key.p);
    json_set_cstr(j->a, secret, "type", "kubernetes.io/tls");
    annotate(j, secret, DIRECTORY, annotation_of(j->class, DIRECTORY));
    annotate(j, secret, HOSTS, names_joined(j, hosts, ","));
    secret_put(j, secret, "tls.crt", got->chain_pem);
    secret_put(j, secret, "tls.key", got->key_pem);
    job_store(j, KIND_SECRET, j->namespace, secret);
    plan_event_done(j->plan, j->object, "CertificateIssued", ROUTING_COMPONENT,
                    job_text(j, "Secret %s has a new certificate", hosts->key.p));
    plan_event_failed(j->plan, j->object, "CertificateNotStored", ROUTING_COMPONENT,
                      "Failed to store the new certificate");
}

/* Returns when to look again. The order is kept until the Secret shows its certificate. */
static int64_t renew(struct job *j, struct renewal *n, struct json *secret,
                     const struct json *hosts)
{
    const struct acme_options o = options_for(j, n, hosts);
    const uint64_t wanted = str_hash(str_of(job_text(
        j, "%s %s %s %s", o.directory.p, o.email.p, o.trust_pem.p, names_joined(j, hosts, ",").p)));
    const int64_t now_s = plan_now_s(j->plan), due = due_s(j, secret, hosts);
    if (wanted != n->wanted || due > now_s) {
        drop_order(n);
        err_clear(&n->failure);
        n->wanted = wanted;
        n->next_s = 0;
        n->pause_s = PAUSE_S;
    }
    if (due > now_s || j->waiting)
        return due;
    if (!n->order && n->next_s <= now_s)
        start_order(j, n, o);
    const struct acme_outcome *got = n->order ? acme_outcome(n->order) : &(struct acme_outcome){0};
    serve_challenges(j, got->challenges, o.port);
    if (got->failure) {
        err_set(&n->failure, E_UNAVAILABLE, "%s", got->failure);
        drop_order(n);
    } else if (got->chain_pem.n && str_eq(got->chain_pem, secret_get(j, secret, "tls.crt"))) {
        drop_order(n); /* and due already, as by a wrong clock */
    } else if (got->chain_pem.n) {
        stop_running(n);
        store(j, secret, hosts, got);
    }
    if (n->failure.code)
        job_problem(j, job_text(j, "Ordering the certificate %s failed and will be retried: %s",
                                hosts->key.p, n->failure.text));
    return n->next_s;
}

static int64_t reconcile_secret(struct job *j, const struct json *hosts)
{
    const char *name = hosts->key.p, *key = job_text(j, "Secret/%s/%s", j->namespace, name);
    struct json *secret = job_get(j, KIND_SECRET, j->namespace, name);
    struct renewal *n = map_get(&j->routing->renewals, str_of(key));
    if (!n && (n = mem_zalloc(sizeof *n + strlen(j->key) + 1))) {
        n->routing = j->routing;
        strcpy(n->owner, j->key);
        if (map_set(&j->routing->renewals, str_of(key), n, NULL) < 0) {
            mem_free(n);
            n = NULL;
        }
    }
    if (!n) {
        j->a->failed = true;
    } else if (secret && !annotation_of(secret, DIRECTORY).n) {
        drop_order(n);
        job_problem(
            j, job_text(
                   j,
                   "Secret %s was not created by ACME and is not renewed: delete it to get an ACME "
                   "certificate",
                   name));
    } else if (cstr_eq(n->owner, j->key)) {
        return renew(j, n, secret, hosts);
    } else if (secret && !due_s(j, secret, hosts)) {
        job_problem(
            j, job_text(j,
                        "Secret %s already holds the certificate for the hosts of %s: use another "
                        "secretName",
                        name, n->owner));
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
        if (key.n > before && json_get_str(j->renewals, str_make(key.p + before, key.n - before)))
            continue;
        routing_wake(j->routing, job_text(j, STR_FMT, STR_ARG(key)));
        drop_order(n);
        renewal_free(map_remove(all, key));
    }
}

void renewals_settle(struct job *j)
{
    int64_t wait_s = LONGEST_PAUSE_S; /* the clock may be set meanwhile */
    release_others(j);
    JSON_EACH (hosts, j->renewals) {
        int64_t left_s = reconcile_secret(j, hosts) - plan_now_s(j->plan);
        wait_s = left_s > 0 && left_s < wait_s ? left_s : wait_s;
    }
    if (json_count(j->renewals))
        plan_requeue(j->plan, wait_s * 1000);
}
