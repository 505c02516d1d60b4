/* `keelson access prepare-recovery` and `keelson access recover`: see lib/port/credentials.h. */
#include <strings.h>

#include "cmd/cli/access.h"
#include "cmd/cli/commands.h"
#include "cmd/cli/config_image.h"
#include "cmd/cli/input.h"
#include "controlplane/keys/pki.h"
#include "lib/codec/pem.h"
#include "lib/codec/time.h"
#include "lib/port/file.h"

#define KEY_FILE "recovery.key"

static int read_key(struct arena *a, const char *path, struct str *ret_pem,
                    struct crypto_key **ret_key, struct err *err)
{
    int rc = input_read(a, path, ACCESS_PEM_MAX_BYTES, ret_pem, err);
    if (rc < 0)
        return rc;
    rc = str_find(*ret_pem, STR("PRIVATE KEY")) < 0 ? err_set(err, E_INVALID, "no private key")
                                                    : crypto_key_parse(*ret_pem, ret_key, err);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

/* ---- prepare-recovery ---- */

static int obtain_key(const char *path, struct crypto_key **ret_key, struct err *err)
{
    CLEANUP_ARENA struct arena a = {0};
    CLEANUP_BUF struct buf pem = {0};
    struct str text;
    arena_init(&a, (size_t)4 * ACCESS_PEM_MAX_BYTES);
    buf_init(&pem, ACCESS_PEM_MAX_BYTES);
    if (file_exists(FILE_HERE, path))
        return read_key(&a, path, &text, ret_key, err);
    const int rc = crypto_key_generate(ret_key, err);
    if (rc < 0)
        return rc;
    return crypto_key_private_pem(*ret_key, &pem) < 0 ? err_set(err, E_NOMEM, "out of memory")
                                                      : access_write_file(path, buf_str(&pem), err);
}

static int prepare(const char *key_path, const char *image, struct err *err)
{
    CLEANUP_BUF struct buf pem = {0};
    struct crypto_key *key = NULL;
    buf_init(&pem, ACCESS_PEM_MAX_BYTES);
    int rc = obtain_key(key_path, &key, err);
    if (rc == 0 && crypto_key_public_pem(key, &pem) < 0)
        rc = err_set(err, E_NOMEM, "out of memory");
    crypto_key_free(key);
    if (rc < 0 || (rc = image ? config_image_put_file(image, RECOVERY_FILE, buf_str(&pem), err)
                              : access_write_file(RECOVERY_FILE, buf_str(&pem), err)) < 0)
        return rc;
    if (image)
        terminal_line(stdout, "Put " RECOVERY_FILE " into %s. Boot the node from it.", image);
    else
        terminal_line(stdout, "Copy " RECOVERY_FILE " to the boot partition of a control plane "
                              "node, and boot it.");
    terminal_line(stdout, "Keep %s here, and then run keelson access recover.", key_path);
    return 0;
}

int access_prepare_recovery_main(const struct args *a)
{
    const char *key = a->flags[FLAG_KEY], *image = a->flags[FLAG_IMAGE];
    struct err err = {0};
    return terminal_exit_status(prepare(key ? key : KEY_FILE, image, &err), &err);
}

/* ---- recover ---- */

struct recovery {
    const char *key_path, *out, *fingerprint;
    bool yes;
    struct access_credential credential;
};

/* Only one CA of an unverified response is trusted, so that no other can be slipped in beside it.
 */
static int choose_ca(struct recovery *r, struct str bundle, struct err *err)
{
    char print[PKI_FINGERPRINT_TEXT];
    struct pem_block block;
    while (pem_next(&bundle, &block, NULL) == 0) {
        const int rc = pki_fingerprint(block.text, print, err);
        if (rc < 0)
            return rc;
        r->credential.ca = block.text;
        if (!r->fingerprint)
            return terminal_confirm(r->yes, NULL, err,
                                    "The server is not verified. The node's screen must show the "
                                    "CA %s.",
                                    print);
        if (strcasecmp(print, r->fingerprint) == 0)
            return 0;
    }
    return err_set(err, E_UNAUTHORIZED,
                   "the server has no CA with that fingerprint: it is not the node");
}

static int fetch_certificate(struct session *s, struct recovery *r, const struct crypto_key *key,
                             struct err *err)
{
    const bool verified = s->config.ca_pem.n && !r->fingerprint;
    struct json *response;
    session_use_certificate(s, verified ? s->config.ca_pem : STR(""), STR(""), STR(""));
    s->config.insecure = !verified;
    const int rc = session_get(s, RECOVERY_PATH, &response, err);
    if (s->status == 401 || s->status == 403 || s->status == 404)
        return err_set(err, E_NOT_FOUND,
                       "%s has no recovery certificate: name the control plane node that booted "
                       "with " RECOVERY_FILE " with --server, and see its screen or log",
                       s->config.server);
    if (rc < 0)
        return rc;
    r->credential.certificate = json_path_str(response, "certificate");
    if (!cert_is_of_key(r->credential.certificate, key))
        return err_set(err, E_INVALID, "the node's recovery certificate is for another key than %s",
                       r->key_path);
    r->credential.ca = s->config.ca_pem;
    return verified ? 0 : choose_ca(r, json_path_str(response, "ca"), err);
}

static int recover(struct session *s, struct recovery *r, struct err *err)
{
    struct access_credential *c = &r->credential;
    struct crypto_key *key = NULL;
    struct cert_info info;
    char expiry[TIME_TEXT];
    int rc = access_check_new_file(r->out, err);
    if (rc < 0 || (rc = read_key(s->arena, r->key_path, &c->key, &key, err)) < 0)
        return rc;
    if ((rc = session_open(s, err)) == 0)
        rc = fetch_certificate(s, r, key, err);
    crypto_key_free(key);
    if (rc < 0 || (rc = cert_parse(c->certificate, &info, err)) < 0)
        return rc;
    session_use_certificate(s, c->ca, c->certificate, c->key);
    if ((rc = access_fetch_ca(s, &c->ca, err)) < 0 ||
        (rc = access_write_kubeconfig(s, r->out, info.common_name, c, err)) < 0)
        return rc;
    time_format(info.not_after_s * 1000000, expiry);
    terminal_line(stderr,
                  "Wrote %s for %s. It expires at %s: use it to run keelson access issue NAME "
                  "--admin.",
                  r->out, info.common_name, expiry);
    return 0;
}

int access_recover_main(const struct args *a)
{
    struct recovery r = {.key_path = a->flags[FLAG_KEY] ?: KEY_FILE,
                         .out = a->flags[FLAG_OUT] ?: "recovery.kubeconfig",
                         .fingerprint = a->flags[FLAG_CA_FINGERPRINT],
                         .yes = a->flags[FLAG_YES]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    /* The current context may be that of another cluster. */
    if (s.flags.server && !s.flags.kubeconfig && !s.flags.context && !s.flags.cluster)
        s.flags.kubeconfig = "/dev/null";
    return session_finish(&s, recover(&s, &r, &err), &err);
}
