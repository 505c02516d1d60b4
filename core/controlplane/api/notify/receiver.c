/* See receiver.h. */
#include "controlplane/api/notify/receiver.h"

#include "kube/machine_api/secret_credential.h"

static bool is_token(struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        if ((unsigned char)s.p[i] <= ' ' || (unsigned char)s.p[i] > '~')
            return false;
    return true;
}

static struct str basic_authorization(struct arena *a, struct str user, struct str password)
{
    const struct str pair = arena_join(a, (struct str[]){user, STR(":"), password}, 3);
    char *encoded = arena_alloc(a, base64_encoded_size(pair.n));
    if (!pair.p || !encoded)
        return STR("");
    base64_encode(encoded, pair.p, pair.n);
    return str_of(arena_printf(a, "Basic %s", encoded));
}

int receiver_read(struct arena *a, const struct json *spec, const struct json *secret,
                  struct receiver *ret_receiver, struct err *err)
{
    const char *name = json_path_cstr(spec, "secretName");
    struct receiver r = {.ca_pem = json_path_str(spec, "ca")};
    struct str token, user, password;
    struct http_url url;
    int rc = secret_credential_read(a, secret, "url", &r.url, err);
    if (rc < 0 || (rc = secret_credential_read(a, secret, "token", &token, err)) < 0 ||
        (rc = secret_credential_read(a, secret, "username", &user, err)) < 0 ||
        (rc = secret_credential_read(a, secret, "password", &password, err)) < 0)
        return rc;
    if (token.n)
        r.authorization = arena_join(a, (struct str[]){STR("Bearer "), token}, 2);
    else if (user.n || password.n)
        r.authorization = basic_authorization(a, user, password);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!secret)
        return err_set(err, E_NOT_FOUND,
                       "the Secret " RECEIVER_NAMESPACE "/%s does not exist: create it with the "
                       "key url",
                       name);
    if (http_url_parse(r.url, &url, NULL) < 0)
        return err_set(err, E_INVALID,
                       "the key url of the Secret " RECEIVER_NAMESPACE "/%s must be an http or "
                       "https URL. Credentials go into the keys token, or username and password",
                       name);
    if (!is_token(token) || (token.n && (user.n || password.n)))
        return err_set(err, E_INVALID,
                       "the Secret " RECEIVER_NAMESPACE "/%s may have either a token without "
                       "spaces, or a username and a password",
                       name);
    *ret_receiver = r;
    return 0;
}

/* Appends the path, before any query, unless the URL ends with it. */
static struct str url_with_path(struct arena *a, struct str url, struct str path)
{
    const ptrdiff_t query_at = str_find_byte(url, '?');
    struct str base = query_at < 0 ? url : str_make(url.p, (size_t)query_at);
    const struct str query = str_make(url.p + base.n, url.n - base.n);
    if (!path.n)
        return url;
    while (str_ends(base, STR("/")))
        base.n--;
    return arena_join(a, (struct str[]){base, str_ends(base, path) ? STR("") : path, query}, 3);
}

static void ignore_body(void *ctx, struct str bytes)
{
    (void)ctx;
    (void)bytes; /* it may repeat the URL or the token */
}

int receiver_send(struct url_client *client, struct arena *a, const struct delivery *d,
                  struct url_request **ret_request, struct err *err)
{
    const struct receiver *r = d->receiver;
    struct message m = *d->message;
    if (r->authorization.n)
        m.headers[m.header_count++] = (struct http_header){STR("authorization"), r->authorization};
    struct url_request_options o = {.method = m.method,
                                    .url = url_with_path(a, r->url, str_of(m.path)),
                                    .headers = m.headers,
                                    .header_count = m.header_count,
                                    .body = m.body,
                                    .deadline_ms = RECEIVER_TIMEOUT_MS,
                                    .on_body = ignore_body,
                                    .end = d->end,
                                    .ctx = d->ctx};
    const struct url_tls_options tls = {.ca_pem = r->ca_pem, .with_default_roots = true};
    if (!o.url.p)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = r->ca_pem.n ? url_tls_new(client, &tls, &o.tls, err) : 0;
    if (rc < 0)
        return err_wrap(err, rc, "spec.ca");
    rc = url_request_start(client, &o, ret_request, err);
    url_tls_free(o.tls);
    return rc == -E_SYNTAX ? err_set(err, E_SYNTAX, "the URL is too long") : rc;
}
