/* See cluster_learn.h. */
#include "controlplane/join/cluster_learn.h"

#include "lib/base/log.h"

enum { TIMEOUT_MS = 5000, RETRY_MS = 1000, RETRY_MAX_MS = 16000 };

int cluster_adopt(struct role_env *env, const struct cluster_net *c, struct err *err)
{
    char packed[CLUSTER_NET_PACKED_BYTES], pods[NET_PREFIX_TEXT], services[NET_PREFIX_TEXT];
    unsigned char buffer[sizeof packed + 32];
    struct imsg_out m;
    if (!env->start.cluster_known &&
        cluster_net_compare(json_get(env->settings, "cluster"), c, err) < 0)
        return -E_CONFLICT;
    imsg_begin(&m, buffer, sizeof buffer, MSG_CLUSTER, 0);
    imsg_put(&m, TAG_CLUSTER, cluster_net_pack(c, packed));
    role_env_send(env, &m);
    if (cluster_net_equal(c, &env->start.cluster))
        return 0;
    log_info("the cluster has the pod CIDR %s, the Service CIDR %s and the domain %s",
             net_prefix_format(&c->pods, pods), net_prefix_format(&c->services, services),
             c->domain);
    return err_set(err, E_AGAIN, "restarting with the cluster's CIDRs and domain");
}

int cluster_adopt_response(struct role_env *env, const struct client_reply *reply, struct err *err)
{
    struct cluster_net c = cluster_net_default;
    struct err why = {0};
    if (reply->status == 403 || reply->status == 404) /* only release 0.1.0 responds so */
        return cluster_adopt(env, &c, err);
    if (reply->rc < 0 || cluster_net_parse(reply->body, &c, &why) < 0)
        return err_set(err, E_UNAVAILABLE, "cannot learn the cluster's CIDRs and domain: %s",
                       reply->rc < 0 ? reply->message : why.text);
    return cluster_adopt(env, &c, err);
}

static void become_ready(struct cluster_learner *l)
{
    void (*ready)(void *ctx) = l->ready;
    l->ready = NULL;
    if (ready)
        ready(l->ctx);
}

static void responded(void *ctx, const struct client_reply *reply)
{
    struct cluster_learner *l = ctx;
    struct err err = {0};
    const bool waited_for = l->ready && !l->may_assume;
    l->call = NULL;
    const int rc = cluster_adopt_response(l->env, reply, &err);
    if (rc == -E_CONFLICT && !l->refused)
        log_err("this node does not join: %s", err.text);
    l->refused |= rc == -E_CONFLICT;
    /* An identity that is not accepted has its own message, with the remedy. */
    if (rc == -E_CONFLICT || (waited_for && reply->rc != -E_UNAUTHORIZED))
        role_env_status(l->env, "%s", err.text);
    if (rc == -E_UNAVAILABLE || rc == -E_CONFLICT) {
        if (waited_for && rc != -E_CONFLICT)
            backoff_reset(&l->backoff);
        loop_timer_set(l->env->loop, &l->timer, backoff_next(&l->backoff, RETRY_MS, RETRY_MAX_MS));
    }
    if (rc == 0 || (rc == -E_UNAVAILABLE && l->may_assume && !l->refused))
        become_ready(l);
}

static void request(void *ctx)
{
    struct cluster_learner *l = ctx;
    const struct client_request r = {
        .method = "GET", .path = CLUSTER_NET_PATH, .timeout_ms = TIMEOUT_MS};
    const int rc = l->call ? 0 : client_do(l->client, &r, responded, l, &l->call);
    if (rc < 0)
        responded(l, &(struct client_reply){.rc = rc, .message = err_text(rc)});
}

void cluster_learner_start(struct cluster_learner *l, struct role_env *env, struct client *client,
                           bool may_assume, void (*ready)(void *ctx), void *ctx)
{
    if (!l->env) {
        *l = (struct cluster_learner){
            .env = env, .client = client, .may_assume = may_assume, .ready = ready, .ctx = ctx};
        loop_timer_init(&l->timer, request, l);
    }
    backoff_reset(&l->backoff);
    loop_timer_set(env->loop, &l->timer, 0);
}

void cluster_learner_done(struct cluster_learner *l)
{
    if (!l->env)
        return;
    loop_timer_cancel(l->env->loop, &l->timer);
    if (l->call)
        client_cancel(l->client, l->call);
    l->call = NULL;
}
