/* See ca_set.h. */
#include "controlplane/keys/ca_set.h"

#include "lib/codec/json.h"
#include "lib/codec/json_format.h"

enum { ARENA_MAX_BYTES = 1024 * 1024, MARGIN_MAX_S = 5 * 365 * 24 * 3600 };

static const char *const cert_names[CA_KINDS] = {"cluster", "peer"};
static const char *const cross_names[CA_KINDS] = {"clusterCross", "peerCross"};

static int read_certificates(struct str cert_pem, struct str cross_pem, struct ca_certificates *ret,
                             struct err *err)
{
    struct cert_info info;
    int rc = cert_parse(cert_pem, &info, err);
    if (rc < 0)
        return rc;
    *ret = (struct ca_certificates){.cert_pem = cert_pem,
                                    .cross_pem = cross_pem,
                                    .not_before_s = info.not_before_s,
                                    .not_after_s = info.not_after_s,
                                    .subject_id = info.subject_id,
                                    .forbids_sub_ca = info.forbids_sub_ca};
    return 0;
}

static int finish(struct ca_set *set, int rc, struct ca_set *ret_set, struct err *err)
{
    if (rc < 0) {
        ca_set_done(set);
        return err_wrap(err, rc, "the set of CAs");
    }
    *ret_set = *set;
    return 0;
}

int ca_set_init(struct ca_set *ret_set, struct str cluster_pem, struct str peer_pem,
                struct err *err)
{
    struct ca_set set = {.at = {{.request = ""}}, .count = 1};
    arena_init(&set.arena, ARENA_MAX_BYTES);
    const struct str pems[CA_KINDS] = {arena_str(&set.arena, cluster_pem),
                                       arena_str(&set.arena, peer_pem)};
    int rc = set.arena.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
    for (int kind = 0; kind < CA_KINDS && rc == 0; kind++)
        rc = read_certificates(pems[kind], STR(""), &set.at[0].ca[kind], err);
    return finish(&set, rc, ret_set, err);
}

static int read_generations(struct ca_set *set, const struct json *root, struct err *err)
{
    const struct json *list = json_get(root, "generations");
    const int64_t count = json_count(list), signing = json_path_i64(root, "signing", -1),
                  trusted_from = json_path_i64(root, "trustedFrom", -1);
    if (count > CA_GENERATIONS_MAX || trusted_from < 0 || signing < trusted_from ||
        signing >= count || count - signing > 2)
        return err_set(err, E_SYNTAX, "its generations are inconsistent");
    set->signing = (size_t)signing;
    set->trusted_from = (size_t)trusted_from;
    for (const struct json *j = json_first(list); j; j = j->next) {
        struct ca_generation *g = &set->at[set->count++];
        g->number = json_path_i64(j, "number", -1);
        g->request = json_path_cstr(j, "request");
        g->proxy.previous_pem = json_path_str(j, "previousProxy");
        g->proxy.cross_pem = json_path_str(j, "proxyCross");
        if (g->number < 0 || g->number > INT32_MAX)
            return err_set(err, E_SYNTAX, "a generation has no valid number");
        for (int kind = 0; kind < CA_KINDS; kind++) {
            int rc = read_certificates(json_path_str(j, cert_names[kind]),
                                       json_path_str(j, cross_names[kind]), &g->ca[kind], err);
            if (rc < 0)
                return rc;
        }
    }
    return 0;
}

int ca_set_parse(struct str text, struct ca_set *ret_set, struct err *err)
{
    struct ca_set set = {0};
    struct json *root = NULL;
    const ptrdiff_t end = str_find_byte(text, '\n');
    arena_init(&set.arena, ARENA_MAX_BYTES);
    int rc =
        json_parse(&set.arena, end < 0 ? text : str_make(text.p, (size_t)end), NULL, &root, err);
    if (rc == 0)
        rc = read_generations(&set, root, err);
    return finish(&set, rc, ret_set, err);
}

void ca_set_done(struct ca_set *set)
{
    arena_done(&set->arena);
    *set = (struct ca_set){0};
}

void ca_set_write(const struct ca_set *set, struct buf *out)
{
    buf_printf(out, "{\"signing\":%zu,\"trustedFrom\":%zu,\"generations\":[", set->signing,
               set->trusted_from);
    for (size_t i = 0; i < set->count; i++) {
        const struct ca_generation *g = &set->at[i];
        buf_printf(out, "%s{\"number\":%lld,\"request\":", i ? "," : "", (long long)g->number);
        json_write_string(out, str_of(g->request));
        for (int kind = 0; kind < CA_KINDS; kind++) {
            json_format(out, ",\"%s\":", cert_names[kind]);
            json_write_string(out, g->ca[kind].cert_pem);
            json_format(out, ",\"%s\":", cross_names[kind]);
            json_write_string(out, g->ca[kind].cross_pem);
        }
        if (g->proxy.cross_pem.n) {
            buf_puts(out, ",\"previousProxy\":");
            json_write_string(out, g->proxy.previous_pem);
            buf_puts(out, ",\"proxyCross\":");
            json_write_string(out, g->proxy.cross_pem);
        }
        buf_putc(out, '}');
    }
    buf_puts(out, "]}");
}

void ca_set_write_trust(const struct ca_set *set, enum ca_kind kind, struct buf *out)
{
    buf_append_str(out, set->at[set->signing].ca[kind].cert_pem);
    for (size_t i = set->count; i-- > set->trusted_from;)
        if (i != set->signing)
            buf_append_str(out, set->at[i].ca[kind].cert_pem);
}

int64_t ca_rotation_margin_s(const struct ca_certificates *ca)
{
    const int64_t third_s = (ca->not_after_s - ca->not_before_s) / 3;
    return third_s < MARGIN_MAX_S ? third_s : MARGIN_MAX_S;
}

size_t ca_set_valid_count(const struct ca_set *set, int64_t now_s)
{
    size_t count = 0;
    for (size_t i = set->trusted_from; i <= set->signing; i++)
        count += set->at[i].ca[CA_CLUSTER].not_after_s > now_s;
    return count;
}
