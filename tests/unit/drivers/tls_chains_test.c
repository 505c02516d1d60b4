/* Certificates, keys and servers as outside parties have them: what is accepted, and in which words
 * the rest is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "drivers/tls/engine.h"
#include "lib/port/cert_id.h"

#define HOST      "app.corp.test"
#define NAMED     "subjectAltName=DNS:" HOST
#define IS_CA     "basicConstraints=critical,CA:TRUE"
#define LIST(...) ((const struct cert *const[]){__VA_ARGS__, NULL})
#define CERT(...) make_cert(&(struct recipe){__VA_ARGS__})
#define CA(...)   make_cert(&(struct recipe){.ca = true, __VA_ARGS__})

enum { MAX_CERTS = 400, PEM_BYTES = 1024 * 1024, YEAR_2020_S = 1577836800 };

struct cert {
    X509 *x509;
    EVP_PKEY *key;
};

struct recipe {
    const char *name;
    const struct cert *by;     /* NULL: self-signed */
    const struct cert *key_of; /* NULL: a new key */
    const char *algorithm;     /* of a new key: a curve, "ED25519" or "RSA"; NULL: P-256 */
    const char *digest;        /* NULL: SHA-256 */
    const char *extensions[4]; /* as in openssl.cnf */
    bool ca, expired, pss;
};

static struct cert certs[MAX_CERTS];
static size_t cert_count;
static const struct cert *root, *rsa_root;
static struct err err; /* of the client */

static EVP_PKEY *make_key(const char *algorithm)
{
    if (cstr_eq(algorithm, "RSA"))
        return EVP_RSA_gen(2048);
    if (cstr_eq(algorithm, "ED25519"))
        return EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    return EVP_EC_gen(algorithm ? algorithm : "P-256");
}

static void add_extension(X509 *x, const char *line)
{
    char name[64];
    X509V3_CTX ctx;
    CONF *conf = NCONF_new(NULL);
    const char *value = strchr(line, '=');
    str_copy(name, sizeof name, str_make(line, (size_t)(value - line)));
    X509V3_set_ctx(&ctx, NULL, x, NULL, NULL, 0);
    X509V3_set_nconf(&ctx, conf);
    X509_EXTENSION *extension = X509V3_EXT_nconf(conf, &ctx, name, value + 1);
    assert_non_null(extension);
    assert_true(X509_add_ext(x, extension, -1));
    X509_EXTENSION_free(extension);
    NCONF_free(conf);
}

static void sign(X509 *x, EVP_PKEY *key, const struct recipe *r)
{
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    EVP_PKEY_CTX *options;
    const char *digest = EVP_PKEY_is_a(key, "ED25519") ? NULL : r->digest ? r->digest : "SHA256";
    assert_int_equal(EVP_DigestSignInit_ex(ctx, &options, digest, NULL, NULL, key, NULL), 1);
    if (r->pss)
        assert_int_equal(EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING), 1);
    assert_true(X509_sign_ctx(x, ctx) > 0);
    EVP_MD_CTX_free(ctx);
}

static const struct cert *make_cert(const struct recipe *r)
{
    assert_true(cert_count < MAX_CERTS);
    struct cert *c = &certs[cert_count++];
    X509 *x = c->x509 = X509_new();
    c->key = r->key_of ? EVP_PKEY_dup(r->key_of->key) : make_key(r->algorithm);
    X509_set_version(x, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(x), (long)cert_count);
    X509_NAME_add_entry_by_txt(X509_get_subject_name(x), "CN", MBSTRING_UTF8,
                               (const unsigned char *)(r->name ? r->name : HOST), -1, -1, 0);
    X509_set_issuer_name(x, X509_get_subject_name(r->by ? r->by->x509 : x));
    ASN1_TIME_set(X509_getm_notBefore(x), 0);
    if (r->expired)
        ASN1_TIME_set(X509_getm_notAfter(x), YEAR_2020_S);
    else
        X509_gmtime_adj(X509_getm_notAfter(x), 100000);
    assert_true(X509_set_pubkey(x, c->key));
    if (r->ca)
        add_extension(x, IS_CA);
    for (size_t i = 0; r->extensions[i]; i++)
        add_extension(x, r->extensions[i]);
    sign(x, r->by ? r->by->key : c->key, r);
    return c;
}

static const struct cert *leaf_by(const struct cert *issuer)
{
    return CERT(.by = issuer, .extensions = {NAMED});
}

static void drain(BIO *bio, struct buf *out)
{
    char *text;
    const long n = BIO_get_mem_data(bio, &text);
    buf_append(out, text, (size_t)n);
    BIO_free(bio);
}

static void put_certs(struct buf *out, const struct cert *const *list)
{
    BIO *bio = BIO_new(BIO_s_mem());
    for (; *list; list++)
        assert_true(PEM_write_bio_X509(bio, (*list)->x509));
    drain(bio, out);
}

static void put_key(struct buf *out, const struct cert *c, bool pkcs8)
{
    BIO *bio = BIO_new(BIO_s_mem());
    assert_true((pkcs8 ? PEM_write_bio_PrivateKey : PEM_write_bio_PrivateKey_traditional)(
        bio, c->key, NULL, NULL, 0, NULL, NULL));
    drain(bio, out);
}

static struct tls_context *context(struct tls_config config, const struct cert *const *chain,
                                   const struct cert *const *trust)
{
    struct buf chain_pem CLEANUP_BUF, key_pem CLEANUP_BUF, trust_pem CLEANUP_BUF;
    struct tls_context *ctx = NULL;
    buf_init(&chain_pem, PEM_BYTES);
    buf_init(&key_pem, PEM_BYTES);
    buf_init(&trust_pem, PEM_BYTES);
    if (chain) {
        put_certs(&chain_pem, chain);
        put_key(&key_pem, chain[0], true);
        config.cert_chain_pem = buf_str(&chain_pem);
        config.key_pem = buf_str(&key_pem);
    }
    if (trust) {
        put_certs(&trust_pem, trust);
        config.trust_pem = buf_str(&trust_pem);
    }
    if (tls_context_new(&config, &ctx, &err) < 0)
        fail_msg("%s", err.text);
    return ctx;
}

static struct tls_context *server_of(const struct cert *const *chain)
{
    return context((struct tls_config){.server = true}, chain, NULL);
}

static struct tls_context *client_of(const struct cert *const *trust)
{
    return context((struct tls_config){.peer = TLS_PEER_REQUIRED}, NULL, trust);
}

static void move_bytes(struct tls *from, struct tls *to)
{
    assert_int_equal(tls_feed(to, buf_str(tls_output(from))), 0);
    buf_clear(tls_output(from));
}

/* "", or the client's error up to its first byte of text. Frees both contexts. */
static const char *connect_to(struct tls_context *server_ctx, struct tls_context *client_ctx,
                              const char *name)
{
    struct tls *client, *server;
    int client_rc = -E_AGAIN, server_rc = -E_AGAIN;
    char byte;
    err = (struct err){0};
    assert_int_equal(tls_new(client_ctx, name, &client), 0);
    assert_int_equal(tls_new(server_ctx, NULL, &server), 0);
    for (int i = 0; i < 4; i++) {
        client_rc = client_rc == -E_AGAIN ? tls_handshake(client, &err) : client_rc;
        move_bytes(client, server);
        server_rc = server_rc == -E_AGAIN ? tls_handshake(server, NULL) : server_rc;
        move_bytes(server, client);
    }
    assert_int_not_equal(client_rc, -E_AGAIN);
    if (server_rc == 0)
        assert_int_equal(tls_write(server, "x", 1), 1);
    move_bytes(server, client);
    if (client_rc == 0 && tls_read(client, &byte, 1) != 1)
        err_set(&err, E_CLOSED, "%s", tls_read_error(client));
    tls_free(client);
    tls_free(server);
    tls_context_free(client_ctx);
    tls_context_free(server_ctx);
    return err.text;
}

static const char *verdict(const struct cert *const *chain, const struct cert *const *trust)
{
    return connect_to(server_of(chain), client_of(trust), HOST);
}

#define accepted(text) assert_string_equal(text, "")
#define refused(text, words)                               \
    do {                                                   \
        const char *text_ = (text);                        \
        if (!strstr(text_, words))                         \
            fail_msg("\"%s\" lacks \"%s\"", text_, words); \
    } while (0)

static void each_kind_of_key_signs_and_serves(void **state)
{
    static const char *const algorithms[] = {"P-384", "P-521", "ED25519"};
    (void)state;
    for (size_t i = 0; i < sizeof algorithms / sizeof *algorithms; i++) {
        const struct cert *ca = CA(.name = "ca", .algorithm = algorithms[i], .digest = "SHA512");
        accepted(verdict(LIST(CERT(.by = ca, .algorithm = algorithms[i], .digest = "SHA384",
                                   .extensions = {NAMED})),
                         LIST(ca)));
    }
    accepted(
        verdict(LIST(CERT(.by = rsa_root, .key_of = rsa_root, .pss = true, .extensions = {NAMED})),
                LIST(rsa_root)));
}

static void name_constraints_are_enforced(void **state)
{
    const struct cert *ours =
        CA(.name = "ours", .by = root,
           .extensions = {"nameConstraints=critical,permitted;DNS:corp.test"});
    const struct cert *other =
        CA(.name = "other", .extensions = {"nameConstraints=critical,permitted;DNS:other.test"});
    (void)state;
    accepted(verdict(LIST(leaf_by(ours), ours), LIST(root)));
    refused(verdict(LIST(leaf_by(other)), LIST(other)), "name constraints");
}

static void policies_are_enforced(void **state)
{
    const char *policy = "certificatePolicies=critical,1.3.6.1.4.1.32473.1";
    const struct cert *ca =
        CA(.name = "ca", .by = root,
           .extensions = {policy, "policyConstraints=critical,requireExplicitPolicy:0"});
    (void)state;
    accepted(verdict(LIST(CERT(.by = ca, .extensions = {NAMED, policy}), ca), LIST(root)));
    refused(verdict(LIST(leaf_by(ca), ca), LIST(root)), "certificate policy");
}

static void order_and_extra_certificates_do_not_matter(void **state)
{
    const struct cert *upper = CA(.name = "upper", .by = root);
    const struct cert *lower = CA(.name = "lower", .by = upper), *leaf = leaf_by(lower);
    const struct cert *stale = CA(.name = "lower", .by = upper, .key_of = lower, .expired = true);
    (void)state;
    accepted(verdict(LIST(leaf, root, upper, rsa_root, leaf, stale, lower), LIST(root)));
    refused(verdict(LIST(leaf, lower), LIST(root)), "unknown authority, \"CN=upper\"");
    refused(verdict(LIST(leaf, stale, upper), LIST(root)),
            "its issuer \"CN=lower\" expired on 2020-01-01T00:00:00Z");
}

static void each_path_of_a_cross_signed_ca_is_tried(void **state)
{
    const struct cert *old = CA(.name = "old", .expired = true);
    const struct cert *by_old = CA(.name = "ca", .by = old), *leaf = leaf_by(by_old);
    const struct cert *by_new = CA(.name = "ca", .by = root, .key_of = by_old);
    (void)state;
    accepted(verdict(LIST(leaf, by_old, by_new), LIST(root)));
    accepted(verdict(LIST(leaf, by_old, old, by_new), LIST(old, root)));
    refused(verdict(LIST(leaf, by_old), LIST(old, root)), "\"CN=old\" expired");
}

static void a_rotated_ca_may_keep_its_name(void **state)
{
    const struct cert *next = CA(.name = "root");
    (void)state;
    accepted(verdict(LIST(leaf_by(next)), LIST(root, next)));
    accepted(verdict(LIST(leaf_by(root)), LIST(root, next)));
    refused(verdict(LIST(leaf_by(next)), LIST(root)), "it has another key");
    refused(verdict(LIST(leaf_by(next), next), LIST(root)), "it has another key");
}

/* Released nodes computed the identifier themselves, whatever a user's CA had. */
static void key_identifiers_need_not_match(void **state)
{
    const struct cert *ca = CA(.name = "ca", .extensions = {"subjectKeyIdentifier=0102"});
    (void)state;
    accepted(verdict(
        LIST(CERT(.by = ca, .extensions = {NAMED, "authorityKeyIdentifier=DER:30:04:80:02:03:04"})),
        LIST(ca)));
}

static void any_certificate_can_be_the_anchor(void **state)
{
    const struct cert *ca = CA(.name = "ca", .by = root), *leaf = leaf_by(ca);
    const struct cert *alone = leaf_by(NULL);
    (void)state;
    accepted(verdict(LIST(leaf), LIST(ca)));
    accepted(verdict(LIST(leaf, ca, root), LIST(ca)));
    accepted(verdict(LIST(leaf, ca), LIST(leaf)));
    accepted(verdict(LIST(alone), LIST(alone)));
    refused(verdict(LIST(leaf_by(ca), ca), LIST(leaf)), "unknown authority");
    refused(verdict(LIST(leaf_by(NULL)), LIST(alone)), "rejected");
}

static void only_a_ca_issues_and_only_within_its_limits(void **state)
{
    const struct cert *host = CERT(.name = "host", .by = root);
    const struct cert *last = CERT(.name = "last", .by = root, .extensions = {IS_CA ",pathlen:0"});
    const struct cert *below = CA(.name = "below", .by = last);
    const struct cert *for_clients =
        CA(.name = "clients", .by = root, .extensions = {"extendedKeyUsage=clientAuth"});
    (void)state;
    refused(verdict(LIST(leaf_by(host), host), LIST(root)), "\"CN=host\" is not a CA");
    refused(verdict(LIST(leaf_by(host)), LIST(host)), "\"CN=host\" is not a CA");
    refused(verdict(LIST(leaf_by(below), below, last), LIST(root)), "path length");
    refused(verdict(LIST(leaf_by(for_clients), for_clients), LIST(root)),
            "\"CN=clients\" does not allow server authentication");
    accepted(verdict(
        LIST(CERT(.by = root, .extensions = {NAMED, "extendedKeyUsage=anyExtendedKeyUsage"})),
        LIST(root)));
    refused(verdict(LIST(CERT(.by = root, .extensions = {NAMED, "1.2.3.4=critical,DER:05:00"})),
                    LIST(root)),
            "critical extension");
}

static void only_an_anchor_may_be_signed_with_sha1(void **state)
{
    const struct cert *old = CA(.name = "old", .digest = "SHA1");
    (void)state;
    accepted(verdict(LIST(leaf_by(old), old), LIST(old)));
    refused(verdict(LIST(CERT(.by = root, .digest = "SHA1", .extensions = {NAMED})), LIST(root)),
            "SHA-1");
}

static void a_maze_of_issuers_ends_soon(void **state)
{
    const struct cert *chain[42] = {leaf_by(CA(.name = "root"))};
    (void)state;
    for (size_t i = 1; i + 1 < sizeof chain / sizeof *chain; i++)
        chain[i] = CA(.name = "root");
    refused(verdict(chain, LIST(root)), "unknown authority");
}

static void names_match_as_in_go(void **state)
{
    static const struct {
        const char *name;
        bool matches;
    } cases[] = {
        {"A.Corp", true},     {"a_b.corp.", true}, {"192.0.2.1", true}, {"2001:db8::1", true},
        {"corp", false},      {".corp", false},    {"a.b.corp", false}, {"web.other.test", false},
        {"192.0.2.2", false}, {HOST, false},       {"", false}};
    const struct cert *leaf =
        CERT(.by = root, .extensions = {"subjectAltName=DNS:*.corp,DNS:w*.other.test,IP:192.0.2.1,"
                                        "IP:2001:db8::1,DNS:192.0.2.2"});
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const char *text = connect_to(server_of(LIST(leaf)), client_of(LIST(root)), cases[i].name);
        if (cases[i].matches)
            accepted(text);
        else
            refused(text, "is not among *.corp, w*.other.test, 192.0.2.1, 2001:db8::1, 192.0.2.2");
    }
    refused(verdict(LIST(CERT(.by = root)), LIST(root)), "no subject alternative name");
}

static void a_bundle_may_be_untidy(void **state)
{
    struct buf tidy CLEANUP_BUF, text CLEANUP_BUF;
    (void)state;
    buf_init(&tidy, PEM_BYTES);
    buf_init(&text, PEM_BYTES);
    put_certs(&tidy, LIST(rsa_root));
    buf_puts(&tidy,
             "# Issuer: Example\n-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
             "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n"
             "-----BEGIN CERTIFICATE-----\ncut\n");
    put_certs(&tidy, LIST(root));
    buf_puts(&text, "\xef\xbb\xbf");
    for (struct str rest = str_trim(buf_str(&tidy)), line; str_split(&rest, '\n', &line);)
        buf_printf(&text, STR_FMT "%s", STR_ARG(line), rest.p ? "\r\n" : "");
    const struct tls_config config = {.peer = TLS_PEER_REQUIRED, .trust_pem = buf_str(&text)};
    accepted(connect_to(server_of(LIST(leaf_by(rsa_root))), context(config, NULL, NULL), HOST));
    accepted(connect_to(server_of(LIST(leaf_by(root))), context(config, NULL, NULL), HOST));
    refused(connect_to(server_of(LIST(leaf_by(NULL))), context(config, NULL, NULL), HOST),
            "the CA bundle has malformed entries");
    struct tls_context *ctx;
    assert_true(tls_context_new(&(struct tls_config){.trust_pem = STR("text")}, &ctx, &err) < 0);
    refused(err.text, "no valid PEM certificate");
}

/* Certificate and key in one file, behind `head`. */
static const char *serve_file(const char *head, const struct cert *cert, const struct cert *key)
{
    struct buf file CLEANUP_BUF;
    struct tls_context *ctx;
    buf_init(&file, PEM_BYTES);
    buf_puts(&file, head);
    if (key)
        put_key(&file, key, false);
    put_certs(&file, LIST(cert));
    const struct tls_config config = {
        .server = true, .cert_chain_pem = buf_str(&file), .key_pem = buf_str(&file)};
    if (tls_context_new(&config, &ctx, &err) < 0)
        return err.text;
    return connect_to(ctx, client_of(LIST(root)), HOST);
}

static void keys_come_in_each_format(void **state)
{
    const struct cert *ec = leaf_by(root);
    const struct cert *rsa = CERT(.by = root, .key_of = rsa_root, .extensions = {NAMED});
    const struct cert *odd = CERT(.by = root, .algorithm = "secp256k1");
    (void)state;
    accepted(serve_file("", rsa, rsa));
    accepted(serve_file("-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n"
                        "-----END EC PARAMETERS-----\n",
                        ec, ec));
    refused(serve_file("", ec, root), "does not match");
    refused(serve_file("", ec, NULL), "no PEM private key");
    refused(serve_file("", odd, odd), "must be RSA");
    refused(serve_file("-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n"
                       "-----END ENCRYPTED PRIVATE KEY-----\n",
                       ec, NULL),
            "passphrase");
}

/* Against a TLS 1.2 server with an RSA key and these settings, which are not ours. */
static const char *connect_to_tls12(const char *ciphers, const char *signatures)
{
    const struct cert *leaf = CERT(.by = root, .key_of = rsa_root, .extensions = {NAMED});
    struct tls_context *client_ctx = client_of(LIST(root));
    SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());
    struct tls *client;
    char bytes[8192];
    int rc = -E_AGAIN;
    assert_true(SSL_CTX_set_max_proto_version(ctx, TLS1_2_VERSION) &&
                SSL_CTX_set_cipher_list(ctx, ciphers) &&
                SSL_CTX_set1_sigalgs_list(ctx, signatures) &&
                SSL_CTX_use_cert_and_key(ctx, leaf->x509, leaf->key, NULL, 1));
    SSL *server = SSL_new(ctx);
    SSL_set_bio(server, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    assert_int_equal(tls_new(client_ctx, HOST, &client), 0);
    err = (struct err){0};
    for (int i = 0; i < 4 && (rc = tls_handshake(client, &err)) == -E_AGAIN; i++) {
        const struct str out = buf_str(tls_output(client));
        BIO_write(SSL_get_rbio(server), out.p, (int)out.n);
        buf_clear(tls_output(client));
        SSL_accept(server);
        const int n = BIO_read(SSL_get_wbio(server), bytes, sizeof bytes);
        assert_true(n > 0);
        assert_int_equal(tls_feed(client, str_make(bytes, (size_t)n)), 0);
    }
    assert_int_not_equal(rc, -E_AGAIN);
    if (rc == 0) {
        assert_string_equal(tls_version(client), "TLSv1.2");
        assert_string_equal(SSL_get_servername(server, TLSEXT_NAMETYPE_host_name), HOST);
    }
    tls_free(client);
    tls_context_free(client_ctx);
    SSL_free(server);
    SSL_CTX_free(ctx);
    return err.text;
}

static void tls12_servers_with_rsa_keys_are_reached(void **state)
{
    (void)state;
    accepted(connect_to_tls12("ECDHE-RSA-AES256-GCM-SHA384", "rsa_pss_rsae_sha256"));
    accepted(connect_to_tls12("ECDHE-RSA-AES128-GCM-SHA256", "rsa_pkcs1_sha512"));
    accepted(connect_to_tls12("ECDHE-RSA-AES128-SHA", "rsa_pkcs1_sha256"));
    refused(connect_to_tls12("AES128-GCM-SHA256", "rsa_pkcs1_sha256"),
            "TLS alert: handshake failure");
}

static void both_libraries_say_what_failed(void **state)
{
    const struct cert *leaf = leaf_by(root), *other = CA(.name = "other");
    const struct cert *late = CERT(.by = root, .expired = true, .extensions = {NAMED});
    const struct cert *for_clients =
        CERT(.by = root, .extensions = {NAMED, "extendedKeyUsage=clientAuth"});
    const struct tls_config strict = {.server = true, .peer = TLS_PEER_REQUIRED};
    (void)state;
    for (enum tls_library library = TLS_OPENSSL; library <= TLS_MBEDTLS; library++) {
        struct tls_config c = {.library = library, .peer = TLS_PEER_REQUIRED};
        accepted(connect_to(server_of(LIST(leaf)), context(c, NULL, LIST(root)), HOST));
        refused(connect_to(server_of(LIST(late)), context(c, NULL, LIST(root)), HOST),
                "it expired on 2020-01-01T00:00:00Z");
        refused(connect_to(server_of(LIST(leaf)), context(c, NULL, LIST(root)), "db.corp.test"),
                "\"db.corp.test\" is not among " HOST);
        refused(connect_to(server_of(LIST(leaf)), context(c, NULL, LIST(other)), HOST),
                "unknown authority, \"CN=root\"");
        refused(connect_to(server_of(LIST(for_clients)), context(c, NULL, LIST(root)), HOST),
                "does not allow server authentication");
        refused(
            connect_to(context(strict, LIST(leaf), LIST(root)), context(c, NULL, LIST(root)), HOST),
            library == TLS_OPENSSL ? "TLS alert: certificate required" : "TLS alert");
        c.resume = true;
        refused(connect_to(context(strict, LIST(leaf), LIST(other)),
                           context(c, LIST(for_clients), LIST(root)), HOST),
                "TLS alert: unknown CA");

        struct tls_context *ctx = context(c, NULL, LIST(root));
        struct tls *t;
        assert_int_equal(tls_new(ctx, HOST, &t), 0);
        assert_int_equal(tls_feed(t, STR("HTTP/1.1 400 Bad Request\r\n\r\n")), 0);
        assert_int_equal(tls_handshake(t, &err), -E_SYNTAX);
        refused(err.text, "does not speak TLS");
        tls_free(t);
        tls_context_free(ctx);
    }
}

static bool uses_mbedtls(struct tls_context *ctx)
{
    struct tls *t;
    assert_int_equal(tls_new(ctx, HOST, &t), 0);
    const bool uses = t->engine == &tls_mbedtls;
    tls_free(t);
    return uses;
}

static void mbedtls_gets_only_certificates_of_the_clusters_form(void **state)
{
    const struct tls_config c = {.library = TLS_MBEDTLS, .peer = TLS_PEER_REQUIRED};
    const struct cert *const *unusual =
        LIST(rsa_root, CA(.name = "a", .algorithm = "P-384"), CA(.name = "b", .by = rsa_root),
             CA(.name = "c", .by = CA(.name = "d", .algorithm = "ED25519")),
             CA(.name = "e", .extensions = {"nameConstraints=critical,permitted;DNS:corp.test"}),
             CA(.name = "f", .extensions = {"subjectAltName=otherName:1.2.3;UTF8:x"}),
             CA(.name = "g", .extensions = {"subjectKeyIdentifier=DER:04:81:01:07"}));
    (void)state;
    for (; *unusual; unusual++) {
        struct tls_context *ctx = context(c, NULL, LIST(root, *unusual));
        assert_false(uses_mbedtls(ctx));
        accepted(connect_to(server_of(LIST(leaf_by(*unusual))), ctx, HOST));
    }
    struct tls_context *ctx = context(c, LIST(leaf_by(root)), LIST(root));
    assert_true(uses_mbedtls(ctx));
    accepted(connect_to(server_of(LIST(leaf_by(root))), ctx, HOST));
}

static void a_context_changes_its_library_with_its_ca(void **state)
{
    struct tls_config c = {.library = TLS_MBEDTLS, .peer = TLS_PEER_REQUIRED, .updatable = true};
    struct tls_context *ctx = context(c, NULL, LIST(rsa_root));
    struct buf trust CLEANUP_BUF;
    struct tls *earlier;
    (void)state;
    buf_init(&trust, PEM_BYTES);
    put_certs(&trust, LIST(root));
    c.trust_pem = buf_str(&trust);
    assert_int_equal(tls_new(ctx, HOST, &earlier), 0);
    assert_int_equal(tls_context_update(ctx, &c, &err), 0);
    assert_true(earlier->engine == &tls_openssl && uses_mbedtls(ctx));
    tls_free(earlier);
    accepted(connect_to(server_of(LIST(leaf_by(root))), ctx, HOST));
}

static int parse(const struct cert *const *chain, struct cert_info *ret_info)
{
    struct buf pem CLEANUP_BUF;
    buf_init(&pem, PEM_BYTES);
    put_certs(&pem, chain);
    return cert_parse(buf_str(&pem), ret_info, &err);
}

static void supplied_certificates_are_read_by_openssl(void **state)
{
    const struct cert *ca = CA(.name = "ca", .algorithm = "ED25519");
    const struct cert *leaf =
        CERT(.by = ca, .algorithm = "ED25519",
             .extensions = {"extendedKeyUsage=serverAuth",
                            "authorityKeyIdentifier=DER:30:05:80:03:01:02:03"});
    const struct cert *last = CERT(.extensions = {IS_CA ",pathlen:0"});
    struct cert_info info;
    struct buf pem CLEANUP_BUF;
    char id[CERT_ID_BYTES];
    (void)state;
    assert_int_equal(parse(LIST(leaf, ca), &info), 0);
    assert_true(cstr_eq(info.common_name, HOST) && info.use == CERT_USE_SERVER);
    assert_int_equal(parse(LIST(last), &info), 0);
    assert_true(info.is_ca && info.forbids_sub_ca);
    assert_int_equal(parse(LIST(root), &info), 0);
    assert_true(info.is_ca && !info.forbids_sub_ca);
    /* A policy whose CPS pointer is a UTF8String. Release 0.4.0 accepts that. */
    const char *policy = "certificatePolicies=DER:301930170602"
                         "2a033011300f06082b060105050702010c03613a62";
    assert_int_equal(parse(LIST(CA(.extensions = {policy})), &info), 0);
    assert_int_equal(parse(LIST(CA(.extensions = {"1.2.3=critical,DER:05:00"})), &info),
                     -E_BAD_REQUEST);
    assert_int_equal(parse(LIST(CA(.extensions = {IS_CA})), &info), -E_BAD_REQUEST);
    assert_int_equal(parse(LIST(CERT(.extensions = {"basicConstraints=DER:05:00"})), &info),
                     -E_BAD_REQUEST);

    ASN1_INTEGER_set(X509_get_serialNumber(leaf->x509), 0x87);
    sign(leaf->x509, ca->key, &(struct recipe){0});
    buf_init(&pem, PEM_BYTES);
    put_certs(&pem, LIST(leaf));
    assert_true(cert_id_format(buf_str(&pem), id));
    assert_string_equal(id, "AQID.AIc");
}

static void a_key_may_have_blank_lines(void **state)
{
    struct buf pem CLEANUP_BUF, spaced CLEANUP_BUF;
    struct crypto_key *key;
    (void)state;
    buf_init(&pem, PEM_BYTES);
    buf_init(&spaced, PEM_BYTES);
    put_key(&pem, rsa_root, false);
    for (struct str rest = buf_str(&pem), line; str_split(&rest, '\n', &line);)
        buf_printf(&spaced, STR_FMT "\n\n", STR_ARG(line));
    assert_int_equal(crypto_key_parse(buf_str(&spaced), &key, &err), 0);
    crypto_key_free(key);
}

static void supplied_keys_are_read_by_openssl(void **state)
{
    const struct cert *spelled_out = CA(.name = "explicit"), *other = CA(.name = "other");
    const struct cert *const *cas = LIST(root, rsa_root, CA(.algorithm = "P-384"), spelled_out);
    (void)state;
    assert_true(EVP_PKEY_set_utf8_string_param(spelled_out->key, "encoding", "explicit"));
    for (; *cas; cas++)
        for (int pkcs8 = 0; pkcs8 < 2; pkcs8++) {
            struct buf cert CLEANUP_BUF, wrong CLEANUP_BUF, pem CLEANUP_BUF;
            struct crypto_key *key;
            buf_init(&cert, PEM_BYTES);
            buf_init(&wrong, PEM_BYTES);
            buf_init(&pem, PEM_BYTES);
            put_certs(&cert, LIST(*cas));
            put_certs(&wrong, LIST(other));
            put_key(&pem, *cas, pkcs8);
            assert_int_equal(crypto_key_parse(buf_str(&pem), &key, &err), 0);
            assert_true(cert_is_of_key(buf_str(&cert), key));
            assert_false(cert_is_of_key(buf_str(&wrong), key));
            crypto_key_free(key);
        }
}

static int setup(void **state)
{
    (void)state;
    root = CA(.name = "root");
    rsa_root = CA(.name = "RSA root", .algorithm = "RSA");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    for (size_t i = 0; i < cert_count; i++) {
        X509_free(certs[i].x509);
        EVP_PKEY_free(certs[i].key);
    }
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_kind_of_key_signs_and_serves),
        cmocka_unit_test(name_constraints_are_enforced),
        cmocka_unit_test(policies_are_enforced),
        cmocka_unit_test(order_and_extra_certificates_do_not_matter),
        cmocka_unit_test(each_path_of_a_cross_signed_ca_is_tried),
        cmocka_unit_test(a_rotated_ca_may_keep_its_name),
        cmocka_unit_test(key_identifiers_need_not_match),
        cmocka_unit_test(any_certificate_can_be_the_anchor),
        cmocka_unit_test(only_a_ca_issues_and_only_within_its_limits),
        cmocka_unit_test(only_an_anchor_may_be_signed_with_sha1),
        cmocka_unit_test(a_maze_of_issuers_ends_soon),
        cmocka_unit_test(names_match_as_in_go),
        cmocka_unit_test(a_bundle_may_be_untidy),
        cmocka_unit_test(keys_come_in_each_format),
        cmocka_unit_test(tls12_servers_with_rsa_keys_are_reached),
        cmocka_unit_test(both_libraries_say_what_failed),
        cmocka_unit_test(mbedtls_gets_only_certificates_of_the_clusters_form),
        cmocka_unit_test(a_context_changes_its_library_with_its_ca),
        cmocka_unit_test(supplied_certificates_are_read_by_openssl),
        cmocka_unit_test(a_key_may_have_blank_lines),
        cmocka_unit_test(supplied_keys_are_read_by_openssl),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
