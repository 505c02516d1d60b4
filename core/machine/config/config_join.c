/* Validates the join settings, from keelson.yaml or from flags. See config.h. */
#include "machine/config/config.h"

#include "lib/codec/credential_text.h"
#include "machine/config/config_check.h"

enum { TOKEN_ID = 6, TOKEN_SECRET = 16, HASH_DIGITS = 64 };

const char *config_join_expected(enum config_join_part part)
{
    static const char *const text[] = {
        [CONFIG_JOIN_ENDPOINTS] = "1 to 8 addresses of the cluster's API servers, each HOST:PORT",
        [CONFIG_JOIN_TOKEN] = "a bootstrap token, six and sixteen lower-case letters and digits: "
                              "abcdef.0123456789abcdef",
        [CONFIG_JOIN_CA_HASH] =
            "sha256: and the 64 hexadecimal digits of the hash of the CA's public key",
        [CONFIG_JOIN_ROLE] = "worker or control-plane",
    };
    return text[part];
}

static bool all(struct str s, size_t n, bool hex)
{
    if (s.n != n)
        return false;
    for (size_t i = 0; i < n; i++)
        if (!(s.p[i] >= '0' && s.p[i] <= '9') && !(s.p[i] >= 'a' && s.p[i] <= (hex ? 'f' : 'z')))
            return false;
    return true;
}

static bool set_endpoints(struct start_join *join, struct str text)
{
    struct str rest = text, one;
    size_t count = 0;
    while (str_split(&rest, ',', &one))
        if (!config_endpoint_ok(one) || ++count > JOIN_ENDPOINTS)
            return false;
    return count > 0 && str_copy(join->endpoints, sizeof join->endpoints, text);
}

static bool set_token(char *token, struct str text)
{
    return text.n == TOKEN_ID + 1 + TOKEN_SECRET && text.p[TOKEN_ID] == '.' &&
           all(str_make(text.p, TOKEN_ID), TOKEN_ID, false) &&
           all(str_make(text.p + TOKEN_ID + 1, TOKEN_SECRET), TOKEN_SECRET, false) &&
           str_copy(token, JOIN_TOKEN, text);
}

static bool set_ca_hash(struct start_join *join, struct str text)
{
    static const struct str scheme = {"sha256:", 7};
    return str_starts(text, scheme) &&
           all(str_make(text.p + scheme.n, text.n - scheme.n), HASH_DIGITS, true) &&
           str_copy(join->ca_hash, sizeof join->ca_hash, text);
}

bool config_join_set(struct start_join *join, char token[JOIN_TOKEN], enum config_join_part part,
                     struct str text)
{
    switch (part) {
    case CONFIG_JOIN_ENDPOINTS:
        return set_endpoints(join, text);
    case CONFIG_JOIN_TOKEN:
        return set_token(token, str_trim(credential_unmarked(text)));
    case CONFIG_JOIN_CA_HASH:
        return set_ca_hash(join, text);
    case CONFIG_JOIN_ROLE:
        break;
    }
    join->role = str_eq_nocase(text, STR("worker"))          ? JOIN_WORKER
                 : str_eq_nocase(text, STR("control-plane")) ? JOIN_CONTROL_PLANE
                                                             : JOIN_NONE;
    return join->role != JOIN_NONE;
}

const char *config_check_join_key(struct config_value *v)
{
    const enum config_join_part part =
        str_is(v->json->key, "token") ? CONFIG_JOIN_TOKEN : CONFIG_JOIN_CA_HASH;
    return config_join_set(&v->config->join, v->config->join_token, part, json_str(v->json))
               ? NULL
               : config_join_expected(part);
}

const char *config_take_join(struct config_value *v)
{
    static const char *const keys[] = {[CONFIG_JOIN_ENDPOINTS] = "endpoints",
                                       [CONFIG_JOIN_TOKEN] = "token",
                                       [CONFIG_JOIN_CA_HASH] = "ca_hash",
                                       [CONFIG_JOIN_ROLE] = "role"};
    struct config *c = v->config;
    CLEANUP_BUF struct buf list;
    buf_init(&list, CONFIG_FILE_MOST);
    for (const struct json *e = json_first(json_get(v->json, "endpoints")); e; e = e->next)
        buf_printf(&list, "%s%s", buf_len(&list) ? "," : "", json_cstr(e));
    c->join.role = JOIN_WORKER;
    for (enum config_join_part part = 0; part <= CONFIG_JOIN_ROLE; part++) {
        const struct json *given = json_get(v->json, keys[part]);
        struct str text = part == CONFIG_JOIN_ENDPOINTS ? buf_str(&list) : json_str(given);
        if (!json_absent(given) &&
            (list.failed || !config_join_set(&c->join, c->join_token, part, text)))
            return config_blame(v, keys[part], config_join_expected(part));
    }
    v->tolerated = json_is(json_get(v->json, "token"), JSON_NULL);
    return v->tolerated ? config_blame(v, "token",
                                       "a bootstrap token, but the value is empty. A node that has "
                                       "joined needs none: remove the key")
                        : NULL;
}
