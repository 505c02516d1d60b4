/* See identity.h. */
#include "machine/rescue/identity.h"

#include <stdio.h>

#include "lib/base/str_buffer.h"
#include "lib/port/machine_operation.h"

enum { PEM_MAX_BYTES = 8192, PIN_TEXT_BYTES = 48, DAY_S = 24 * 3600, YEAR_S = 365 * DAY_S };

static int sign_own(const struct rescue_identity_options *o, struct buf *pem, struct err *err)
{
    struct cert_profile profile = {.common_name = o->node_name,
                                   .dns = {o->node_name},
                                   .dns_count = 1,
                                   .use = CERT_USE_SERVER,
                                   .not_before_s = o->now_s - YEAR_S,
                                   .not_after_s = o->now_s + YEAR_S};
    return cert_issue(&profile, o->key, o->key, STR(""), pem, err);
}

/* *pem is a new certificate for the port's own key, and becomes the one to use. */
static int prefer_kept(const struct rescue_identity_options *o, struct rescue_identity *id,
                       struct str *pem, struct err *err)
{
    CLEANUP_BUF struct buf inputs;
    uint8_t digest[SHA256_BYTES];
    struct cert_info info;
    buf_init(&inputs, OPERATION_JSON_MAX_BYTES);
    const int rc = cert_parse(*pem, &info, err);
    if (rc < 0)
        return rc;
    buf_printf(&inputs, "%s %llx %s ", o->node_name, (unsigned long long)info.issuer_id,
               json_path_cstr(o->found, "ca"));
    if (json_get(o->found, "addresses"))
        json_write(&inputs, json_get(o->found, "addresses"));
    if (inputs.failed)
        return err_set(err, E_NOMEM, "out of memory");
    sha256_of(buf_str(&inputs), digest);
    if (memcmp(digest, o->kept->inputs, sizeof digest) == 0 &&
        cert_parse(str_of(o->kept->pem), &info, NULL) == 0 && info.not_before_s <= o->now_s &&
        info.not_after_s > o->now_s + DAY_S) {
        *pem = str_of(o->kept->pem);
    } else if (pem->n < sizeof o->kept->pem) {
        STR_MUST_COPY(o->kept->pem, sizeof o->kept->pem, *pem);
        memcpy(o->kept->inputs, digest, sizeof digest);
        id->is_new = true;
    }
    return 0;
}

static int write_notice(struct rescue_identity *id, const struct json *found, struct str cert_pem,
                        bool self_signed, struct err *err)
{
    struct cert_info info;
    char pin[PIN_TEXT_BYTES];
    int rc = cert_parse(cert_pem, &info, err);
    if (rc < 0)
        return rc;
    base64_encode(pin, info.public_hash, SHA256_BYTES);
    hex_encode(id->fingerprint, info.fingerprint, SHA256_BYTES);
    if (json_path_bool(found, "installer", false))
        snprintf(id->notice, sizeof id->notice, "the installer serves only the rescue page");
    else if (id->has_trust)
        STR_MUST_FORMAT(id->notice, sizeof id->notice, "%s certificate, pin sha256//%s",
                        self_signed ? "self-signed" : "cluster", pin);
    else
        snprintf(
            id->notice, sizeof id->notice,
            "refusing all certificates: this node has never reached its cluster, and keelson.yaml "
            "has neither a valid join.ca_hash nor ca. Correct the file on the disk");
    return 0;
}

int rescue_identity_init(const struct rescue_identity_options *o,
                         struct rescue_identity *ret_identity, struct err *err)
{
    const size_t scheme = strlen("sha256:");
    CLEANUP_BUF struct buf own_cert, own_key;
    struct rescue_identity id = {.tls = o->tls};
    uint8_t pin[SHA256_BYTES];
    struct tls_config config = {.server = true,
                                .cert_chain_pem = json_path_str(o->found, "certificate"),
                                .key_pem = json_path_str(o->found, "key"),
                                .trust_pem = json_path_str(o->found, "ca"),
                                .accept_early = true,
                                .updatable = true,
                                .peer = TLS_PEER_OPTIONAL};
    bool self_signed = !config.cert_chain_pem.n;
    buf_init(&own_cert, PEM_MAX_BYTES);
    buf_init(&own_key, PEM_MAX_BYTES);
    const bool superseded = json_path_bool(o->found, "rotated", false) ||
                            str_is(json_path_str(o->found, "supersededPin"), o->ca_hash);
    if (!superseded && strlen(o->ca_hash) > scheme &&
        hex_decode(pin, sizeof pin, str_of(o->ca_hash + scheme)) == 0)
        config.trust_pin = str_make(pin, sizeof pin);
    id.has_trust = config.trust_pem.n || config.trust_pin.n;
    int rc = crypto_key_private_pem(o->key, &own_key);
    if (rc == 0 && self_signed)
        rc = sign_own(o, &own_cert, err);
    if (self_signed)
        config.cert_chain_pem = buf_str(&own_cert);
    if (rc == 0 && (self_signed || !config.key_pem.n)) {
        config.key_pem = buf_str(&own_key);
        rc = prefer_kept(o, &id, &config.cert_chain_pem, err);
    }
    if (!id.has_trust) /* a browser would offer all of its user's certificates */
        config.peer = TLS_PEER_NONE;
    if (rc == 0)
        rc = write_notice(&id, o->found, config.cert_chain_pem, self_signed, err);
    if (rc == 0)
        rc = id.tls ? tls_context_update(id.tls, &config, err)
                    : tls_context_new(&config, &id.tls, err);
    if (own_key.data)
        mem_wipe(own_key.data, own_key.cap);
    if (rc == 0)
        *ret_identity = id;
    return rc;
}
