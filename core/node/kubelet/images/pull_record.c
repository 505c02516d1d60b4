/* See pull_record.h. */
#include "node/kubelet/images/pull_record.h"

#include "kube/registry/login.h"
#include "kube/registry/reference.h"
#include "lib/port/crypto.h"

struct fields {
    struct str repository, hash, secret_uid;
};

const char *pull_record_for_all(struct arena *a, const char *image)
{
    struct pull_reference r;
    const char *record = pull_reference_parse(image, &r, NULL) == 0
                             ? arena_printf(a, "%s/%s", r.registry, r.repository)
                             : NULL;
    return record ? record : "-"; /* which is no repository */
}

static void hash_text(struct sha256 *h, const char *text)
{
    if (text)
        sha256_update(h, text, strlen(text));
    sha256_update(h, "", 1);
}

const char *pull_record_for_login(struct arena *a, const char *image, const struct json *login,
                                  const char *secret_uid)
{
    const char *repository = pull_record_for_all(a, image);
    uint8_t digest[SHA256_BYTES];
    char hex[SHA256_HEX];
    struct pull_login l;
    struct sha256 h;
    sha256_init(&h);
    hash_text(&h, repository);
    if (pull_login_parse(a, login, &l, NULL) == 0) {
        hash_text(&h, l.username);
        hash_text(&h, l.password);
        hash_text(&h, l.identity_token);
    }
    sha256_final(&h, digest);
    hex_encode(hex, digest, sizeof digest);
    return arena_printf(a, "%s %s %s", repository, hex, secret_uid);
}

static struct fields fields_of(const char *record)
{
    struct fields f = {STR(""), STR(""), STR("")};
    struct str rest = str_of(record);
    if (str_split(&rest, ' ', &f.repository) && str_split(&rest, ' ', &f.hash))
        f.secret_uid = rest;
    return f;
}

struct str pull_record_repository(const char *record)
{
    return fields_of(record).repository;
}

bool pull_record_covers(const char *stored, const char *offered)
{
    const struct fields s = fields_of(stored), o = fields_of(offered);
    return str_eq(s.repository, o.repository) &&
           (str_eq(s.hash, o.hash) || (s.secret_uid.n && str_eq(s.secret_uid, o.secret_uid)));
}
