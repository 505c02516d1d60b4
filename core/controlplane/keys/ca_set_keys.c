/* What needs the private keys of a set of CAs. See ca_set.h. */
#include "controlplane/keys/ca_set.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/pem.h"

/* The PEM block of the certificate's private key; empty if there is none. */
static struct str find_key(struct str cert_pem, struct str keys_pem)
{
    struct pem_block block;
    while (pem_next(&keys_pem, &block, NULL) == 0) {
        struct crypto_key *key = NULL;
        if (!str_ends(block.label, STR("PRIVATE KEY")) ||
            crypto_key_parse(block.text, &key, NULL) < 0)
            continue;
        const bool matches = cert_is_of_key(cert_pem, key);
        crypto_key_free(key);
        if (matches)
            return block.text;
    }
    return STR("");
}

static int append_key(const struct ca_generation *g, enum ca_kind kind, struct str keys_pem,
                      struct buf *out, struct err *err)
{
    const struct str key = str_trim(find_key(g->ca[kind].cert_pem, keys_pem));
    if (!key.n)
        return err_set(err, E_NOT_FOUND, "the key of %s CA %lld is missing",
                       kind == CA_PEER ? "peer" : "cluster", (long long)g->number);
    buf_append_str(out, key);
    buf_putc(out, '\n');
    return out->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

struct str ca_set_file_keys(struct str content)
{
    const ptrdiff_t end = str_find_byte(content, '\n');
    return end < 0 ? STR("") : str_make(content.p + end + 1, content.n - (size_t)end - 1);
}

int ca_set_select_keys(const struct ca_set *set, struct str keys_pem, struct buf *out,
                       struct err *err)
{
    int rc = 0;
    for (size_t i = set->signing; i < set->count && rc == 0; i++)
        for (int kind = 0; kind < CA_KINDS && rc == 0; kind++)
            rc = append_key(&set->at[i], (enum ca_kind)kind, keys_pem, out, err);
    return rc;
}

int ca_set_signer(const struct ca_set *set, enum ca_kind kind, struct str keys_pem,
                  struct pki_ca *ret_ca, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf pem;
    struct pki_ca ca = {0};
    buf_init(&pem, CA_SET_MAX_BYTES);
    buf_append_str(&pem, set->at[set->signing].ca[kind].cert_pem);
    int rc = append_key(&set->at[set->signing], kind, keys_pem, &pem, err);
    if (rc < 0 || (rc = pki_ca_parse(buf_str(&pem), &ca, err)) < 0)
        return rc;
    buf_clear(&ca.trust_pem);
    ca_set_write_trust(set, kind, &ca.trust_pem);
    for (size_t i = set->signing; i > 0 && set->at[i].ca[kind].cross_pem.n; i--)
        buf_append_str(&ca.chain_pem, set->at[i].ca[kind].cross_pem);
    if (ca.trust_pem.failed || ca.chain_pem.failed) {
        pki_ca_done(&ca);
        return err_set(err, E_NOMEM, "out of memory");
    }
    *ret_ca = ca;
    return 0;
}

/* The signing generation always stays, so that a clock that is far ahead does no lasting harm. */
static void drop_oldest(struct ca_set *set, int64_t now_s)
{
    while (set->signing > 0 && (set->at[0].ca[CA_CLUSTER].not_after_s < now_s ||
                                (set->trusted_from > 0 && set->count == CA_GENERATIONS_MAX))) {
        memmove(set->at, set->at + 1, --set->count * sizeof set->at[0]);
        set->signing--;
        set->trusted_from -= set->trusted_from > 0;
        for (int kind = 0; kind < CA_KINDS; kind++)
            set->at[0].ca[kind].cross_pem = STR("");
    }
}

static int add_successor(struct ca_set *set, enum ca_kind kind, struct str keys_pem, int64_t now_s,
                         struct buf *out_keys_pem, struct err *err)
{
    struct ca_generation *next = &set->at[set->signing + 1];
    struct pki_ca signer = {0}, successor = {0};
    char name[64];
    uint32_t unique; /* a generation's number is used again after a restore */
    crypto_random(&unique, sizeof unique);
    STR_MUST_FORMAT(name, sizeof name, "keelson %s%lld-%08x", kind == CA_PEER ? "peers " : "",
                    (long long)next->number, (unsigned)unique);
    int rc = ca_set_signer(set, kind, keys_pem, &signer, err);
    if (rc == 0)
        rc = pki_ca_make_successor(&signer, name, now_s, &successor, err);
    if (rc == 0) {
        next->ca[kind].cert_pem = arena_str(&set->arena, buf_str(&successor.cert_pem));
        next->ca[kind].cross_pem = arena_str(&set->arena, buf_str(&successor.chain_pem));
        buf_append_str(out_keys_pem, buf_str(&successor.key_pem));
    }
    pki_ca_done(&signer);
    pki_ca_done(&successor);
    return rc;
}

int ca_set_reparse(struct ca_set *set, struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct ca_set parsed;
    buf_init(&text, CA_SET_MAX_BYTES);
    ca_set_write(set, &text);
    if (text.failed)
        return err_set(err, E_LIMIT, "the certificates of all CAs exceed %d bytes",
                       CA_SET_MAX_BYTES);
    int rc = ca_set_parse(buf_str(&text), &parsed, err);
    if (rc < 0)
        return rc;
    ca_set_done(set);
    *set = parsed;
    return 0;
}

int ca_set_add_next(struct ca_set *set, struct str keys_pem, const char *request, int64_t now_s,
                    struct buf *out_keys_pem, struct err *err)
{
    if (ca_set_has_next(set))
        return err_set(err, E_CONFLICT, "another rotation is in progress");
    drop_oldest(set, now_s);
    if (set->count == CA_GENERATIONS_MAX)
        return err_set(err, E_LIMIT, "%d CAs are trusted already: revoke the previous ones",
                       CA_GENERATIONS_MAX);
    set->at[set->count] =
        (struct ca_generation){.number = set->at[set->signing].number + 1, .request = request};
    int rc = 0;
    for (int kind = 0; kind < CA_KINDS && rc == 0; kind++)
        rc = add_successor(set, (enum ca_kind)kind, keys_pem, now_s, out_keys_pem, err);
    if (rc == 0 && (set->arena.failed || out_keys_pem->failed))
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc;
    set->count++;
    return ca_set_reparse(set, err);
}
