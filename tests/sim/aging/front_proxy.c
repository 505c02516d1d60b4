/* An aggregated API server on the workstation. It trusts the CA that the cluster publishes for the
 * front proxy, and records when each control plane node last passed its TLS handshake. */
#include <stdlib.h>

#include "aging.h"
#include "lib/net/http/http_server.h"

#define AUTHENTICATION \
    "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"

static struct {
    struct tls_config config;
    struct tls_context *tls;
    int64_t accepted_s[PLANES];
} server;

static void request_begins(void *ctx, struct http_request *r, const struct http_head *head)
{
    (void)ctx, (void)head;
    server.accepted_s[http_request_peer(r)->ip[3] - 1] = now_s();
}

static void request_body(void *ctx, struct http_request *r, struct str bytes)
{
    (void)ctx, (void)r, (void)bytes;
}

static void request_complete(void *ctx, struct http_request *r)
{
    struct cert_info peer;
    (void)ctx;
    if (http_request_peer_cert(r, &peer, NULL) < 0 || peer.not_after_s < now_s())
        server.accepted_s[http_request_peer(r)->ip[3] - 1] = 0;
    http_reply_whole(r, 200, "application/json",
                     STR("{\"kind\":\"APIResourceList\",\"resources\":[]}"));
}

static void request_aborted(void *ctx, struct http_request *r)
{
    (void)ctx, (void)r;
}

static struct str keep(struct str text)
{
    return str_of(strndup(text.p, text.n));
}

static void trust(struct str ca_pem)
{
    struct err err = {0};
    if (str_eq(ca_pem, server.config.trust_pem))
        return;
    server.config.trust_pem = keep(ca_pem);
    if ((server.tls ? tls_context_update(server.tls, &server.config, &err)
                    : tls_context_new(&server.config, &server.tls, &err)) < 0)
        sim_fail("the aggregated API server: %s", err.text);
}

/* Nobody verifies its own certificate, so the administrator's will do. */
void front_proxy_start(void)
{
    static const struct http_server_handlers handlers = {.begin = request_begins,
                                                         .body = request_body,
                                                         .complete = request_complete,
                                                         .aborted = request_aborted};
    const struct machine *plane = any_plane();
    const struct kubeconfig k =
        world_kubeconfig(world_read(plane->host, DATA_DIR "/admin.kubeconfig"));
    server.config = (struct tls_config){.server = true,
                                        .cert_chain_pem = keep(k.cert_pem),
                                        .key_pem = keep(k.key_pem),
                                        .peer = TLS_PEER_REQUIRED,
                                        .updatable = true};
    trust(k.ca_pem);
    world_serve(443, (struct http_server_options){.tls = server.tls, .handlers = &handlers});
    admin_do(plane, "POST", "/api/v1/namespaces/default/services",
             "{\"metadata\":{\"name\":\"aggregated\"},\"spec\":{\"ports\":[{\"port\":443}]}}");
    admin_do(plane, "POST", "/api/v1/namespaces/default/endpoints",
             sim_text("{\"metadata\":{\"name\":\"aggregated\"},\"subsets\":[{\"addresses\":"
                      "[{\"ip\":\"10.0.0.%d\"}],\"ports\":[{\"port\":443}]}]}",
                      WORKSTATION + 1));
    admin_do(plane, "POST", "/apis/apiregistration.k8s.io/v1/apiservices",
             "{\"metadata\":{\"name\":\"v1.aging.test\"},\"spec\":{\"group\":\"aging.test\","
             "\"version\":\"v1\",\"groupPriorityMinimum\":1,\"versionPriority\":1,"
             "\"insecureSkipTLSVerify\":true,\"service\":{\"namespace\":\"default\","
             "\"name\":\"aggregated\"}}}");
}

const char *front_proxy_is_healthy(const struct machine *plane)
{
    const struct json *published = admin_get(plane, AUTHENTICATION).body;
    const struct str pem = json_path_str(published, "data.requestheader-client-ca-file");
    struct cert_info ca;
    if (cert_parse(pem, &ca, NULL) < 0 ||
        str_eq(pem, json_path_str(published, "data.client-ca-file")))
        return "the front proxy has no CA of its own";
    if (ca.not_after_s <= now_s())
        return "the front proxy's CA has expired";
    trust(pem);
    return server.accepted_s[plane->host] >= plane->resumed_s
               ? NULL
               : "an aggregated API server does not accept its front proxy certificate";
}
