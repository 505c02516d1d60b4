/* See credential_plugin.h. */
#include "cmd/cli/credential_plugin.h"

#include <unistd.h>

#include "lib/codec/time.h"
#include "lib/codec/yaml/yaml.h"
#include "lib/port/workstation.h"

#define GROUP "client.authentication.k8s.io"

enum { OUTPUT_MAX_BYTES = 1024 * 1024, INFO_MAX_BYTES = 8 * 1024 * 1024 };

int credential_plugin_parse(struct arena *a, struct str output, const char *api_version,
                            struct credential *ret_credential, struct err *err)
{
    struct json *root;
    if ((json_parse(a, output, NULL, &root, NULL) < 0 &&
         yaml_parse(a, output, NULL, &root, NULL, NULL) < 0) ||
        !cstr_eq(json_path_cstr(root, "kind"), "ExecCredential"))
        return err_set(err, E_SYNTAX, "its output is not an ExecCredential");
    if (!cstr_eq(json_path_cstr(root, "apiVersion"), api_version))
        return err_set(err, E_INVALID, "its output does not have the apiVersion %s", api_version);
    const struct json *status = json_get(root, "status");
    const struct str expires = json_path_str(status, "expirationTimestamp");
    const struct credential c = {.token = json_path_str(status, "token"),
                                 .cert_pem = json_path_str(status, "clientCertificateData"),
                                 .key_pem = json_path_str(status, "clientKeyData"),
                                 .expires_ms = time_text_ms(expires, INT64_MAX)};
    if (expires.n && c.expires_ms == INT64_MAX)
        return err_set(err, E_INVALID, "its expirationTimestamp is not an RFC 3339 time");
    if (!c.cert_pem.n != !c.key_pem.n || (!c.token.n && !c.cert_pem.n))
        return err_set(err, E_INVALID, "it returned neither a token nor a certificate and its key");
    *ret_credential = c;
    return 0;
}

static void put_cluster(struct arena *a, struct json *cluster, const struct kubeconfig *c)
{
    char *ca = arena_alloc(a, base64_encoded_size(c->ca_pem.n));
    json_set_cstr(a, cluster, "server", c->server);
    if (c->tls_server_name[0])
        json_set_cstr(a, cluster, "tls-server-name", c->tls_server_name);
    if (c->insecure)
        json_set_bool(a, cluster, "insecure-skip-tls-verify", true);
    if (ca && c->ca_pem.n)
        json_set_str(a, cluster, "certificate-authority-data",
                     str_make(ca, base64_encode(ca, c->ca_pem.p, c->ca_pem.n)));
    if (c->proxy_url[0])
        json_set_cstr(a, cluster, "proxy-url", c->proxy_url);
    if (c->exec_extension)
        json_set(a, cluster, "config", json_clone(a, c->exec_extension));
}

static const char *exec_info(struct arena *a, const struct kubeconfig *c, bool interactive)
{
    CLEANUP_BUF struct buf text = {0};
    struct json *info = json_new(a, JSON_OBJECT);
    json_set_cstr(a, info, "kind", "ExecCredential");
    json_set_cstr(a, info, "apiVersion", json_path_cstr(c->exec, "apiVersion"));
    struct json *spec = json_object_at(a, info, "spec");
    json_set_bool(a, spec, "interactive", interactive);
    if (json_path_bool(c->exec, "provideClusterInfo", false))
        put_cluster(a, json_object_at(a, spec, "cluster"), c);
    buf_init(&text, INFO_MAX_BYTES);
    json_write(&text, info);
    a->failed |= text.failed;
    return arena_printf(a, "KUBERNETES_EXEC_INFO=%s", buf_cstr(&text));
}

static int check(const struct kubeconfig *c, const char *version, const char *mode, struct err *err)
{
    if (!c->exec_command[0])
        return err_set(err, E_INVALID, "exec.command is missing");
    if (!cstr_eq(version, GROUP "/v1") && !cstr_eq(version, GROUP "/v1beta1"))
        return err_set(err, E_INVALID, "exec.apiVersion: expected " GROUP "/v1 or v1beta1");
    if (cstr_eq(mode, "Always") && !isatty(0))
        return err_set(err, E_INVALID, "it is interactive, and standard input is not a terminal");
    if (mode[0] && !cstr_eq(mode, "Always") && !cstr_eq(mode, "IfAvailable") &&
        !cstr_eq(mode, "Never"))
        return err_set(err, E_INVALID, "interactiveMode: expected Never, IfAvailable or Always");
    return 0;
}

static int run(struct arena *a, const struct kubeconfig *c, bool interactive, struct buf *out,
               struct err *err)
{
    const struct json *args = json_get(c->exec, "args"), *variables = json_get(c->exec, "env");
    const char **argv = arena_zalloc(a, (json_count(args) + 2) * sizeof *argv);
    const char **env = arena_zalloc(a, (json_count(variables) + 2) * sizeof *env);
    size_t argc = 0, envc = 0;
    if (!argv || !env)
        return err_set(err, E_NOMEM, "out of memory");
    argv[argc++] = c->exec_command;
    for (const struct json *e = json_first(args); e; e = e->next)
        argv[argc++] = json_cstr(e);
    for (const struct json *e = json_first(variables); e; e = e->next)
        env[envc++] =
            arena_printf(a, "%s=%s", json_path_cstr(e, "name"), json_path_cstr(e, "value"));
    env[envc] = exec_info(a, c, interactive);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    return workstation_run(&(struct workstation_program){argv, env, interactive}, out, err);
}

int credential_plugin_run(struct arena *a, const struct kubeconfig *config,
                          struct credential *ret_credential, struct err *err)
{
    CLEANUP_BUF struct buf output = {0};
    const char *version = json_path_cstr(config->exec, "apiVersion");
    const char *mode = json_path_cstr(config->exec, "interactiveMode");
    const struct str hint = str_trim(json_path_str(config->exec, "installHint"));
    buf_init(&output, OUTPUT_MAX_BYTES);
    int rc = check(config, version, mode, err);
    if (rc == 0)
        rc = run(a, config, !cstr_eq(mode, "Never") && isatty(0), &output, err);
    if (rc == -E_NOT_FOUND && hint.n)
        err_set(err, E_NOT_FOUND, "%s is not installed. " STR_FMT, config->exec_command,
                STR_ARG(hint));
    if (rc == 0)
        rc = credential_plugin_parse(a, buf_str(&output), version, ret_credential, err);
    if (rc == 0)
        return 0;
    err_wrap(err, rc, "credential plugin");
    return -E_UNAUTHORIZED;
}
