/* `keelson access issue` and `keelson access renew`. */
#include "cmd/cli/access.h"
#include "cmd/cli/commands.h"
#include "lib/codec/time.h"
#include "lib/codec/utf8.h"

enum { LIFETIME_MIN_S = 600, NAME_MAX_BYTES = 64, APPROVAL_TIMEOUT_MS = 10 * 60 * 1000 };

static int64_t max_lifetime_s(const struct access_request *r)
{
    return cstr_eq(r->group, ADMIN_GROUP) ? ADMIN_LIFETIME_MAX_S : CLIENT_LIFETIME_MAX_S;
}

static int check_lifetime(const struct access_request *r, struct err *err)
{
    if (r->lifetime_s >= LIFETIME_MIN_S && r->lifetime_s <= max_lifetime_s(r))
        return 0;
    return err_set(err, E_INVALID,
                   "--ttl: expected 10m to 8760h (a year), or to 87600h for an administrator");
}

/* lifetime_s: without --ttl. */
static struct access_request new_request(const struct args *a, int64_t lifetime_s)
{
    return (struct access_request){
        .user = a->words[0],
        .group = a->flags[FLAG_GROUP],
        .lifetime_s = args_duration_ms(a, FLAG_TTL, lifetime_s * 1000) / 1000,
        .timeout_ms = args_duration_ms(a, FLAG_TIMEOUT, APPROVAL_TIMEOUT_MS)};
}

static const char *expiry_of(const struct access_credential *c, char ret_text[TIME_TEXT])
{
    struct cert_outline outline;
    if (cert_outline(c->certificate, &outline) < 0)
        return "an unknown time";
    time_format(outline.not_after_s * 1000000, ret_text);
    return ret_text;
}

/* ---- issue ---- */

static bool is_name(const char *name)
{
    const struct str s = str_of(name);
    for (size_t i = 0; i < s.n; i++)
        if ((unsigned char)s.p[i] < ' ')
            return false;
    return s.n && s.n <= NAME_MAX_BYTES && utf8_valid(s) && str_trim(s).n == s.n;
}

static int issue(struct session *s, const struct access_request *r, const char *out,
                 struct err *err)
{
    struct access_credential credential;
    char expiry[TIME_TEXT];
    if (!out && !(out = arena_printf(s->arena, "%s.kubeconfig", r->user)))
        return err_set(err, E_NOMEM, "out of memory");
    int rc = access_check_new_file(out, err);
    if (rc < 0 || (rc = session_open(s, err)) < 0 ||
        (rc = access_obtain(s, r, &credential, err)) < 0 ||
        (rc = access_write_kubeconfig(s, out, r->user, &credential, err)) < 0)
        return rc;
    terminal_line(stderr, "Wrote %s for %s, with the server %s. It expires at %s.",
                  cstr_eq(out, "-") ? "a kubeconfig" : out, r->user, s->config.server,
                  expiry_of(&credential, expiry));
    if (!r->group)
        terminal_line(stderr, "The user can do only what RoleBindings allow it.");
    return 0;
}

int access_issue_main(const struct args *a)
{
    struct access_request r = new_request(a, CLIENT_LIFETIME_MAX_S);
    const char *out = a->flags[FLAG_OUT];
    const bool admin = a->flags[FLAG_ADMIN];
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!is_name(r.user) || (r.group && !is_name(r.group)))
        return args_error(a, "access issue requires a USER; it and the group have 1 to %d bytes",
                          NAME_MAX_BYTES);
    if (admin && r.group)
        return args_error(a, "access issue takes either --admin or --group");
    if (cstr_eq(r.group, "system:masters"))
        return args_error(a, "no certificate is issued for system:masters: use --admin");
    if (!out && strchr(r.user, '/'))
        return args_error(a, "this user's name cannot name a file: use --out FILE");
    r.group = admin ? ADMIN_GROUP : r.group;
    if (check_lifetime(&r, &err) < 0)
        return args_error(a, "%s", err.text);
    return session_finish(&s, issue(&s, &r, out, &err), &err);
}

/* ---- renew ---- */

static int describe_successor(const struct cert_info *old, struct access_request *r,
                              struct err *err)
{
    if (old->org_count > 1)
        return err_set(err, E_UNSUPPORTED,
                       "the certificate has several groups: renew it with openssl and kubectl");
    r->user = old->common_name;
    r->group = old->org_count ? old->orgs[0] : NULL;
    if (cstr_eq(r->group, "system:masters"))
        r->group = ADMIN_GROUP;
    if (r->lifetime_s >= 0)
        return check_lifetime(r, err);
    r->lifetime_s = old->not_after_s - old->issued_s;
    if (r->lifetime_s > max_lifetime_s(r))
        r->lifetime_s = max_lifetime_s(r);
    if (r->lifetime_s < LIFETIME_MIN_S)
        r->lifetime_s = LIFETIME_MIN_S;
    return 0;
}

/* For a command that is meant to be pasted into a shell. */
static void put_shell_word(struct buf *out, const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:@/";
    const char *quote = word[strspn(word, plain)] ? "'" : "";
    buf_printf(out, "%s", quote);
    for (; *word; word++)
        buf_printf(out, "%c%s", *word, *word == '\'' ? "\\''" : "");
    buf_printf(out, "%s", quote);
}

static int renew(struct session *s, struct access_request *r, struct err *err)
{
    struct access_credential credential;
    CLEANUP_BUF struct buf user = {0};
    struct cert_info old;
    char expiry[TIME_TEXT], key[SHA256_HEX];
    int rc = session_open(s, err);
    if (rc < 0)
        return rc;
    if (!s->config.cert_pem.n)
        return err_set(err, E_INVALID, "the kubeconfig's user has no client certificate");
    const struct str old_ca = s->flags.certificate_authority ? STR("") : s->config.ca_pem;
    if ((rc = cert_parse(s->config.cert_pem, &old, err)) < 0 ||
        (rc = describe_successor(&old, r, err)) < 0 ||
        (rc = access_obtain(s, r, &credential, err)) < 0)
        return rc;
    const bool with_ca = old_ca.n && !str_eq(str_trim(old_ca), str_trim(credential.ca));
    if ((rc = access_update_kubeconfig(s, &credential, with_ca, err)) < 0)
        return rc;
    hex_encode(key, old.public_hash, sizeof old.public_hash);
    terminal_line(stdout, "Renewed the certificate of %s in %s%s. It expires at %s.", r->user,
                  s->config.user.file, with_ca ? ", and updated the CA bundle" : "",
                  expiry_of(&credential, expiry));
    terminal_line(stdout, "Copies of the previous one work until it expires or is revoked:");
    buf_init(&user, sizeof "'\\''" * sizeof old.common_name);
    put_shell_word(&user, r->user);
    if (user.failed)
        return err_set(err, E_NOMEM, "out of memory");
    terminal_line(stdout, "  keelson access revoke " STR_FMT " --key %s", STR_ARG(buf_str(&user)),
                  key);
    return 0;
}

int access_renew_main(const struct args *a)
{
    struct access_request r = new_request(a, -1);
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    return session_finish(&s, renew(&s, &r, &err), &err);
}
