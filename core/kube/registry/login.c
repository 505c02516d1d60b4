/* See login.h. */
#include "kube/registry/login.h"

#include "lib/codec/utf8.h"

static void allow_duplicate(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
}

int pull_login_parse_config(struct arena *a, struct str text, struct json **ret_config)
{
    CLEANUP_BUF struct buf valid = {.max_bytes = 3 * text.n + 1};
    for (size_t i = 0, n; i < text.n; i += n ? n : 1) {
        n = utf8_length(text.p + i, text.n - i);
        buf_append_str(&valid, n ? str_make(text.p + i, n) : STR("\xef\xbf\xbd"));
    }
    if (valid.failed)
        return -E_NOMEM;
    return json_parse(a, buf_str(&valid), &(struct json_options){.duplicate = allow_duplicate},
                      ret_config, NULL);
}

const struct json *pull_login_member(const struct json *object, const char *name)
{
    const struct json *found = NULL;
    for (const struct json *m = json_first(object); m; m = m->next)
        if (!json_absent(m) && str_eq_nocase(m->key, str_of(name)))
            found = m;
    return found;
}

static const char *text_or_null(const struct json *entry, const char *key)
{
    const char *text = json_cstr(pull_login_member(entry, key));
    return text[0] ? text : NULL;
}

/* "user:password" in base64, with or without its padding and line breaks. */
static int decode_basic(struct arena *a, struct str auth, struct pull_login *l, struct err *err)
{
    size_t n = 0;
    auth = str_trim(auth);
    char *padded = arena_alloc(a, auth.n + 4), *plain = arena_alloc(a, auth.n + 4);
    if (!padded || !plain)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < auth.n; i++)
        if (auth.p[i] != '\r' && auth.p[i] != '\n')
            padded[n++] = auth.p[i];
    while (n && padded[n - 1] == '=')
        n--;
    while (n % 4)
        padded[n++] = '=';
    if (base64_decode(plain, &n, str_make(padded, n)) < 0)
        return err_set(err, E_BAD_REQUEST, "the pull secret's \"auth\" is not base64");
    plain[n] = 0;
    char *colon = memchr(plain, ':', n);
    if (!colon)
        return err_set(err, E_BAD_REQUEST, "the pull secret's \"auth\" is not USER:PASSWORD");
    *colon = 0;
    l->username = plain;
    l->password = colon + 1;
    return 0;
}

int pull_login_parse(struct arena *a, const struct json *entry, struct pull_login *ret_login,
                     struct err *err)
{
    const struct str auth = json_str(pull_login_member(entry, "auth"));
    const char *token = text_or_null(entry, "identitytoken");
    struct pull_login l = {.username = text_or_null(entry, "username"),
                           .password = json_cstr(pull_login_member(entry, "password"))};
    int rc = auth.n ? decode_basic(a, auth, &l, token ? NULL : err) : 0;
    if (token && rc != -E_NOMEM) {
        l.identity_token = token;
        rc = 0;
    }
    if (rc == 0)
        *ret_login = l;
    return rc;
}
