/*
 * Keeps a worker's trust bundle current. The request is anonymous, so that it also works with a
 * certificate that has expired or whose CA was revoked. The server proves itself to the bundle
 * that the node has, through cross-certificates if that is old.
 */
#include "controlplane/join/join_int.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/base/log.h"
#include "lib/port/file.h"

enum { REFRESH_MS = 60 * 60 * 1000, RETRY_MS = 60 * 1000, TIMEOUT_MS = 10 * 1000 };

static int adopt(struct join *j, struct str bundle, struct err *err)
{
    CLEANUP_BUF struct buf copy;
    struct cert_info signer;
    buf_init(&copy, JOIN_PEM_MOST / 2);
    int rc = cert_parse(bundle, &signer, err);
    if (rc < 0)
        return rc;
    j->signer_id = signer.subject_id;
    if (str_eq(bundle, buf_str(&j->ca_pem)))
        return 0;
    buf_append_str(&copy, bundle);
    if (copy.failed)
        return err_set(err, E_TOO_LARGE, "it is too large, or memory ran out");
    /* The pin first: without it, the next start would take the bundle for another cluster's. */
    rc = file_write_atomic(j->dir_fd, JOIN_CA_PIN, str_of(j->env->start.join.ca_hash), 0600, err);
    if (rc == 0)
        rc = join_files_write_ca(j->dir_fd, bundle, err);
    (void)!file_remove(j->dir_fd, JOIN_DISCOVERED_CA);
    /* Even a node with a full disk must follow a rotation. It fetches the bundle at each start. */
    const struct buf previous = j->ca_pem;
    j->ca_pem = copy;
    copy = previous;
    log_info("the cluster's trust bundle has changed");
    join_tell_again(j);
    return rc;
}

static void fetched(void *ctx, const struct client_reply *reply)
{
    struct join *j = ctx;
    struct err err = {0};
    j->call = NULL;
    if (!reply->status && reply->rc == -E_UNAUTHORIZED) {
        j->fallback = JOIN_FALLBACK_FIND;
        join_again(j,
                   "%s; check the clock, or put a new bootstrap token in join.token, with its "
                   "join.ca_hash",
                   reply->message);
        return;
    }
    if (reply->rc == 0 && j->backoff.failures) /* a step that still fails says so again */
        role_env_status(j->env, "%s", "");
    if (reply->rc == 0 && adopt(j, reply->body, &err) < 0)
        log_warn("cannot store the cluster's trust bundle: %s", err.text);
    /* Release 0.1.0 responds with 401. */
    else if (j->trust_due_ms && reply->status && reply->status < 500 && reply->status != 429)
        j->trust_due_ms = loop_now_ms(j->env->loop) + REFRESH_MS;
    loop_timer_set(j->env->loop, &j->next, 0);
}

void join_fetch_trust(struct join *j)
{
    const struct client_request request = {
        .method = "GET", .path = TRUST_BUNDLE_PATH, .timeout_ms = TIMEOUT_MS};
    struct err err = {0};
    j->trust_due_ms = loop_now_ms(j->env->loop) + RETRY_MS;
    int rc = join_connect(j, JOIN_AS_ANONYMOUS, NULL, &err);
    if (rc == 0)
        rc = client_do(&j->http, &request, fetched, j, &j->call);
    if (rc < 0)
        join_again(j, "fetching the trust bundle: %s", err.code ? err.text : err_text(rc));
}
