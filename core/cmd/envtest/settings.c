/* See settings.h. */
#include "cmd/envtest/settings.h"

#include "cmd/envtest/etcd.h"
#include "cmd/envtest/features.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/token_key.h"
#include "machine/config/config.h"

enum { FILE_MAX_BYTES = 1024 * 1024, MAX_KEYS = 64, DEFAULT_PORT = 6443, STANDARD_OUTPUT = 1 };

const struct flag envtest_server_flags[] = {
    {"admission-control-config-file", FLAG_TEXT, "an AdmissionConfiguration for PodSecurity", NULL},
    {"advertise-address", FLAG_TEXT, "address in the endpoints of the Service kubernetes", NULL},
    {"allow-privileged", FLAG_BOOL, .only = "true"},
    {"anonymous-auth", FLAG_BOOL, "accept requests without credentials (default true)", NULL},
    {"api-audiences", FLAG_LIST, "audiences of tokens for the API (default: the issuers)", NULL},
    {"audit-log-format", FLAG_TEXT, .only = "json"},
    {"audit-log-mode", FLAG_TEXT, .only = "blocking"},
    {"audit-log-path", FLAG_TEXT, "file of the audit log, or - for standard output", NULL},
    {"audit-policy-file", FLAG_TEXT, "an audit Policy", NULL},
    {"authentication-config", FLAG_TEXT, "an AuthenticationConfiguration", NULL},
    {"authorization-mode", FLAG_LIST, "RBAC, with or without Node; or AlwaysAllow (default)", NULL},
    {"bind-address", FLAG_TEXT, "address to listen on (default 127.0.0.1)", NULL},
    {"cert-dir", FLAG_TEXT, "directory with apiserver.crt and apiserver.key", NULL},
    {"client-ca-file", FLAG_TEXT, "CAs of client certificates", NULL},
    {"disable-admission-plugins", FLAG_LIST, "plugins to turn off", NULL},
    {"enable-admission-plugins", FLAG_LIST, "plugins to turn on", NULL},
    {"enable-aggregator-routing", FLAG_BOOL, .only = "true"},
    {"enable-bootstrap-token-auth", FLAG_BOOL, "accept bootstrap tokens", NULL},
    {"enable-garbage-collector", FLAG_BOOL, .only = "true"},
    {"enable-priority-and-fairness", FLAG_BOOL, .only = "true"},
    {"endpoint-reconciler-type", FLAG_TEXT, "none: the Service kubernetes gets no endpoints", NULL},
    {"etcd-servers", FLAG_LIST, "URL of the etcd in this program's directory", NULL},
    {"feature-gates", FLAG_LIST, "NAME=true for gates that are on anyway", NULL},
    {"profiling", FLAG_BOOL, .only = "false"},
    {"runtime-config", FLAG_LIST, "GROUP/VERSION=false turns an API off", NULL},
    {"secure-port", FLAG_TEXT, "port to listen on (default 6443)", NULL},
    {"service-account-issuer", FLAG_LIST, "issuers of tokens; the first is that of new ones", NULL},
    {"service-account-jwks-uri", FLAG_TEXT, "URL of the key set in the discovery document", NULL},
    {"service-account-key-file", FLAG_LIST, "RSA or ECDSA keys that verify tokens", NULL},
    {"service-account-lookup", FLAG_BOOL, .only = "true"},
    {"service-account-signing-key-file", FLAG_TEXT, "RSA or ECDSA key that signs tokens", NULL},
    {"service-cluster-ip-range", FLAG_LIST, "an IPv4 CIDR, and optionally an IPv6 one", NULL},
    {"service-node-port-range", FLAG_TEXT, "FIRST-LAST (default 30000-32767)", NULL},
    {"storage-backend", FLAG_TEXT, .only = "etcd3"},
    {"tls-cert-file", FLAG_TEXT, "serving certificate, in place of that in --cert-dir", NULL},
    {"tls-private-key-file", FLAG_TEXT, "its key", NULL},
    {"audit-log-maxage", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"audit-log-maxbackup", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"audit-log-maxsize", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"logging-format", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"shutdown-watch-termination-grace-period", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"storage-media-type", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"v", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"vmodule", FLAG_TEXT, FLAG_IGNORED, NULL},
    {"watch-cache", FLAG_BOOL, FLAG_IGNORED, NULL},
    {0},
};

static int read_file(struct arena *a, const char *flag, const char *path, struct str *ret_text,
                     struct err *err)
{
    int fd = -1;
    if (!path || !path[0])
        return err_set(err, E_INVALID, "--%s is required", flag);
    int rc = file_open(FILE_HERE, path, &fd, err);
    if (rc == 0)
        rc = fd_read_all(fd, FILE_MAX_BYTES, a, ret_text, err);
    fd_close(fd);
    return rc < 0 ? err_wrap(err, rc, "--%s", flag) : 0;
}

/* ---- addresses ---- */

static int read_address(const struct json *flags, const char *flag, struct net_addr *addr,
                        struct err *err)
{
    const struct str text = json_path_str(flags, flag);
    if (text.n &&
        net_addr_parse(str_is(text, "localhost") ? STR("127.0.0.1") : text, false, addr) < 0)
        return err_set(err, E_INVALID, "--%s=%s: expected an IP address", flag, text.p);
    return 0;
}

static int read_addresses(const struct json *flags, struct envtest_settings *s, struct err *err)
{
    const struct str text = json_path_str(flags, "secure-port");
    const char *reconciler = json_path_cstr(flags, "endpoint-reconciler-type");
    uint64_t port = DEFAULT_PORT;
    if (text.n && (str_to_u64(text, &port) < 0 || !port || port > UINT16_MAX))
        return err_set(err, E_INVALID, "--secure-port=%s: expected a port from 1 to 65535", text.p);
    s->api.endpoints = !cstr_eq(reconciler, "none");
    if (s->api.endpoints && reconciler[0] && !cstr_eq(reconciler, "lease") &&
        !cstr_eq(reconciler, "master-count"))
        return err_set(err, E_INVALID,
                       "--endpoint-reconciler-type=%s: expected lease, master-count or none",
                       reconciler);
    s->listen = (struct net_addr){.family = 4, .ip = {127, 0, 0, 1}};
    int rc = read_address(flags, "bind-address", &s->listen, err);
    s->listen.port = (uint16_t)port;
    if (!net_addr_is_local(&s->listen))
        s->advertised = s->listen;
    rc = rc ? rc : read_address(flags, "advertise-address", &s->advertised, err);
    return rc ? rc : envtest_etcd_address(flags, "etcd-servers", &s->etcd, err);
}

/* Upstream clears the host bits. */
static bool set_cidr(struct arena *a, struct json *section, const char *key,
                     const struct json *text, uint8_t family)
{
    struct net_prefix cidr;
    char normal[NET_PREFIX_TEXT];
    if (net_prefix_parse(json_str(text), &cidr) < 0 || cidr.addr.family != family)
        return false;
    cidr.addr = net_prefix_base(&cidr);
    json_set_cstr(a, section, key, net_prefix_format(&cidr, normal));
    return true;
}

static int read_ranges(struct arena *a, const struct json *flags, struct envtest_settings *s,
                       struct err *err)
{
    const struct json *cidrs = json_get(flags, "service-cluster-ip-range");
    const struct str ports = json_path_str(flags, "service-node-port-range");
    struct json *section = json_new(a, JSON_OBJECT);
    struct cluster_fault fault;
    s->dual_stack = json_count(cidrs) == 2;
    json_set_cstr(a, section, "service_cidr", "10.0.0.0/24");
    if (json_count(cidrs) > 2 ||
        (cidrs && !set_cidr(a, section, "service_cidr", json_at(cidrs, 0), 4)) ||
        (s->dual_stack && !set_cidr(a, section, "service_cidr_ipv6", json_at(cidrs, 1), 6)))
        return err_set(
            err, E_INVALID,
            "--service-cluster-ip-range: Keelson needs an IPv4 CIDR, which an IPv6 one may follow");
    if (ports.n)
        json_set_str(a, section, "node_port_range", ports);
    if (!cluster_net_read(section, &s->cluster, &fault))
        return err_set(err, E_INVALID, "--service-%s-range: expected %s",
                       cstr_eq(fault.key, "node_port_range") ? "node-port" : "cluster-ip",
                       fault.expected);
    return 0;
}

/* ---- certificates and keys ---- */

static int read_serving_file(struct arena *a, const struct json *flags, const char *flag,
                             const char *name, struct str *ret_text, struct err *err)
{
    const char *path = json_path_cstr(flags, flag), *directory = json_path_cstr(flags, "cert-dir");
    if (path[0] || !directory[0])
        return read_file(a, flag, path, ret_text, err);
    return read_file(a, "cert-dir", arena_printf(a, "%s/%s", directory, name), ret_text, err);
}

static int read_tls(struct arena *a, const struct json *flags, struct tls_config *tls,
                    struct err *err)
{
    static const char *const alpn[] = {"h2", "http/1.1", NULL};
    const char *ca = json_path_cstr(flags, "client-ca-file");
    *tls = (struct tls_config){
        .server = true, .peer = ca[0] ? TLS_PEER_OPTIONAL : TLS_PEER_NONE, .alpn = alpn};
    int rc =
        read_serving_file(a, flags, "tls-cert-file", "apiserver.crt", &tls->cert_chain_pem, err);
    rc = rc ? rc
            : read_serving_file(a, flags, "tls-private-key-file", "apiserver.key", &tls->key_pem,
                                err);
    return rc || !ca[0] ? rc : read_file(a, "client-ca-file", ca, &tls->trust_pem, err);
}

/* Appends at least one, and stops after `max_count` in all. */
static int read_keys(struct arena *a, const char *flag, const char *path, struct token_key **keys,
                     size_t *count, size_t max_count, struct err *err)
{
    const size_t before = *count;
    struct str pem;
    int rc = read_file(a, flag, path, &pem, err);
    if (rc < 0)
        return rc;
    while (*count < max_count && (rc = token_key_next(&pem, &keys[*count])) == 0)
        ++*count;
    if (*count == MAX_KEYS)
        return err_set(err, E_INVALID, "--%s: Keelson takes fewer than %d keys", flag, MAX_KEYS);
    if (*count == before || (rc < 0 && rc != -E_NOT_FOUND))
        return err_set(err, E_INVALID,
                       "--%s: %s: expected unencrypted PEM with RSA of 2048 to 8192 bits, P-256, "
                       "P-384 or P-521",
                       flag, path);
    return 0;
}

static int read_tokens(struct arena *a, const struct json *flags, struct api_envtest *api,
                       struct err *err)
{
    static const char signing[] = "service-account-signing-key-file",
                      verifying[] = "service-account-key-file";
    size_t count = 0;
    api->bootstrap_tokens = json_path_bool(flags, "enable-bootstrap-token-auth", false);
    if (!(api->issuers = json_get(flags, "service-account-issuer")))
        return err_set(err, E_INVALID, "--service-account-issuer is required");
    if (!json_get(flags, verifying))
        return err_set(err, E_INVALID, "--%s is required", verifying);
    if (!(api->keys = arena_alloc(a, MAX_KEYS * sizeof(struct token_key *))))
        return err_set(err, E_NOMEM, "out of memory");
    int rc =
        read_keys(a, signing, json_path_cstr(flags, signing), &api->signing_key, &count, 1, err);
    if (rc == 0 && !token_key_is_private(api->signing_key))
        return err_set(err, E_INVALID, "--%s: the file must start with a private key", signing);
    for (const struct json *j = json_first(json_get(flags, verifying)); j && rc == 0; j = j->next)
        rc = read_keys(a, verifying, json_cstr(j), api->keys, &api->key_count, MAX_KEYS, err);
    return rc;
}

/* ---- configuration files ---- */

/* Sets a key below `api`, if the flag is given, and validates it as keelson.yaml's. */
static int read_configuration(struct arena *a, const struct json *flags, const char *flag,
                              struct json *api, const char *key, struct err *err)
{
    const char *path = json_path_cstr(flags, flag);
    struct configuration_fault fault = {0};
    struct json *value;
    struct str text;
    if (!path[0])
        return 0;
    int rc = read_file(a, flag, path, &text, err);
    if (rc < 0)
        return rc;
    if ((rc = yaml_parse(a, text, NULL, &value, NULL, err)) < 0)
        return err_wrap(err, rc, "--%s: %s", flag, path);
    struct config *config = arena_alloc(a, sizeof *config);
    struct json *root = json_new(a, JSON_OBJECT), *section = json_object_at(a, root, "api");
    json_set(a, section, key, value);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    config_default(config);
    if ((rc = config_read_tree(a, root, config, &fault)) < 0)
        return err_set(err, -rc, "--%s: %s: %s: %s", flag, path, fault.field, fault.problem.text);
    json_set(a, api, key, json_clone(a, json_get(section, key)));
    return 0;
}

static int read_api_settings(struct arena *a, const struct json *flags, struct envtest_settings *s,
                             struct err *err)
{
    struct json *api = json_new(a, JSON_OBJECT),
                *accounts = json_object_at(a, api, "service_account");
    const struct json *audiences = json_get(flags, "api-audiences"),
                      *anonymous = json_get(flags, "anonymous-auth");
    json_set(a, accounts, "audiences", json_clone(a, audiences ? audiences : s->api.issuers));
    json_set_str(a, accounts, "jwks_uri", json_path_str(flags, "service-account-jwks-uri"));
    int rc =
        read_configuration(a, flags, "admission-control-config-file", api, "pod_security", err);
    rc =
        rc ? rc : read_configuration(a, flags, "authentication-config", api, "authentication", err);
    rc = rc ? rc : read_configuration(a, flags, "audit-policy-file", api, "audit_policy", err);
    if (rc < 0)
        return rc;
    const bool configured = json_path(api, "authentication.anonymous") != NULL;
    if (configured && anonymous)
        return err_set(err, E_INVALID,
                       "--anonymous-auth: --authentication-config has `anonymous` too");
    /* With AlwaysAllow, Keelson's default leaves them the health checks and nothing else. */
    if (!configured && !(s->api.always_allow && json_bool(anonymous, true)))
        json_set_path(a, api, "authentication.anonymous.enabled",
                      json_new_bool(a, json_bool(anonymous, true)));
    s->api_settings = api;
    return 0;
}

/* As upstream, nothing is recorded unless there are both a policy and a log. */
static int open_audit_log(const struct json *flags, struct envtest_settings *s, struct err *err)
{
    const char *path = json_path_cstr(flags, "audit-log-path");
    s->audit_policy = path[0] ? json_get(s->api_settings, "audit_policy") : NULL;
    s->audit_fd = STANDARD_OUTPUT;
    if (!s->audit_policy || cstr_eq(path, "-"))
        return 0;
    const char *slash = strrchr(path, '/');
    CLEANUP_FREE char *parent =
        slash ? mem_strndup(path, (size_t)(slash + 1 - path)) : mem_strdup(".");
    int fd, rc = parent ? file_make_dir(FILE_HERE, parent, 0700, (uid_t)-1, &fd, err)
                        : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0) {
        fd_close(fd);
        rc = file_open_append(FILE_HERE, path, 0600, &s->audit_fd, err);
    }
    return rc < 0 ? err_wrap(err, rc, "--audit-log-path") : 0;
}

int envtest_settings_read(struct arena *a, const struct json *flags, struct envtest_settings *s,
                          struct err *err)
{
    *s = (struct envtest_settings){0};
    int rc = envtest_features_read(a, flags, &s->api, err);
    rc = rc ? rc : read_addresses(flags, s, err);
    rc = rc ? rc : read_ranges(a, flags, s, err);
    rc = rc ? rc : read_tls(a, flags, &s->tls, err);
    rc = rc ? rc : read_tokens(a, flags, &s->api, err);
    rc = rc ? rc : read_api_settings(a, flags, s, err);
    rc = rc ? rc : open_audit_log(flags, s, err);
    return rc == 0 && a->failed ? err_set(err, E_NOMEM, "out of memory") : rc;
}
