/* A worker's kubelet, reduced to its identity: it joins, registers its Node, and keeps its client
 * and serving certificates with the code that the real one uses. Its port only says "ok". */
#include <stdio.h>

#include "aging.h"
#include "join/certificate_report.h"
#include "wire/http/http_server.h"

enum { RETRY_MS = 1000, BODY_BYTES = 512, KUBELET_PORT = 10250 };

struct kubelet {
    struct machine *machine;
    struct api_client *api;
    struct client *client;
    struct client_call *call;
    struct loop_timer timer;
    struct cache *self;
    struct certificate_report report;
    struct tls_context *tls;
    struct http_server *server;
};

static int64_t expiry_of(struct str cert_pem)
{
    struct cert_info info;
    struct err err = {0};
    if (cert_parse(cert_pem, &info, &err) < 0)
        fail("a worker's certificate: %s", err.text);
    return info.not_after_s;
}

static void registered(void *ctx, const struct client_reply *r)
{
    struct kubelet *k = ctx;
    k->call = NULL;
    if (r->rc < 0 && r->rc != -E_EXISTS) {
        loop_timer_set(k->client->loop, &k->timer, RETRY_MS);
        return;
    }
    k->machine->kubelet = k->client;
    const char *selector = text("metadata.name=%s", k->machine->name);
    if (cache_new(k->client, "/api/v1/nodes", selector, NULL, &k->self) < 0 ||
        certificate_report_start(&k->report, &k->machine->processes[0].env, k->api, k->client,
                                 k->self) < 0)
        fail("%s cannot report its certificates", k->machine->name);
}

static void register_node(void *ctx)
{
    struct kubelet *k = ctx;
    char body[BODY_BYTES];
    snprintf(body, sizeof body,
             "{\"metadata\":{\"name\":\"%s\"},\"status\":{\"addresses\":[{\"type\":\"InternalIP\","
             "\"address\":\"10.0.0.%d\"},{\"type\":\"Hostname\",\"address\":\"%s\"}]}}",
             k->machine->name, k->machine->host + 1, k->machine->name);
    const struct client_request r = {
        .method = "POST", .path = "/api/v1/nodes", .body = str_of(body)};
    if (client_do(k->client, &r, registered, k, &k->call) < 0)
        fail("%s cannot send a request", k->machine->name);
}

static void connected(void *ctx, struct client *client)
{
    struct kubelet *k = ctx;
    k->client = client;
    register_node(k);
}

static void request_begins(void *ctx, struct http_request *r, const struct http_head *head)
{
    (void)ctx, (void)r, (void)head;
}

static void request_body(void *ctx, struct http_request *r, struct str bytes)
{
    (void)ctx, (void)r, (void)bytes;
}

static void request_complete(void *ctx, struct http_request *r)
{
    (void)ctx;
    http_reply_whole(r, 200, "text/plain", STR("ok"));
}

static void request_aborted(void *ctx, struct http_request *r)
{
    (void)ctx, (void)r;
}

static void open_port(struct kubelet *k)
{
    static const struct http_server_handlers handlers = {.begin = request_begins,
                                                         .body = request_body,
                                                         .complete = request_complete,
                                                         .aborted = request_aborted};
    struct process *p = &k->machine->processes[0];
    const struct http_server_options o = {.loop = p->env.loop,
                                          .net = p->env.net,
                                          .tls = k->tls,
                                          .listen_fd = process_listen(p, KUBELET_PORT),
                                          .handlers = &handlers};
    if (http_server_new(&o, &k->server) < 0)
        fail("%s cannot open the kubelet port", k->machine->name);
}

static void serving_ready(void *ctx, const struct keys_identity *id)
{
    struct kubelet *k = ctx;
    const struct tls_config config = {.server = true,
                                      .cert_chain_pem = id->cert_pem,
                                      .key_pem = id->key_pem,
                                      .trust_pem = id->ca_pem,
                                      .peer = TLS_PEER_REQUIRED,
                                      .updatable = true};
    struct err err = {0};
    k->machine->serving_until_s = expiry_of(id->cert_pem);
    certificate_report_update(&k->report, id);
    if ((k->tls ? tls_context_update(k->tls, &config, &err)
                : tls_context_new(&config, &k->tls, &err)) < 0)
        fail("%s: %s", k->machine->name, err.text);
    if (!k->server)
        open_port(k);
}

int kubelet_run(struct role_env *env, struct err *err)
{
    struct kubelet k = {.machine = LIST_OF(env, struct process, env)->machine};
    loop_timer_init(&k.timer, register_node, &k);
    int rc = api_client_new(env, KEYS_NODE_CLIENT, "keelson-node", connected, &k, &k.api, err);
    if (rc == 0)
        rc = identity_ask(api_client_identity(k.api), KEYS_KUBELET_SERVING, serving_ready, &k);
    if (rc == 0)
        rc = role_env_loop(env, err);
    if (k.client)
        k.machine->client_until_s = expiry_of(api_client_credentials(k.api)->cert_chain_pem);
    if (k.call)
        client_cancel(k.client, k.call);
    k.machine->kubelet = NULL;
    k.machine->serving_until_s = 0;
    loop_timer_cancel(env->loop, &k.timer);
    certificate_report_done(&k.report);
    cache_free(k.self);
    if (k.server)
        http_server_free(k.server);
    tls_context_release(k.tls);
    api_client_free(k.api);
    return rc;
}
