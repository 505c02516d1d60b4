/* See login.h. */
#include "kube/registry/login.h"

static const char *text_or_null(const struct json *entry, const char *key)
{
    const char *text = json_path_cstr(entry, key);
    return text[0] ? text : NULL;
}

/* "user:password" in base64, with or without its padding. */
static int decode_basic(struct arena *a, struct str auth, struct pull_login *l, struct err *err)
{
    size_t n;
    auth = str_trim(auth);
    while (auth.n && auth.p[auth.n - 1] == '=')
        auth.n--;
    struct str padded =
        str_of(arena_printf(a, STR_FMT "%.*s", STR_ARG(auth), (int)(-auth.n & 3), "==="));
    char *plain = arena_alloc(a, padded.n / 4 * 3 + 4);
    if (!plain || base64_decode(plain, &n, padded) < 0)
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
    struct str auth = json_path_str(entry, "auth");
    struct pull_login l = {.username = text_or_null(entry, "username"),
                           .password = json_path_cstr(entry, "password"),
                           .identity_token = text_or_null(entry, "identitytoken")};
    int rc = auth.n && !l.identity_token ? decode_basic(a, auth, &l, err) : 0;
    if (rc == 0)
        *ret_login = l;
    return rc;
}
