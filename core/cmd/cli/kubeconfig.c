/* Finds the kubeconfig files, and selects a cluster and a user from them. See kubeconfig.h. */
#include "cmd/cli/kubeconfig.h"

#include <stdlib.h>

#include "cmd/cli/input.h"
#include "lib/net/http/http_proxy.h"
#include "lib/port/file.h"

#define SERVICE_ACCOUNT_DIR "/var/run/secrets/kubernetes.io/serviceaccount"
#define HOST_KUBECONFIG     "/var/lib/keelson/admin.kubeconfig"

enum { PEM_CA, PEM_CERT, PEM_KEY, PEMS, PEM_MAX_BYTES = 4 * 1024 * 1024 };

static bool given(const char *flag)
{
    return flag && flag[0];
}

static const char *setting(const char *flag, const struct json *object, const char *key)
{
    return given(flag) ? flag : json_cstr(json_get(object, key));
}

/* No name selects nothing. */
static int find(const struct json *merged, const char *list, const char *what, const char *name,
                const struct json **ret_entry, struct err *err)
{
    const struct json *entry = json_get(json_get(merged, list), name);
    if (name[0] && !entry) {
        CLEANUP_BUF struct buf known = {0};
        buf_init(&known, KUBECONFIG_MAX_BYTES);
        for (const struct json *m = json_first(json_get(merged, list)); m; m = m->next)
            buf_printf(&known, "%s'%s'", buf_len(&known) ? ", " : "", m->key.p);
        return err_set(err, E_INVALID, "the kubeconfig has no %s '%s'; it has %s", what, name,
                       buf_len(&known) ? buf_cstr(&known) : "none");
    }
    *ret_entry = entry;
    return 0;
}

static int take_server(struct arena *a, const char *server, struct kubeconfig *c, struct err *err)
{
    struct http_url url;
    struct http_proxy proxy;
    struct str text = str_of(server);
    while (str_ends(text, STR("/")))
        text.n--;
    c->server =
        arena_printf(a, "%s" STR_FMT, strstr(server, "://") ? "" : "https://", STR_ARG(text));
    if (!c->server)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = http_url_parse(str_of(c->server), &url, err);
    if (rc < 0)
        return err_wrap(err, rc, "the server's URL");
    if (str_starts(str_of(c->proxy_url), STR("socks")))
        return err_set(err, E_UNSUPPORTED,
                       "proxy-url: SOCKS proxies are not supported; use an HTTP proxy, or run "
                       "kubectl proxy and give its address to --server");
    rc = c->proxy_url[0] ? http_proxy_parse(str_of(c->proxy_url), &proxy, err) : 0;
    return rc < 0 ? err_wrap(err, rc, "proxy-url") : 0;
}

static int take_cluster(const struct json *cluster, const struct kubeconfig_flags *f,
                        struct kubeconfig *c, const char **ca_path, struct err *err)
{
    const bool overridden = f->insecure || given(f->certificate_authority);
    const struct json *trust = overridden ? NULL : cluster;
    c->proxy_url = setting(NULL, cluster, "proxy-url");
    /* The name in the file belongs to the server in the file. */
    c->tls_server_name =
        setting(f->tls_server_name, given(f->server) ? NULL : cluster, "tls-server-name");
    c->insecure = f->insecure || json_bool(json_get(trust, "insecure-skip-tls-verify"), false);
    c->ca_pem = json_str(json_get(trust, "certificate-authority-data"));
    *ca_path = setting(f->certificate_authority, trust, "certificate-authority");
    for (const struct json *e = json_first(json_get(cluster, "extensions")); e; e = e->next)
        if (cstr_eq(json_path_cstr(e, "name"), "client.authentication.k8s.io/exec"))
            c->exec_extension = json_get(e, "extension");
    if (c->insecure && (c->ca_pem.n || (*ca_path)[0]))
        return err_set(err, E_INVALID,
                       "insecure-skip-tls-verify cannot be combined with a certificate authority");
    return 0;
}

static int take_user(const struct json *user, const struct kubeconfig_flags *f,
                     struct kubeconfig *c, const char *paths[PEMS], struct err *err)
{
    const struct json *provider = json_get(user, "auth-provider");
    c->cert_pem = json_str(json_get(user, "client-certificate-data"));
    c->key_pem = json_str(json_get(user, "client-key-data"));
    paths[PEM_CERT] = setting(NULL, user, "client-certificate");
    paths[PEM_KEY] = setting(NULL, user, "client-key");
    c->token = setting(f->token, user, "token");
    c->token_file = given(f->token) ? "" : setting(NULL, user, "tokenFile");
    c->username = setting(NULL, user, "username");
    c->password = setting(NULL, user, "password");
    c->as = setting(f->as, user, "as");
    c->as_uid = setting(NULL, user, "as-uid");
    c->as_groups = json_get(user, "as-groups");
    c->as_extra = json_get(user, "as-user-extra");
    c->exec_command = json_path_cstr(user, "exec.command");
    const bool has_cert = c->cert_pem.n || paths[PEM_CERT][0];
    if (has_cert && !c->key_pem.n && !paths[PEM_KEY][0])
        return err_set(err, E_INVALID, "the user has a client certificate but no client-key");
    if (!has_cert) {
        c->key_pem = STR("");
        paths[PEM_KEY] = "";
    }
    if (has_cert || c->token[0] || c->token_file[0] || c->username[0])
        return 0;
    c->exec = json_get(user, "exec");
    if (c->exec || json_absent(provider))
        return 0;
    c->token = json_path_cstr(provider, "config.id-token");
    return c->token[0] ? 0
                       : err_set(err, E_UNSUPPORTED,
                                 "auth-provider '%s' is not supported: use an exec plugin",
                                 json_path_cstr(provider, "name"));
}

static struct kubeconfig_origin origin_of(const struct json *entry)
{
    const struct json *origin = json_get(entry, KUBECONFIG_ORIGIN);
    return (struct kubeconfig_origin){.name = entry ? entry->key.p : "",
                                      .file = json_path_cstr(origin, "file"),
                                      .index = (uint32_t)json_path_i64(origin, "index", 0)};
}

int kubeconfig_select(struct arena *a, const struct json *merged,
                      const struct kubeconfig_flags *flags, struct kubeconfig *ret_config,
                      const char *ret_pem_paths[3], struct err *err)
{
    struct kubeconfig c = {.context = setting(flags->context, merged, "current-context")};
    const struct json *context = NULL, *cluster = NULL, *user = NULL;
    const char *paths[PEMS];
    int rc = find(merged, "contexts", "context", c.context, &context, err);
    if (rc == 0)
        rc = find(merged, "clusters", "cluster", setting(flags->cluster, context, "cluster"),
                  &cluster, err);
    if (rc == 0)
        rc = find(merged, "users", "user", setting(flags->user, context, "user"), &user, err);
    if (rc < 0)
        return rc;
    const char *server = setting(flags->server, cluster, "server");
    if (!server[0] && (context || cluster))
        return err_set(err, E_INVALID, "the kubeconfig's cluster has no server");
    if (!server[0] && !json_count(json_get(merged, "contexts")))
        return err_set(
            err, E_NOT_FOUND,
            "the kubeconfig has no contexts: name a cluster's kubeconfig with --kubeconfig FILE");
    if (!server[0])
        return err_set(err, E_NOT_FOUND,
                       "the kubeconfig has no current-context: choose one with --context NAME");
    if ((rc = take_cluster(cluster, flags, &c, &paths[PEM_CA], err)) < 0 ||
        (rc = take_user(user, flags, &c, paths, err)) < 0 ||
        (rc = take_server(a, server, &c, err)) < 0)
        return c.context[0] ? err_wrap(err, rc, "context %s", c.context) : rc;
    c.ns = json_path_cstr(context, "namespace");
    c.cluster = origin_of(cluster);
    c.user = origin_of(user);
    memcpy(ret_pem_paths, paths, sizeof paths);
    *ret_config = c;
    return 0;
}

/* ---- files ---- */

/* 1: it was merged. 0: it is missing, and need not exist. */
static int merge_file(struct arena *a, struct json *merged, const char *path, bool required,
                      struct err *err)
{
    struct str text;
    struct err why = {0};
    if (!path)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = input_read(a, path, KUBECONFIG_MAX_BYTES, &text, &why);
    if (rc == -E_NOT_FOUND && !required)
        return 0;
    if (rc < 0)
        return err_set(err, -rc, "kubeconfig %s", why.text);
    if ((rc = kubeconfig_merge(a, merged, path, text, err)) < 0)
        input_explain_yaml(text, err);
    return rc < 0 ? rc : 1;
}

int kubeconfig_merge_files(struct arena *a, struct json *merged, const char *flag, struct err *err)
{
    const char *home = getenv("HOME");
    struct str rest = str_of(getenv("KUBECONFIG")), path;
    int count = 0;
    if (given(flag))
        return merge_file(a, merged, flag, true, err);
    if (!rest.n)
        return given(home)
                   ? merge_file(a, merged, arena_printf(a, "%s/.kube/config", home), false, err)
                   : 0;
    while (str_split(&rest, ':', &path)) {
        const int rc = path.n ? merge_file(a, merged, arena_str(a, path).p, false, err) : 0;
        if (rc < 0)
            return rc;
        count += rc;
    }
    return count;
}

/* Makes the pod's service account the entries without a name, which apply without a context. */
static bool merge_service_account(struct arena *a, struct json *merged)
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST"), *port = getenv("KUBERNETES_SERVICE_PORT");
    if (!given(host) || !given(port) || !file_exists(FILE_HERE, SERVICE_ACCOUNT_DIR "/token"))
        return false;
    struct json *cluster = json_object_at(a, json_object_at(a, merged, "clusters"), "");
    struct json *user = json_object_at(a, json_object_at(a, merged, "users"), "");
    const char *server = arena_printf(a, strchr(host, ':') ? "[%s]:%s" : "%s:%s", host, port);
    json_set_cstr(a, cluster, "server", server ? server : "");
    json_set_cstr(a, cluster, "certificate-authority", SERVICE_ACCOUNT_DIR "/ca.crt");
    json_set_cstr(a, user, "tokenFile", SERVICE_ACCOUNT_DIR "/token");
    return true;
}

static int explain_no_file(struct err *err)
{
    const char *list = getenv("KUBECONFIG");
    return err_set(err, E_NOT_FOUND,
                   "no kubeconfig: %s does not exist; set KUBECONFIG or use --kubeconfig %s",
                   given(list) ? list : "~/.kube/config",
                   file_exists(FILE_HERE, HOST_KUBECONFIG) ? HOST_KUBECONFIG : "FILE");
}

int kubeconfig_load(struct arena *a, const struct kubeconfig_flags *flags,
                    struct kubeconfig *ret_config, struct err *err)
{
    static const char *const names[PEMS] = {"certificate-authority", "client-certificate",
                                            "client-key"};
    struct json *merged = json_new(a, JSON_OBJECT);
    struct kubeconfig c;
    struct str *const pems[PEMS] = {&c.ca_pem, &c.cert_pem, &c.key_pem};
    const char *paths[PEMS];
    const int files = kubeconfig_merge_files(a, merged, flags->kubeconfig, err);
    if (files < 0)
        return files;
    int rc = kubeconfig_select(a, merged, flags, &c, paths, err);
    if (rc == -E_NOT_FOUND && merge_service_account(a, merged))
        rc = kubeconfig_select(a, merged, flags, &c, paths, err);
    if (rc < 0)
        return !files && (rc == -E_NOT_FOUND || given(flags->context)) ? explain_no_file(err) : rc;
    for (size_t i = 0; i < PEMS; i++)
        if (!pems[i]->n && paths[i][0] &&
            (rc = input_read(a, paths[i], PEM_MAX_BYTES, pems[i], err)) < 0)
            return err_wrap(err, rc, "%s", names[i]);
    *ret_config = c;
    return 0;
}
