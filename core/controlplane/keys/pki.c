/* See pki.h. */
#include "controlplane/keys/pki.h"

#include <stdio.h>

#include "lib/base/identities.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/codec/pem.h"
#include "lib/codec/yaml/yaml.h"
#include "controlplane/keys/secret_buf.h"
#include "lib/port/credentials.h"
#include "lib/port/crypto_derive.h"

enum { DAY_S = 24 * 3600, PEM_MOST = 64 * 1024 };
static const int64_t ca_life_s = 20LL * 365 * DAY_S;
static const int64_t leaf_life_s = 1LL * 365 * DAY_S;
static const int64_t admin_life_s = 10LL * 365 * DAY_S;

static void ca_init(struct pki_ca *ca)
{
    *ca = (struct pki_ca){0};
    buf_init(&ca->cert_pem, PEM_MOST);
    buf_init(&ca->key_pem, PEM_MOST);
    buf_init(&ca->trust_pem, PEM_MOST);
    buf_init(&ca->chain_pem, PEM_MOST);
}

void pki_ca_done(struct pki_ca *ca)
{
    crypto_key_free(ca->key);
    buf_done(&ca->cert_pem);
    buf_done_secret(&ca->key_pem);
    buf_done(&ca->trust_pem);
    buf_done(&ca->chain_pem);
    *ca = (struct pki_ca){0};
}

static int trust_itself(struct pki_ca *ca, struct err *err)
{
    buf_append_str(&ca->trust_pem, buf_str(&ca->cert_pem));
    return ca->trust_pem.failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static int ca_make(const char *name, int64_t not_before_s, int64_t now_s, struct pki_ca *ret_ca, struct err *err)
{
    struct pki_ca ca;
    struct cert_profile profile = {
        .common_name = name,
        .use = CERT_USE_CA,
        .not_before_s = not_before_s,
        .not_after_s = now_s + ca_life_s,
    };
    ca_init(&ca);
    int rc = crypto_key_generate(&ca.key, err);
    if (rc == 0)
        rc = cert_issue(&profile, ca.key, ca.key, STR(""), &ca.cert_pem, err);
    if (rc == 0)
        rc = crypto_key_private_pem(ca.key, &ca.key_pem);
    if (rc == 0)
        rc = trust_itself(&ca, err);
    if (rc < 0) {
        pki_ca_done(&ca);
        return err_wrap(err, rc, "make the cluster's CA");
    }
    *ret_ca = ca;
    return 0;
}

int pki_ca_make(const char *name, int64_t now_s, struct pki_ca *ret_ca, struct err *err)
{
    return ca_make(name, now_s - DAY_S, now_s, ret_ca, err);
}

int pki_ca_make_backdated(const char *name, int64_t now_s, struct pki_ca *ret_ca, struct err *err)
{
    const int64_t year_2000_s = 946684800, year_2026_s = 1767225600;
    return ca_make(name, year_2000_s, now_s > year_2026_s ? now_s : year_2026_s, ret_ca, err);
}

int pki_ca_make_successor(const struct pki_ca *previous, const char *name, int64_t now_s, struct pki_ca *ret_ca,
                          struct err *err)
{
    struct cert_info old;
    struct pki_ca ca = {0};
    int rc = cert_parse(buf_str(&previous->cert_pem), &old, err);
    if (rc < 0)
        return rc;
    /* Whatever the clock says, it is valid whenever the previous one is. */
    const int64_t from_s = now_s + ca_life_s > old.not_after_s ? now_s : old.not_after_s - ca_life_s;
    const struct cert_profile cross = {
        .common_name = name, .use = CERT_USE_CA, .not_before_s = old.not_before_s, .not_after_s = old.not_after_s};
    rc = ca_make(name, old.not_before_s, from_s, &ca, err);
    if (rc == 0 && !old.forbids_sub_ca)
        rc = cert_issue(&cross, ca.key, previous->key, buf_str(&previous->cert_pem), &ca.chain_pem, err);
    if (rc < 0)
        pki_ca_done(&ca);
    else
        *ret_ca = ca;
    return rc;
}

/* The key must be the one that the certificate is about: its public half stands in it. */
static int ca_check(const struct pki_ca *ca, struct err *err)
{
    CLEANUP_ARENA struct arena arena;
    CLEANUP_BUF struct buf public_der;
    struct cert_info info;
    struct str der;
    arena_init(&arena, PEM_MOST);
    buf_init(&public_der, PEM_MOST);
    int rc = cert_parse(buf_str(&ca->cert_pem), &info, err);
    if (rc == 0)
        rc = pem_find(&arena, buf_str(&ca->cert_pem), "CERTIFICATE", &der, err);
    if (rc == 0)
        rc = crypto_key_public_der(ca->key, &public_der);
    if (rc < 0)
        return rc;
    if (!info.is_ca)
        return err_set(err, E_INVALID, "the certificate of '%s' is not a CA's", info.common_name);
    if (str_find(der, buf_str(&public_der)) < 0)
        return err_set(err, E_INVALID, "certificate and private key do not belong together");
    return 0;
}

/* Takes the blocks apart by their labels, without decoding them. */
static void split_pem(struct str pem, struct pki_ca *ca)
{
    static const struct str begin = {"-----BEGIN ", 11}, end = {"-----END ", 9};
    for (;;) {
        ptrdiff_t from = str_find(pem, begin);
        if (from < 0)
            return;
        pem = str_make(pem.p + from, pem.n - (size_t)from);
        ptrdiff_t to = str_find(pem, end);
        if (to < 0)
            return;
        struct str tail = str_make(pem.p + to, pem.n - (size_t)to);
        ptrdiff_t line = str_find_byte(tail, '\n');
        size_t n = line < 0 ? pem.n : (size_t)to + (size_t)line + 1;
        struct str block = str_make(pem.p, n);
        struct buf *out = str_starts(block, STR("-----BEGIN CERTIFICATE")) ? &ca->cert_pem : &ca->key_pem;
        buf_append_str(out, block);
        if (n && block.p[n - 1] != '\n')
            buf_putc(out, '\n');
        pem = str_make(pem.p + n, pem.n - n);
    }
}

int pki_ca_parse(struct str pem, struct pki_ca *ret_ca, struct err *err)
{
    struct pki_ca ca;
    int rc = 0;
    ca_init(&ca);
    split_pem(pem, &ca);
    if (!buf_len(&ca.cert_pem))
        rc = err_set(err, E_INVALID, "there is no certificate");
    else if (!buf_len(&ca.key_pem))
        rc = err_set(err, E_INVALID, "there is no private key");
    else if ((rc = crypto_key_parse(buf_str(&ca.key_pem), &ca.key, err)) == 0)
        rc = ca_check(&ca, err);
    if (rc == 0)
        rc = trust_itself(&ca, err);
    if (rc < 0) {
        pki_ca_done(&ca);
        return rc;
    }
    *ret_ca = ca;
    return 0;
}

/* ---- profiles ---- */

static void add_dns(struct cert_profile *p, const char *name)
{
    for (size_t i = 0; i < p->dns_count; i++)
        if (cstr_eq(p->dns[i], name))
            return;
    if (name[0] && p->dns_count < CERT_MAX_NAMES)
        p->dns[p->dns_count++] = name;
}

static bool has_ip(const struct cert_profile *p, const struct net_addr *ip)
{
    for (size_t i = 0; i < p->ip_count; i++)
        if (net_addr_same_ip(&p->ips[i], ip))
            return true;
    return false;
}

static void add_ip(struct cert_profile *p, const struct net_addr *ip)
{
    if (!has_ip(p, ip) && p->ip_count < CERT_MAX_NAMES)
        p->ips[p->ip_count++] = *ip;
}

static void add_ip_text(struct cert_profile *p, const char *text)
{
    struct net_addr ip;
    if (net_addr_parse(str_of(text), false, &ip) == 0)
        add_ip(p, &ip);
}

static void add_machine(struct cert_profile *p, const struct pki_subject *s)
{
    add_dns(p, s->node_name);
    for (size_t i = 0; i < s->net->addr_count; i++)
        add_ip(p, &s->net->addrs[i]);
}

static void add_sans(struct cert_profile *p, const struct pki_subject *s)
{
    struct net_addr ip;
    for (const struct json *e = json_first(s->sans); e; e = e->next)
        if (net_addr_parse(json_str(e), false, &ip) == 0)
            add_ip(p, &ip);
        else
            add_dns(p, json_cstr(e));
}

/* host, api_name: room for names, which the profile keeps pointing to. */
static void fill_front(struct cert_profile *p, const struct pki_subject *s, char host[START_ENDPOINT],
                       char api_name[CLUSTER_API_NAME_BYTES])
{
    const char *const names[] = {"localhost", "kubernetes", "kubernetes.default", CLUSTER_API_NAME,
                                 cluster_net_api_name(s->cluster, api_name)};
    struct net_addr ip = cluster_net_api(s->cluster);
    p->common_name = "kube-apiserver";
    p->use = CERT_USE_SERVER;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        add_dns(p, names[i]);
    add_ip_text(p, "127.0.0.1");
    add_ip_text(p, "::1");
    add_ip(p, &ip);
    if (s->endpoint[0]) {
        if (net_addr_parse(str_of(s->endpoint), true, &ip) == 0) {
            add_ip(p, &ip);
        } else {
            STR_MUST_FORMAT(host, START_ENDPOINT, "%s", s->endpoint);
            char *colon = strrchr(host, ':');
            if (colon)
                *colon = 0;
            add_dns(p, host);
        }
    }
    if (s->virtual_addr.family)
        add_ip(p, &s->virtual_addr);
    add_sans(p, s);
    add_machine(p, s);
}

static int64_t min64(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* Some clients reject a chain with an expired certificate, even if they do not need that one. */
static int append_chain(const struct pki_ca *ca, int64_t now_s, struct buf *out, struct err *err)
{
    struct str rest = buf_str(&ca->chain_pem);
    struct pem_block block;
    struct cert_info info;
    while (pem_next(&rest, &block, NULL) == 0) {
        int rc = cert_parse(block.text, &info, err);
        if (rc < 0)
            return rc;
        if (info.not_after_s < now_s)
            break;
        buf_printf(out, STR_FMT "\n", STR_ARG(str_trim(block.text)));
    }
    return out->failed ? err_set(err, E_NOMEM, "certificate: out of memory") : 0;
}

/* Valid from the start of the CA, so that it survives the correction of a clock that was ahead. */
static int issue(const struct pki_ca *ca, struct cert_profile *p, const struct crypto_key *key, int64_t now_s,
                 int64_t life_s, bool periodic, struct buf *out, int64_t *ret_not_after_s, struct err *err)
{
    struct cert_info ca_info;
    int rc = cert_parse(buf_str(&ca->cert_pem), &ca_info, err);
    if (rc < 0)
        return rc;
    p->issued_s = periodic ? now_s - now_s % PKI_API_PERIOD_S : now_s;
    p->not_before_s = ca_info.not_before_s;
    if (certificate_was_requested(p->not_before_s, p->issued_s)) /* by coincidence */
        p->issued_s++;
    p->not_after_s = min64((p->issued_s > p->not_before_s ? p->issued_s : p->not_before_s) + life_s, ca_info.not_after_s);
    rc = (periodic ? cert_issue_reproducible : cert_issue)(p, key, ca->key, buf_str(&ca->cert_pem), out, err);
    if (rc == 0)
        rc = append_chain(ca, now_s, out, err);
    if (rc == 0 && ret_not_after_s)
        *ret_not_after_s = p->not_after_s;
    return rc;
}

int pki_issue(const struct pki_ca *ca, enum keys_profile profile, const struct pki_subject *subject,
              const struct crypto_key *public_key, int64_t now_s, struct buf *out, int64_t *ret_not_after_s,
              struct err *err)
{
    struct cert_profile p = {0};
    char node_user[START_NAME + 16], host[START_ENDPOINT], api_name[CLUSTER_API_NAME_BYTES], peer[32];
    STR_MUST_FORMAT(node_user, sizeof node_user, "system:node:%s", subject->node_name);
    switch (profile) {
    case KEYS_FRONT_SERVING: fill_front(&p, subject, host, api_name); break;
    case KEYS_KUBELET_CLIENT:
        p.common_name = IDENTITY_KUBELET_CLIENT;
        p.use = CERT_USE_CLIENT;
        break;
    case KEYS_NODE_CLIENT:
    case KEYS_KUBELET_SERVING:
        p.common_name = node_user;
        p.orgs[p.org_count++] = "system:nodes";
        p.use = profile == KEYS_NODE_CLIENT ? CERT_USE_CLIENT : CERT_USE_SERVER;
        if (profile == KEYS_KUBELET_SERVING) {
            add_machine(&p, subject);
            add_ip_text(&p, "127.0.0.1");
        }
        break;
    case KEYS_DNS_CLIENT:
        p.common_name = "system:coredns"; /* which a leader of 0.1.0 authorizes too */
        p.use = CERT_USE_CLIENT;
        break;
    case KEYS_PROXY_CLIENT:
        p.common_name = IDENTITY_PROXY_CLIENT;
        p.use = CERT_USE_CLIENT;
        break;
    case KEYS_SCALER_CLIENT:
        p.common_name = "system:serviceaccount:kube-system:horizontal-pod-autoscaler";
        p.use = CERT_USE_CLIENT;
        break;
    case KEYS_BACKUP_CLIENT:
        p.common_name = "system:serviceaccount:kube-system:backup-controller";
        p.use = CERT_USE_CLIENT;
        break;
    case KEYS_PEER:
        snprintf(peer, sizeof peer, "%016llx.peers", (unsigned long long)subject->member);
        p.common_name = peer;
        add_dns(&p, peer);
        p.use = CERT_USE_SERVER | CERT_USE_CLIENT;
        break;
    default: return err_set(err, E_INVALID, "there is no profile %d", profile);
    }
    return issue(ca, &p, public_key, now_s, leaf_life_s, profile == KEYS_FRONT_SERVING, out, ret_not_after_s, err);
}

int pki_issue_recovery(const struct pki_ca *ca, const struct crypto_key *public_key, int64_t now_s, struct buf *out,
                       struct err *err)
{
    char name[32] = "keelson:recovery:";
    uint8_t hash[SHA256_BYTES];
    struct cert_profile p = {.common_name = name, .orgs = {"system:masters"}, .org_count = 1, .use = CERT_USE_CLIENT};
    CLEANUP_BUF struct buf der;
    buf_init(&der, PEM_MOST);
    if (crypto_key_public_der(public_key, &der) < 0)
        return err_set(err, E_NOMEM, "out of memory");
    sha256_of(buf_str(&der), hash);
    hex_encode(name + strlen(name), hash, 4);
    return issue(ca, &p, public_key, now_s, 30LL * DAY_S, false, out, NULL, err);
}

/* ---- the certificates API ---- */

static bool has_org(const struct csr_info *info, const char *org)
{
    for (size_t i = 0; i < info->org_count; i++)
        if (cstr_eq(info->orgs[i], org))
            return true;
    return false;
}

/* The last word on what a signer grants: whoever approved, nobody becomes an administrator here, and
 * nobody but a node a node. */
static const char *why_not(enum keys_signer signer, const struct csr_info *info, unsigned usage)
{
    bool node = info->org_count == 1 && has_org(info, "system:nodes") &&
                str_starts(str_of(info->common_name), STR("system:node:"));
    size_t names = info->dns_count + info->ip_count + info->other_names;
    unsigned allowed = KEYS_USAGE_SIGNATURE | KEYS_USAGE_ENCIPHERMENT |
                       (signer == KEYS_SIGNER_KUBELET_SERVING ? KEYS_USAGE_SERVER : KEYS_USAGE_CLIENT);
    if (usage & ~allowed || !(usage & (KEYS_USAGE_CLIENT | KEYS_USAGE_SERVER)))
        return "the signer does not grant these usages";
    if (signer != KEYS_SIGNER_CLIENT && !(usage & KEYS_USAGE_SIGNATURE))
        return "the usages of a kubelet's certificate must include \"digital signature\"";
    if (has_org(info, "system:masters"))
        return "the signer grants no certificate of system:masters";
    if (identity_is_api_server(info->common_name))
        return "this common name is reserved for the API server";
    switch (signer) {
    case KEYS_SIGNER_CLIENT: return NULL;
    case KEYS_SIGNER_CLIENT_KUBELET:
        if (!node)
            return "the subject must be O=system:nodes, CN=system:node:NAME";
        return names ? "a client certificate of a node has no alternative names" : NULL;
    case KEYS_SIGNER_KUBELET_SERVING:
        if (!node)
            return "the subject must be O=system:nodes, CN=system:node:NAME";
        if (info->other_names)
            return "a serving certificate has no e-mail addresses and URIs";
        return names ? NULL : "a serving certificate needs a DNS name or an IP address";
    default: return "there is no such signer";
    }
}

/* pattern: a name of a certificate, in which a leading `*` stands for one label. */
static bool name_matches(const char *pattern, const char *name)
{
    if (pattern[0] == '*')
        return str_eq_nocase(str_of(pattern + 1), str_of(name + strcspn(name, ".")));
    return str_eq_nocase(str_of(pattern), str_of(name));
}

int pki_check_not_api(const struct pki_subject *api, struct str csr_pem, struct err *err)
{
    CLEANUP_FREE struct csr_info *info = mem_zalloc(sizeof *info);
    struct cert_profile own = {0};
    char text[NET_ADDR_TEXT];
    struct net_addr ip;
    const char *taken = NULL;
    const struct str host = str_make(api->endpoint, strcspn(api->endpoint, ":"));
    const int rc = info ? csr_parse(csr_pem, info, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return rc;
    add_sans(&own, api);
    for (size_t i = 0; i < info->dns_count; i++) {
        if (str_eq_nocase(host, str_of(info->dns[i])))
            taken = info->dns[i];
        /* Some clients compare an address with the DNS names too. */
        if (net_addr_parse(str_of(info->dns[i]), false, &ip) == 0 && has_ip(&own, &ip))
            taken = info->dns[i];
        for (size_t n = 0; n < own.dns_count; n++)
            if (name_matches(own.dns[n], info->dns[i]))
                taken = info->dns[i];
    }
    for (size_t i = 0; i < info->ip_count; i++)
        if (has_ip(&own, &info->ips[i]))
            taken = net_addr_format(&info->ips[i], false, text);
    return taken ? err_set(err, E_FORBIDDEN, "%s belongs to the API server, by endpoint or api.cert_sans: give the node another name or address", taken) : 0;
}

int pki_grant(const struct pki_ca *ca, enum keys_signer signer, struct str csr_pem, unsigned usage, int64_t seconds,
              int64_t now_s, struct buf *out, struct err *err)
{
    CLEANUP_FREE struct csr_info *info = mem_zalloc(sizeof *info);
    struct cert_info ca_info;
    if (!info)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = csr_parse(csr_pem, info, err);
    if (rc == 0)
        rc = cert_parse(buf_str(&ca->cert_pem), &ca_info, err);
    if (rc < 0)
        return rc;
    const char *why = why_not(signer, info, usage);
    if (why)
        return err_set(err, E_FORBIDDEN, "%s", why);
    struct csr_grant grant = {
        .digital_signature = usage & KEYS_USAGE_SIGNATURE,
        .key_encipherment = usage & KEYS_USAGE_ENCIPHERMENT,
        .use = usage & KEYS_USAGE_SERVER ? CERT_USE_SERVER : CERT_USE_CLIENT,
        .issued_s = now_s,
        .not_before_s = now_s - REQUESTED_BACKDATE_S,
        .not_after_s = min64(now_s + seconds, ca_info.not_after_s),
    };
    rc = csr_issue(csr_pem, &grant, ca->key, buf_str(&ca->cert_pem), out, err);
    return rc < 0 ? rc : append_chain(ca, now_s, out, err);
}

/* ---- admin.kubeconfig ---- */

static void put_base64(struct buf *out, const char *field, struct str s)
{
    buf_printf(out, "    %s: ", field);
    char *to = buf_reserve(out, base64_encoded_size(s.n));
    if (to)
        buf_commit(out, base64_encode(to, s.p, s.n));
    buf_putc(out, '\n');
}

static void kubeconfig_write(struct buf *out, const char *cluster, const char *server, struct str ca_pem,
                             struct str cert_pem, struct str key_pem)
{
    const struct json name = {.type = JSON_STRING, .string = str_of(cluster)}; /* `no` and `42` need quotes */
    buf_puts(out, "apiVersion: v1\nkind: Config\nclusters:\n- name: ");
    yaml_write(out, &name);
    buf_printf(out, "  cluster:\n    server: %s\n", server);
    put_base64(out, "certificate-authority-data", ca_pem);
    buf_puts(out, "users:\n- name: kubernetes-admin\n  user:\n");
    put_base64(out, "client-certificate-data", cert_pem);
    put_base64(out, "client-key-data", key_pem);
    buf_printf(out, "contexts:\n- name: kubernetes-admin@%s\n  context:\n    cluster: ", cluster);
    yaml_write(out, &name);
    buf_printf(out, "    user: kubernetes-admin\ncurrent-context: kubernetes-admin@%s\n", cluster);
}

int pki_admin_kubeconfig(const struct pki_ca *ca, const char *cluster, const char *server, int64_t now_s,
                         struct buf *out, struct err *err)
{
    struct cert_profile p = {
        .common_name = "kubernetes-admin", .orgs = {"system:masters"}, .org_count = 1, .use = CERT_USE_CLIENT};
    struct crypto_key *key = NULL;
    CLEANUP_BUF struct buf cert, key_pem;
    buf_init(&cert, PEM_MOST);
    buf_init(&key_pem, PEM_MOST);
    int rc = crypto_key_generate(&key, err);
    if (rc == 0)
        rc = issue(ca, &p, key, now_s, admin_life_s, false, &cert, NULL, err);
    if (rc == 0)
        rc = crypto_key_private_pem(key, &key_pem);
    if (rc == 0)
        kubeconfig_write(out, cluster, server, buf_str(&ca->trust_pem), buf_str(&cert), buf_str(&key_pem));
    if (rc == 0 && out->failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    if (key_pem.data)
        mem_wipe(key_pem.data, key_pem.cap);
    crypto_key_free(key);
    return rc < 0 ? err_wrap(err, rc, "admin.kubeconfig") : 0;
}

int pki_fingerprint(struct str cert_pem, char ret_text[PKI_FINGERPRINT_TEXT], struct err *err)
{
    struct cert_info info;
    int rc = cert_parse(cert_pem, &info, err);
    if (rc < 0)
        return rc;
    for (int i = 0; i < 16; i++)
        STR_MUST_FORMAT(ret_text + 3 * i, 4, i < 15 ? "%02X:" : "%02X", info.fingerprint[i]);
    return 0;
}
