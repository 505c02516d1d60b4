/* `keelson token`: bootstrap tokens, which are Secrets in kube-system, and the file that joins. */
#include "cmd/cli/token.h"

#include <sys/stat.h>

#include "cmd/cli/commands.h"
#include "cmd/cli/config_file.h"
#include "cmd/cli/node.h"
#include "cmd/cli/release_key.h"
#include "cmd/cli/session.h"
#include "kube/health/cluster.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/crypto.h"
#include "lib/port/workstation.h"
#include "machine/config/config.h"
#include "machine/config/config_keys.h"

#define SECRETS             "/api/v1/namespaces/kube-system/secrets"
#define API_ENDPOINTS       "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
#define SECRET_TYPE         "bootstrap.kubernetes.io/token"
#define NAME_PREFIX         "bootstrap-token-"
#define WORKER_GROUP        "system:bootstrappers:kubeadm:default-node-token"
#define CONTROL_PLANE_GROUP "system:bootstrappers:keelson:control-plane"

enum { ID_LENGTH = 6, TOKEN_LENGTH = 23, DEFAULT_TTL_MS = 24 * 60 * 60 * 1000 };

struct new_token {
    const char *name, *endpoints, *config, *out, *image, *description;
    struct start_join join; /* of the flags */
    char token[JOIN_TOKEN], id[ID_LENGTH + 1];
    int64_t ttl_ms;
    char expiration[TIME_TEXT]; /* "": never */
};

void token_generate(char token[JOIN_TOKEN])
{
    static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyz";
    for (size_t n = 0; n < TOKEN_LENGTH;) {
        uint8_t byte;
        crypto_random(&byte, 1);
        if ((byte &= 63) < sizeof digits - 1)
            token[n++] = digits[byte];
    }
    token[ID_LENGTH] = '.';
    token[TOKEN_LENGTH] = 0;
}

static struct str decode(struct arena *a, const struct json *value)
{
    const struct str text = json_str(value);
    char *bytes = arena_zalloc(a, text.n + 4);
    size_t n;
    return bytes && base64_decode(bytes, &n, text) == 0 ? str_make(bytes, n) : STR("");
}

static const char *secret_path(struct session *s, const char *id)
{
    return session_path(s, SECRETS "/" NAME_PREFIX, id, "");
}

static int delete_secret(struct session *s, const char *id, struct err *err)
{
    const struct session_request r = {.method = "DELETE", .path = secret_path(s, id)};
    return session_request(s, &r, NULL, err);
}

/* ---- the joining configuration ---- */

static bool is_loopback(const char *endpoint)
{
    struct net_addr addr;
    return str_starts(str_of(endpoint), STR("localhost:")) ||
           (net_addr_parse(str_of(endpoint), true, &addr) == 0 && net_addr_is_local(&addr));
}

static void add_endpoint(struct arena *a, struct json *list, const char *endpoint)
{
    for (const struct json *e = json_first(list); e; e = e->next)
        if (cstr_eq(json_cstr(e), endpoint))
            return;
    if (json_count(list) < JOIN_ENDPOINTS && endpoint && config_endpoint_ok(str_of(endpoint)))
        json_append(a, list, json_new_cstr(a, endpoint));
}

/* The cluster's own endpoint, then each control plane node. The kubeconfig's server may be a tunnel
 * or a proxy that only this workstation has. */
static int find_endpoints(struct session *s, struct str server, struct json *list, struct err *err)
{
    struct json *slice;
    const char *own = str_starts(server, STR("https://")) ? server.p + strlen("https://") : "";
    const int rc = session_get(s, API_ENDPOINTS, &slice, err);
    if (rc < 0)
        return err_wrap(err, rc, "cannot find the API servers; name them with --endpoint");
    if (is_loopback(own))
        terminal_line(stderr,
                      "Warning: the cluster's endpoint is %s. Other machines can join only if the "
                      "API accepts their connections. On a Linux host, add --listen 0.0.0.0:6443 "
                      "to KEELSON_FLAGS in /etc/default/keelson, and restart the service.",
                      own);
    else
        add_endpoint(s->arena, list, own);
    const long long port = json_path_i64(json_first(json_get(slice, "ports")), "port", 0);
    for (const struct json *e = json_first(json_get(slice, "endpoints")); e; e = e->next) {
        const char *ip = json_cstr(json_first(json_get(e, "addresses")));
        const char *endpoint =
            arena_printf(s->arena, strchr(ip, ':') ? "[%s]:%lld" : "%s:%lld", ip, port);
        if (endpoint && !is_loopback(endpoint))
            add_endpoint(s->arena, list, endpoint);
    }
    return 0;
}

static int put_join(struct session *s, const struct new_token *t, struct json *join,
                    struct err *err)
{
    struct arena *a = s->arena;
    struct json *info, *kubeconfig, *endpoints = json_new(a, JSON_ARRAY);
    uint8_t digest[SHA256_BYTES];
    char hash[JOIN_CA_HASH] = "sha256:";
    int rc = session_get(s, "/api/v1/namespaces/kube-public/configmaps/cluster-info", &info, err);
    if (rc < 0)
        return rc;
    rc = yaml_parse(a, json_path_str(info, "data.kubeconfig"), NULL, &kubeconfig, NULL, err);
    const struct json *cluster =
        rc < 0 ? NULL : json_get(json_first(json_get(kubeconfig, "clusters")), "cluster");
    const struct str ca = decode(a, json_get(cluster, "certificate-authority-data"));
    if (rc < 0 || (rc = cert_public_hash(ca, digest, err)) < 0)
        return err_wrap(err, rc, "the CA in kube-public/cluster-info");
    hex_encode(hash + strlen(hash), digest, sizeof digest);
    for (struct str rest = str_of(t->endpoints), one; str_split(&rest, ',', &one);)
        add_endpoint(a, endpoints, arena_str(a, one).p);
    if (!t->endpoints &&
        (rc = find_endpoints(s, json_path_str(cluster, "server"), endpoints, err)) < 0)
        return rc;
    if (json_count(endpoints))
        json_set(a, join, "endpoints", endpoints);
    json_set_cstr(a, join, "token", t->token);
    json_set_cstr(a, join, "ca_hash", hash);
    json_set_cstr(a, join, "role", t->join.role == JOIN_WORKER ? "worker" : "control-plane");
    return 0;
}

/* Advice only: creating a token needs no right to read Members. */
static void warn_control_plane(struct session *s, const struct json *config)
{
    struct json *members, *machine;
    struct err ignored = {0};
    if (session_get(s, MACHINE_API "/members", &members, &ignored) < 0)
        return;
    if (!json_count(json_get(members, "items")))
        terminal_line(stderr, "Warning: the control plane accepts no other members yet. On a Linux "
                              "host, add --peer-listen 0.0.0.0:2380 to KEELSON_FLAGS in "
                              "/etc/default/keelson, and restart the service.");
    const struct json *network = json_get(config, "network");
    if (!json_absent(json_get(network, "virtual_ip")) ||
        !json_absent(json_get(network, config_key_former("network.virtual_ip"))))
        return;
    for (const struct json *m = json_first(json_get(members, "items")); m; m = m->next) {
        const char *path = session_path(s, MACHINE_API "/nodemachines/", object_name(m), "");
        if (session_get(s, path, &machine, &ignored) < 0)
            continue;
        const char *vip = health_virtual_ip(json_get(machine, "status"));
        if (vip && vip[0]) {
            terminal_line(stderr,
                          "Warning: %s has network.virtual_ip: %s. Give the new node the same with "
                          "--config, or nobody will hold that address while it leads.",
                          object_name(m), vip);
            return;
        }
    }
}

static int make_config(struct session *s, const struct new_token *t, struct str *ret_text,
                       struct err *err)
{
    struct arena *a = s->arena;
    struct json *keys = json_new(a, JSON_OBJECT);
    struct str text;
    int rc = t->config ? config_file_read(a, t->config, &text, err) : 0;
    if (rc < 0 || (t->config && (rc = config_file_parse(a, t->config, text, &keys, err)) < 0))
        return rc;
    if (!json_absent(json_get(keys, "ca")))
        return err_set(err, E_INVALID, "%s has a ca, which a joining machine must not carry",
                       t->config);
    if (t->name)
        json_set_cstr(a, keys, "name", t->name);
    rc = put_join(s, t, json_set(a, keys, "join", json_new(a, JSON_OBJECT)), err);
    if (rc == 0)
        release_keys_inherit(s, keys);
    if (rc == 0 && t->join.role == JOIN_CONTROL_PLANE)
        warn_control_plane(s, keys);
    return rc < 0 ? rc : config_file_format(a, keys, ret_text, err);
}

/* ---- create ---- */

static int create_secret(struct session *s, struct new_token *t, struct err *err)
{
    struct arena *a = s->arena;
    struct json *secret = json_new(a, JSON_OBJECT), *data = json_object_at(a, secret, "stringData");
    json_set_cstr(a, secret, "apiVersion", "v1");
    json_set_cstr(a, secret, "kind", "Secret");
    json_set_cstr(a, secret, "type", SECRET_TYPE);
    json_set_path(a, secret, "metadata.name",
                  json_new_str(a, str_of(arena_printf(a, NAME_PREFIX "%s", t->id))));
    json_set_cstr(a, data, "token-id", t->id);
    json_set_cstr(a, data, "token-secret", t->token + ID_LENGTH + 1);
    json_set_cstr(a, data, "usage-bootstrap-authentication", "true");
    json_set_cstr(a, data, "usage-bootstrap-signing", "true");
    json_set_cstr(a, data, "auth-extra-groups",
                  t->join.role == JOIN_WORKER ? WORKER_GROUP : CONTROL_PLANE_GROUP);
    if (t->description)
        json_set_cstr(a, data, "description", t->description);
    if (t->ttl_ms) { /* by the cluster's clock, which decides when it has expired */
        time_format((s->server_time_ms + t->ttl_ms) * 1000, t->expiration);
        json_set_cstr(a, data, "expiration", t->expiration);
    }
    const struct session_request r = {.method = "POST", .path = SECRETS, .object = secret};
    return session_request(s, &r, NULL, err);
}

int token_admit_workers(struct session *s, const char *token, int64_t ttl_ms, struct err *err)
{
    struct new_token t = {.join.role = JOIN_WORKER, .ttl_ms = ttl_ms};
    STR_MUST_COPY(t.token, sizeof t.token, str_of(token));
    STR_MUST_COPY(t.id, sizeof t.id, str_make(token, ID_LENGTH));
    return create_secret(s, &t, err);
}

static int deliver(const struct new_token *t, struct str text, struct err *err)
{
    struct workstation_output out;
    if (t->image)
        return config_file_put(t->image, "the joining configuration", text, err);
    int rc = workstation_output_open(&out, t->out ? t->out : "-", err);
    if (rc < 0)
        return rc;
    if ((rc = workstation_output_write(&out, text, err)) == 0)
        rc = workstation_output_commit(&out, err);
    workstation_output_close(&out);
    return rc;
}

/* The file may hold the only copy of a CA, or of an administrator's credentials. */
static int check_replaceable(struct arena *a, const char *path, struct err *err)
{
    struct stat st;
    struct str text;
    if (stat(path, &st) < 0 || !S_ISREG(st.st_mode) || config_file_read(a, path, &text, NULL) < 0)
        return 0;
    if (str_find(text, STR("PRIVATE KEY")) >= 0 || str_find(text, STR("client-key-data")) >= 0)
        return err_set(err, E_EXISTS, "%s contains a private key: choose another file", path);
    return 0;
}

static int create(struct session *s, struct new_token *t, struct err *err)
{
    struct str text = {0};
    int rc = t->out ? check_replaceable(s->arena, t->out, err) : 0;
    if (rc < 0 || (rc = session_open(s, err)) < 0 || (rc = make_config(s, t, &text, err)) < 0 ||
        (rc = create_secret(s, t, err)) < 0)
        return rc;
    if ((rc = deliver(t, text, err)) < 0) {
        struct err why = {0};
        if (delete_secret(s, t->id, &why) < 0)
            terminal_line(stderr, "keelson: the token %s remains: %s", t->id, why.text);
        return rc;
    }
    terminal_line(stderr, "Created the token %s for %s. It %s%s.", t->id,
                  t->join.role == JOIN_WORKER ? "workers"
                                              : "control plane nodes, which receive the CA key",
                  t->ttl_ms ? "expires at " : "never expires", t->expiration);
    return 0;
}

static bool take_part(const struct args *a, struct new_token *t, const char *flag,
                      enum config_join_part part, const char *text)
{
    if (!text || config_join_set(&t->join, t->token, part, str_of(text)))
        return true;
    args_error(a, "%s: expected %s", flag, config_join_expected(part));
    return false;
}

int token_create_main(const struct args *a)
{
    struct new_token t = {.join.role = JOIN_WORKER,
                          .ttl_ms = args_duration_ms(a, FLAG_TTL, DEFAULT_TTL_MS),
                          .name = a->flags[FLAG_NAME],
                          .out = a->flags[FLAG_OUT],
                          .image = a->flags[FLAG_IMAGE],
                          .endpoints = a->flags[FLAG_ENDPOINT],
                          .config = a->flags[FLAG_CONFIG],
                          .description = a->flags[FLAG_DESCRIPTION]};
    const char *role = a->flags[FLAG_ROLE], *given = a->words[0];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!take_part(a, &t, "--role", CONFIG_JOIN_ROLE, role) ||
        !take_part(a, &t, "--endpoint", CONFIG_JOIN_ENDPOINTS, t.endpoints) ||
        !take_part(a, &t, "TOKEN", CONFIG_JOIN_TOKEN, given))
        return 2;
    if (t.out && t.image)
        return args_error(a, "token create takes either --out or --image");
    if (t.name && !config_node_name_ok(str_of(t.name)))
        return args_error(a, "--name '%s': expected " CONFIG_NODE_NAME_EXPECTED, t.name);
    if (!given)
        token_generate(t.token);
    memcpy(t.id, t.token, ID_LENGTH);
    return session_finish(&s, create(&s, &t, &err), &err);
}

/* ---- list and delete ---- */

static const char *admitted(struct str groups)
{
    bool worker = false, control_plane = false;
    for (struct str group; str_split(&groups, ',', &group);) {
        worker |= str_is(group, WORKER_GROUP);
        control_plane |= str_is(group, CONTROL_PLANE_GROUP);
    }
    if (control_plane)
        return worker ? "worker,control-plane" : "control-plane";
    return worker ? "worker" : "";
}

static int list(struct session *s, struct err *err)
{
    struct json *secrets;
    struct terminal_table table;
    int rc = session_open(s, err);
    if (rc < 0 ||
        (rc = session_get(s, SECRETS "?fieldSelector=type%3D" SECRET_TYPE, &secrets, err)) < 0)
        return rc;
    terminal_table_init(&table, s->arena, "ID", "ROLE", "EXPIRES", "DESCRIPTION", NULL);
    for (const struct json *e = json_first(json_get(secrets, "items")); e; e = e->next) {
        const struct json *data = json_get(e, "data");
        const struct str expiration = decode(s->arena, json_get(data, "expiration"));
        const bool expired = time_text_ms(expiration, 0) <= s->server_time_ms;
        struct json *item =
            terminal_table_add(&table, decode(s->arena, json_get(data, "token-id")).p,
                               admitted(decode(s->arena, json_get(data, "auth-extra-groups"))),
                               !expiration.n ? "never"
                               : expired     ? "expired"
                                             : expiration.p,
                               decode(s->arena, json_get(data, "description")).p, NULL);
        json_set_str(s->arena, item, "expires", expiration);
        json_set_bool(s->arena, item, "expired", expiration.n && expired);
    }
    return terminal_table_report(&table, s->output, err);
}

int token_list_main(const struct args *a)
{
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    return session_finish(&s, list(&s, &err), &err);
}

int token_delete_main(const struct args *a)
{
    const char *word = a->words[0];
    char id[ID_LENGTH + 1];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (strcspn(word, ".") != ID_LENGTH)
        return args_error(a, "token delete requires a token, or its ID of six characters");
    STR_MUST_COPY(id, sizeof id, str_make(word, ID_LENGTH));
    int rc = session_open(&s, &err);
    if (rc == 0 && (rc = delete_secret(&s, id, &err)) == 0)
        terminal_line(stdout, "Deleted the token %s. Nodes that joined with it stay.", id);
    if (s.status == 404)
        err_set(&err, E_NOT_FOUND, "there is no token %s; see keelson token list", id);
    return session_finish(&s, rc, &err);
}
