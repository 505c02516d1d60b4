/*
 * See renewal.h. A certificate is ordered when its Secret is missing, lacks a host, or is due
 * (renewal_schedule.h); until then the CA is polled for renewal information.
 *
 * An order proceeds to validation only once its URL and key are stored, and it is kept until the
 * Secret has that key. So no restart causes a second certificate to be issued.
 */
#include "controlplane/controllers/ingress/renewal.h"

#include "controlplane/controllers/ingress/renewal_schedule.h"
#include "kube/client/plan_outcome.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"
#include "lib/port/cert_id.h"

#define HOSTS    INGRESS_ANNOTATION "acme-hosts"
#define ACCOUNTS "kube-system"
#define TURN     "orders"

enum {
    KEY_BYTES = 64 * 1024,
    CHECK_MIN_S = 10,
    CHECK_AFTER_FAILURE_S = 3600,
    CHECK_DEFAULT_S = 6 * 3600,
    CHECK_MAX_S = 24 * 3600,
};

struct step {
    struct job *job;
    struct renewal *renewal;
    struct json *state, *secret;
    const struct json *hosts;
    const char *name; /* of the Secret */
    int64_t now_s;
    char cert_id[CERT_ID_BYTES]; /* of the Secret's certificate, if this directory issued it */
};

static void stop_running(struct renewal *n)
{
    if (n->running.holder)
        routing_wake(n->routing, TURN);
    share_release(&n->running);
}

void renewal_stop(struct renewal *n)
{
    stop_running(n);
    acme_free(n->acme);
    n->acme = NULL;
    n->checking = false;
}

static bool is_from_directory(struct job *j, const struct json *secret)
{
    return str_eq(annotation_of(secret, ACME_DIRECTORY), annotation_of(j->class, ACME_DIRECTORY));
}

static size_t count_covered(struct job *j, const struct json *secret, const struct json *hosts)
{
    const char *has = job_text(j, ",%s,", annotation_of(secret, HOSTS).p);
    size_t count = 0;
    JSON_EACH (host, hosts)
        count += strstr(has, job_text(j, ",%s,", host->key.p)) != NULL;
    return count;
}

bool renewal_covers(struct job *j, const struct json *secret, const struct json *hosts)
{
    return is_from_directory(j, secret) && count_covered(j, secret, hosts) == json_count(hosts);
}

/* ---- state ---- */

static void forget(struct step *s, struct str members)
{
    struct str name;
    while (str_split(&members, ' ', &name))
        json_remove_key(s->state, name);
}

static void forget_order(struct step *s)
{
    forget(s, STR("order key challenges"));
}

static int64_t increment(struct step *s, const char *counter)
{
    const int64_t count = json_path_i64(s->state, counter, 0) + 1;
    json_set_i64(s->job->a, s->state, counter, count);
    return count;
}

/* A time that lies further ahead than any delay was stored by a node with a wrong clock. */
static int64_t stored_time_s(const struct step *s, const char *path, int64_t max_delay_s)
{
    const int64_t time_s = json_path_i64(s->state, path, 0);
    return time_s > s->now_s + 2 * max_delay_s ? 0 : time_s;
}

static int64_t not_before_s(const struct step *s)
{
    return stored_time_s(s, "notBefore", ACME_MAX_RETRY_AFTER_S);
}

static void postpone(struct step *s, int64_t until_s)
{
    if (until_s > not_before_s(s))
        json_set_i64(s->job->a, s->state, "notBefore", until_s);
}

static void back_off(struct step *s, int64_t attempts)
{
    postpone(s, s->now_s + renewal_backoff_s(attempts, &s->job->routing->unit.ctl->prng));
}

static void record_failure(struct step *s, const char *why)
{
    json_set_cstr(s->job->a, s->state, "failure", why);
    back_off(s, increment(s, "failures"));
}

static void reset_if_changed(struct step *s, const struct acme_options *o)
{
    struct job *j = s->job;
    const char *wanted =
        hashed_name(j, "acme",
                    str_of(job_text(j, "%s %s %s %s", o->directory.p, o->email.p, o->trust_pem.p,
                                    names_joined(j, s->hosts, ",").p)));
    if (!str_is(json_path_str(s->state, "wanted"), wanted) && !j->a->failed) {
        renewal_stop(s->renewal);
        forget_order(s);
        forget(s, STR("failures failure issued notBefore renewalInfo"));
        json_set_cstr(j->a, s->state, "wanted", wanted);
    }
    if (!str_is(json_path_str(s->state, "renewalInfo.certificate"), s->cert_id))
        forget(s, STR("renewalInfo"));
}

/* When the Secret needs another certificate; 0: now. */
static int64_t due_s(const struct step *s)
{
    struct cert_info cert;
    if (!renewal_covers(s->job, s->secret, s->hosts) ||
        cert_parse(secret_get(s->job, s->secret, "tls.crt"), &cert, NULL) < 0)
        return 0;
    return renewal_due_s(&cert, json_path_i64(s->state, "renewalInfo.start", 0),
                         json_path_i64(s->state, "renewalInfo.end", 0));
}

/* ---- the ACME client ---- */

static void changed(void *ctx)
{
    struct renewal *n = ctx;
    controller_enqueue(n->routing->unit.controller, n->owner);
}

static struct acme_options options_for(const struct step *s)
{
    struct job *j = s->job;
    const struct ctl *c = j->routing->unit.ctl;
    return (struct acme_options){
        .loop = c->client->loop,
        .http = c->http,
        .directory = annotation_of(j->class, ACME_DIRECTORY),
        .email = annotation_of(j->class, INGRESS_ANNOTATION "acme-email"),
        .trust_pem = annotation_of(j->class, INGRESS_ANNOTATION "acme-trust"),
        .cert_id = str_of(s->cert_id),
        .hosts = s->hosts,
        .servers = nodes_addresses(j),
        .port = (uint16_t)class_port(j, INGRESS_ANNOTATION "http-port", 80),
        .changed = changed,
        .ctx = s->renewal,
    };
}

/* False: the job runs again when another order ends. */
static bool has_turn(struct job *j)
{
    const struct share_pool *orders = &j->routing->orders;
    if (share_allows(orders->capacity, orders->used, share_held(orders, str_of(j->namespace)), 1))
        return true;
    job_depend(j, TURN);
    return false;
}

static void set_running(struct job *j, struct renewal *n)
{
    j->a->failed |= share_charge(&j->routing->orders, str_of(j->namespace), 1, &n->running) < 0;
}

/* ---- orders ---- */

/* NULL: it is being created, which runs the job again. */
static const struct json *account_of(struct job *j)
{
    const char *name = hashed_name(j, "acme-account", annotation_of(j->class, ACME_DIRECTORY));
    struct json *secret = job_get(j, KIND_SECRET, ACCOUNTS, name);
    struct buf pem CLEANUP_BUF = {0};
    struct crypto_key *key = NULL;
    if (secret)
        return secret;
    buf_init(&pem, KEY_BYTES);
    j->a->failed |= crypto_key_generate(&key, NULL) < 0 || crypto_key_private_pem(key, &pem) < 0;
    crypto_key_free(key);
    secret = job_new_object(j, KIND_SECRET, name);
    secret_put(j, secret, "tls.key", buf_str(&pem));
    job_store(j, KIND_SECRET, ACCOUNTS, secret);
    return NULL;
}

static void start_order(struct step *s, struct acme_options o)
{
    const struct json *account = account_of(s->job);
    struct err err = {0};
    if (!has_turn(s->job) || !account || !json_count(o.servers))
        return;
    o.account_key_pem = secret_get(s->job, account, "tls.key");
    o.order = json_path_str(s->state, "order");
    o.key_pem = json_path_str(s->state, "key");
    forget(s, STR("failure"));
    if (acme_order_new(&o, &s->renewal->acme, &err) < 0)
        record_failure(s, err.text);
    else
        set_running(s->job, s->renewal);
}

static void store_certificate(struct step *s, const struct acme_outcome *got)
{
    struct job *j = s->job;
    struct json *secret =
        s->secret ? json_clone(j->a, s->secret) : job_new_object(j, KIND_SECRET, s->name);
    json_set_cstr(j->a, secret, "type", "kubernetes.io/tls");
    annotate(j, secret, ACME_DIRECTORY, annotation_of(j->class, ACME_DIRECTORY));
    annotate(j, secret, HOSTS, names_joined(j, s->hosts, ","));
    secret_put(j, secret, "tls.crt", got->chain_pem);
    secret_put(j, secret, "tls.key", got->key_pem);
    job_store(j, KIND_SECRET, j->namespace, secret);
    plan_event_done(j->plan, j->object, "CertificateIssued", ROUTING_COMPONENT,
                    job_text(j, "Secret %s has a new certificate", s->name));
    plan_may_be_refused(j->plan);
    plan_event_failed(j->plan, j->object, "CertificateNotStored", ROUTING_COMPONENT,
                      "Failed to store the new certificate");
}

/* The next certificate may be due at once, by a wrong clock or the CA's advice, and so on without
 * end. Only the first repetition is free. */
static void complete_order(struct step *s)
{
    const int64_t issued = increment(s, "issued");
    renewal_stop(s->renewal);
    forget_order(s);
    forget(s, STR("failures failure notBefore"));
    if (issued > 1)
        back_off(s, issued - 1);
}

static void follow_order(struct step *s)
{
    struct job *j = s->job;
    struct renewal *n = s->renewal;
    const struct acme_outcome *got = acme_outcome(n->acme);
    if (!str_eq(got->order, json_path_str(s->state, "order")))
        forget_order(s);
    if (got->order.n) {
        json_set_str(j->a, s->state, "order", got->order);
        json_set_str(j->a, s->state, "key", got->key_pem);
        job_copy(j, s->state, "challenges", got->challenges);
    }
    postpone(s, got->retry_at_s);
    if (got->failure) {
        record_failure(s, got->failure);
        renewal_stop(n);
    } else if (got->chain_pem.n) {
        stop_running(n);
        store_certificate(s, got);
    } else if (got->order.n &&
               str_eq(got->key_pem, json_path_str(json_get(j->acme_stored, s->name), "key"))) {
        acme_order_stored(n->acme);
    }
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

static int64_t order(struct step *s, const struct acme_options *o)
{
    struct job *j = s->job;
    char next[TIME_TEXT];
    if (s->renewal->checking)
        renewal_stop(s->renewal);
    if (s->renewal->acme)
        follow_order(s);
    else if (not_before_s(s) <= s->now_s)
        start_order(s, *o);
    serve_challenges(j, json_get(s->state, "challenges"), o->port);
    time_format(not_before_s(s) * 1000000, next);
    if (json_get(s->state, "failure"))
        job_problem(j, job_text(j,
                                "Ordering the certificate %s failed and will be retried: %s (next "
                                "attempt at %s)",
                                s->name, json_path_cstr(s->state, "failure"), next));
    return not_before_s(s);
}

/* ---- renewal information ---- */

/* After a failure, the last window stays in effect. */
static void record_check(struct step *s, const struct acme_outcome *got)
{
    struct arena *a = s->job->a;
    struct json *info = json_object_at(a, s->state, "renewalInfo");
    int64_t delay_s = got->failure ? CHECK_AFTER_FAILURE_S : CHECK_DEFAULT_S;
    delay_s -= (int64_t)prng_below(&s->job->routing->unit.ctl->prng, (uint64_t)delay_s / 4);
    if (got->retry_at_s)
        delay_s = got->retry_at_s - s->now_s;
    delay_s = delay_s < CHECK_MIN_S ? CHECK_MIN_S : delay_s > CHECK_MAX_S ? CHECK_MAX_S : delay_s;
    json_set_cstr(a, info, "certificate", s->cert_id);
    json_set_i64(a, info, "nextCheck", s->now_s + delay_s);
    if (got->failure) {
        log_warn("ACME renewal information for Secret %s/%s: %s", s->job->namespace, s->name,
                 got->failure);
        return;
    }
    json_set_i64(a, info, "start", got->window_start_s);
    json_set_i64(a, info, "end", got->window_end_s);
}

static void follow_check(struct step *s)
{
    const struct acme_outcome *got = acme_outcome(s->renewal->acme);
    if (!got->ended)
        return;
    record_check(s, got);
    renewal_stop(s->renewal);
}

static void start_check(struct step *s, const struct acme_options *o)
{
    struct renewal *n = s->renewal;
    struct err err = {0};
    if (acme_check_new(o, &n->acme, &err) < 0) {
        record_check(s, &(struct acme_outcome){.failure = err.text});
        return;
    }
    n->checking = true;
    set_running(s->job, n);
}

static int64_t wait_until(struct step *s, const struct acme_options *o, int64_t due)
{
    if (!s->renewal->checking)
        renewal_stop(s->renewal);
    forget_order(s);
    forget(s, STR("failures failure"));
    if (!s->cert_id[0] || json_get(s->state, "renewalInfo"))
        forget(s, STR("issued notBefore"));
    if (s->cert_id[0] && !s->renewal->acme &&
        stored_time_s(s, "renewalInfo.nextCheck", CHECK_MAX_S) <= s->now_s && has_turn(s->job))
        start_check(s, o);
    const int64_t check_s = stored_time_s(s, "renewalInfo.nextCheck", CHECK_MAX_S);
    return check_s > s->now_s && check_s < due ? check_s : due;
}

int64_t renewal_step(struct job *j, struct renewal *n, struct json *state, struct json *secret,
                     const struct json *hosts)
{
    struct step s = {j, n, state, secret, hosts, hosts->key.p, plan_now_s(j->plan), ""};
    if (is_from_directory(j, secret) && count_covered(j, secret, hosts))
        cert_id_format(secret_get(j, secret, "tls.crt"), s.cert_id);
    const struct acme_options o = options_for(&s);
    if (j->waiting)
        return 0;
    reset_if_changed(&s, &o);
    const struct str key = json_path_str(state, "key");
    if (key.n && str_eq(key, secret_get(j, secret, "tls.key")))
        complete_order(&s);
    if (n->checking)
        follow_check(&s);
    const int64_t due = due_s(&s);
    if (j->a->failed)
        return 0;
    return due > s.now_s ? wait_until(&s, &o, due) : order(&s, &o);
}
