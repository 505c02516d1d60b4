/* See kubeconfig.h. */
#include "controlplane/api/auth/webhook/kubeconfig.h"

#include "controlplane/api/authorization_header.h"
#include "lib/port/crypto.h"

static const char *const cluster_keys[] = {"server",
                                           "certificate-authority-data",
                                           "tls-server-name",
                                           "insecure-skip-tls-verify",
                                           "disable-compression",
                                           "extensions",
                                           NULL};
static const char *const user_keys[] = {"client-certificate-data",
                                        "client-key-data",
                                        "token",
                                        "username",
                                        "password",
                                        "extensions",
                                        NULL};

static const struct json *find_entry(const struct json *tree, const char *list, struct str name)
{
    const struct json *entry = json_first(json_get(tree, list));
    while (entry && !str_eq(json_path_str(entry, "name"), name))
        entry = entry->next;
    return entry;
}

static const char *remedy_for(struct str key)
{
    if (str_is(key, "certificate-authority") || str_is(key, "client-certificate") ||
        str_is(key, "client-key"))
        return "`kubectl config view --flatten` embeds files";
    if (str_is(key, "tokenFile") || str_is(key, "exec") || str_is(key, "auth-provider"))
        return "use 'token' or a client certificate";
    return "that key is misspelled or not supported";
}

static int check_keys(const struct json *object, const char *const *known, struct err *err)
{
    if (!json_absent(object) && !json_is(object, JSON_OBJECT))
        return err_set(err, E_INVALID, "a mapping as '%s'", object->key.p);
    for (const struct json *m = json_first(object); m; m = m->next) {
        const char *const *key = known;
        while (*key && !str_is(m->key, *key))
            key++;
        if (!*key)
            return err_set(err, E_INVALID, "a kubeconfig without '%s': %s", m->key.p,
                           remedy_for(m->key));
        if (json_is(m, JSON_INT) || json_is(m, JSON_DOUBLE))
            return err_set(err, E_INVALID, "quotes around the value of '%s'", m->key.p);
    }
    return 0;
}

static int decode_pem(struct arena *a, const struct json *object, const char *key, struct str *ret,
                      struct err *err)
{
    const struct str text = json_str(json_get(object, key));
    char *bytes = arena_alloc(a, text.n + 4);
    size_t n = 0;
    if (!bytes)
        return err_set(err, E_NOMEM, "out of memory");
    if (text.n && (base64_decode(bytes, &n, text) < 0 ||
                   str_find(str_make(bytes, n), STR("-----BEGIN ")) < 0))
        return err_set(err, E_INVALID, "base64-encoded PEM in '%s'", key);
    *ret = str_make(bytes, n);
    return 0;
}

int webhook_kubeconfig_read(struct arena *a, const struct json *tree,
                            struct webhook_kubeconfig *ret, struct err *err)
{
    const struct json *context =
        find_entry(tree, "contexts", json_path_str(tree, "current-context"));
    const struct json *cluster = json_get(
        find_entry(tree, "clusters", json_path_str(context, "context.cluster")), "cluster");
    const struct str user_name = json_path_str(context, "context.user");
    const struct json *user_entry = find_entry(tree, "users", user_name);
    const struct json *user = json_get(user_entry, "user");
    const struct str server_name = json_path_str(cluster, "tls-server-name");
    struct webhook_kubeconfig k = {.url = json_path_str(cluster, "server"),
                                   .server_name = server_name.n ? server_name.p : NULL,
                                   .authorization = authorization_header_of(a, user),
                                   .tls.insecure =
                                       json_path_bool(cluster, "insecure-skip-tls-verify", false)};
    struct http_url url;
    struct err ignored = {0};
    int rc = check_keys(cluster, cluster_keys, err);
    rc = rc ? rc : check_keys(user, user_keys, err);
    rc = rc ? rc : decode_pem(a, cluster, "certificate-authority-data", &k.tls.ca_pem, err);
    rc = rc ? rc : decode_pem(a, user, "client-certificate-data", &k.tls.cert_chain_pem, err);
    rc = rc ? rc : decode_pem(a, user, "client-key-data", &k.tls.key_pem, err);
    if (rc < 0 || a->failed)
        return rc < 0 ? rc : err_set(err, E_NOMEM, "out of memory");
    if (!json_is(tree, JSON_OBJECT))
        return err_set(err, E_INVALID, "the kubeconfig as a mapping, not as text or a path");
    if (user_name.n && !user_entry && json_count(json_get(tree, "users")))
        return err_set(err, E_INVALID, "the context's user '%s' in 'users'", user_name.p);
    if (http_url_parse(k.url, &url, &ignored) < 0)
        return err_set(
            err, E_INVALID,
            "a kubeconfig whose current-context has a cluster with an https or http server");
    if (!k.tls.cert_chain_pem.n != !k.tls.key_pem.n)
        return err_set(err, E_INVALID,
                       "both client-certificate-data and client-key-data, or neither");
    if (k.tls.insecure && k.tls.ca_pem.n)
        return err_set(err, E_INVALID,
                       "either certificate-authority-data or insecure-skip-tls-verify");
    if (k.authorization && strpbrk(k.authorization, "\r\n"))
        return err_set(err, E_INVALID, "a token without a line break");
    if (!url.https && (k.authorization || k.tls.key_pem.n))
        return err_set(err, E_INVALID, "an https server, since credentials are set");
    *ret = k;
    return 0;
}
