/* See credentials.h. */
#include "node/kubelet/containers/credentials.h"

#include <stdlib.h>

#include "kube/registry/login.h"
#include "lib/base/limits.h"
#include "lib/codec/json_list_index.h"
#include "node/kubelet/images/pull_record.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/volumes/sources.h"

enum { AUTH_BYTES = 32 * 1024, FOUND_BYTES = 16 * 1024 * 1024 };

/* ---- names ---- */

/* "nginx:1@sha256:..." as "docker.io/library/nginx". */
static struct str whole_name(struct arena *a, struct str image)
{
    ptrdiff_t at = str_find_byte(image, '@');
    image.n = at >= 0 ? (size_t)at : image.n;
    size_t end = image.n;
    while (end > 0 && image.p[end - 1] != ':' && image.p[end - 1] != '/')
        end--;
    if (end > 0 && image.p[end - 1] == ':')
        image.n = end - 1;
    ptrdiff_t slash = str_find_byte(image, '/');
    struct str host = str_make(image.p, slash > 0 ? (size_t)slash : 0);
    if (str_find_byte(host, '.') >= 0 || str_find_byte(host, ':') >= 0 || str_is(host, "localhost"))
        return image;
    return str_of(arena_printf(a, "docker.io/%s" STR_FMT, slash > 0 ? "" : "library/", STR_ARG(image)));
}

/* Shell patterns without brackets. Only the last star backtracks, so no pattern takes exponential time. */
static bool glob(struct str pattern, struct str text)
{
    size_t p = 0, t = 0, after_star = 0, resume = 0;
    while (p < pattern.n || t < text.n) {
        if (p < pattern.n && pattern.p[p] == '*') {
            after_star = ++p;
            resume = t;
        } else if (p < pattern.n && t < text.n && (pattern.p[p] == '?' || pattern.p[p] == text.p[t])) {
            p++;
            t++;
        } else if (after_star && resume < text.n) {
            p = after_star;
            t = ++resume;
        } else {
            return false;
        }
    }
    return true;
}

static struct str cut(struct str *rest, char at)
{
    ptrdiff_t end = str_find_byte(*rest, at);
    struct str head = str_make(rest->p, end < 0 ? rest->n : (size_t)end);
    *rest = str_make(rest->p + head.n, rest->n - head.n);
    return head;
}

static bool hosts_match(struct str pattern, struct str host)
{
    struct str pattern_port = pattern, host_port = host, label, own;
    pattern = cut(&pattern_port, ':');
    host = cut(&host_port, ':');
    if (!str_eq(pattern_port, host_port))
        return false;
    while (str_split(&pattern, '.', &label))
        if (!str_split(&host, '.', &own) || !glob(label, own))
            return false;
    return !str_split(&host, '.', &own);
}

/* A key is a URL, of which only the host and the path count. */
static struct str plain_key(struct str key)
{
    static const char *const schemes[] = {"https://", "http://"};
    for (int i = 0; i < 2; i++)
        if (str_starts(key, str_of(schemes[i])))
            key = str_make(key.p + strlen(schemes[i]), key.n - strlen(schemes[i]));
    struct str rest = key;
    const struct str host = cut(&rest, '/');
    struct str path = cut(&rest, '#');
    const size_t user_bytes = (size_t)(str_find_byte(host, '@') + 1);
    return str_make(key.p + user_bytes, host.n - user_bytes + cut(&path, '?').n);
}

bool credentials_match(struct str key, struct str image)
{
    struct str path = plain_key(key), image_path = image;
    struct str host = cut(&path, '/'), image_host = cut(&image_path, '/');
    if (str_starts(path, STR("/v1/")) || str_starts(path, STR("/v2/")) || str_is(path, "/v1") || str_is(path, "/v2"))
        path = str_make(path.p + 3, path.n - 3);
    if (str_is(path, "/"))
        path.n = 0;
    bool hub = str_is(image_host, "docker.io") && (str_is(host, "index.docker.io") || str_is(host, "registry-1.docker.io"));
    return str_starts(image_path, path) && (hub || hosts_match(host, image_host));
}

/* ---- secrets ---- */

struct found {
    struct str key;
    const struct json *login;
    const char *secret_uid;
    size_t order;
};

struct finding {
    struct arena *a;
    struct str image;
    struct buf *all; /* of struct found */
};

/* The configuration in one of a secret's data, or NULL. */
static const struct json *decode(struct arena *a, const struct json *secret, struct str name)
{
    struct str text = json_str(json_get_str(json_get(secret, "data"), name));
    char *raw = arena_alloc(a, text.n / 4 * 3 + 4);
    struct json *config = NULL;
    size_t n = 0;
    if (!text.n || !raw || base64_decode(raw, &n, text) < 0 || pull_login_parse_config(a, str_make(raw, n), &config) < 0)
        return NULL;
    return config;
}

static void take_matching(struct finding *f, const struct json *secret, const struct json *logins)
{
    for (struct json *m = json_first(logins); m; m = m->next)
        if (json_is(m, JSON_OBJECT) && credentials_match(m->key, f->image)) {
            struct found one = {plain_key(m->key), m, json_path_cstr(secret, "metadata.uid"), buf_len(f->all)};
            buf_append(f->all, &one, sizeof one);
        }
}

/* The reverse of the alphabet puts a path before its host, and a name before a pattern. */
static int by_key(const void *a, const void *b)
{
    const struct found *x = a, *y = b;
    size_t n = x->key.n < y->key.n ? x->key.n : y->key.n;
    int order = n ? memcmp(y->key.p, x->key.p, n) : 0;
    if (order == 0 && x->key.n != y->key.n)
        order = x->key.n < y->key.n ? 1 : -1;
    return order ? order : x->order < y->order ? -1 : 1;
}

/* False if it does not fit beside the others. */
static bool put_login(struct buf *out, const struct json *login)
{
    struct buf one CLEANUP_BUF = {0};
    buf_init(&one, AUTH_BYTES);
    json_write(&one, login);
    if (!one.failed && str_find(buf_str(out), buf_str(&one)) >= 0)
        return true;
    if (one.failed || buf_len(out) + buf_len(&one) + 3 > AUTH_BYTES)
        return false;
    buf_printf(out, "%c" STR_FMT, buf_len(out) ? ',' : '[', STR_ARG(buf_str(&one)));
    return true;
}

/* Sets auth_json and records. */
static int put_logins(struct pod *p, struct arena *a, struct buf *all, struct runtime_pull *pull)
{
    struct buf out CLEANUP_BUF = {.max_bytes = AUTH_BYTES};
    struct found *found = (struct found *)all->data;
    size_t count = buf_len(all) / sizeof *found, left_out = 0, taken = 0;
    const char **records = arena_zalloc(a, (count + 2) * sizeof *records);
    if (!records)
        return -E_NOMEM;
    records[0] = pull_record_for_all(a, pull->image);
    if (count)
        qsort(found, count, sizeof *found, by_key);
    for (size_t i = 0; i < count; i++) {
        const size_t before = buf_len(&out);
        left_out += !put_login(&out, found[i].login);
        if (buf_len(&out) > before)
            records[++taken] = pull_record_for_login(a, pull->image, found[i].login, found[i].secret_uid);
    }
    if (left_out || all->failed)
        events_pod(p, NULL, "Warning", "TooManyImagePullSecrets",
                   "%zu logins for image %s are not tried: the logins for one image may have %d KiB "
                   "together. Remove some from imagePullSecrets.", left_out, pull->image, AUTH_BYTES / 1024);
    buf_putc(&out, ']');
    pull->auth_json = taken ? arena_str(a, buf_str(&out)) : STR("");
    pull->records = records;
    return out.failed || a->failed ? -E_NOMEM : 0;
}

int credentials_for(struct pod *p, struct arena *a, const struct json *spec, const char *image,
                    struct credentials *ret_credentials)
{
    struct buf all CLEANUP_BUF = {.max_bytes = FOUND_BYTES};
    struct finding f = {.a = a, .image = whole_name(a, str_of(image)), .all = &all};
    struct credentials c = {.pull = {.image = image, .namespace = str_of(p->namespace)}};
    const char *missing = NULL; /* the first */
    CLEANUP_JSON_LIST_INDEX struct json_list_index secrets =
        json_list_index_of(json_get(spec, "imagePullSecrets"), "name");
    for (struct json *r = json_first(secrets.list); r; r = r->next) {
        if (json_list_index_get(&secrets, json_path_str(r, "name")) != r)
            continue; /* named before */
        struct json *secret = NULL;
        int rc = sources_read(p, a, SOURCE_SECRET, json_path_cstr(r, "name"), &secret, NULL);
        if (rc == -E_AGAIN)
            return rc;
        c.incomplete |= rc < 0 && rc != -E_NOT_FOUND && rc != -E_FORBIDDEN;
        if (rc == -E_NOT_FOUND && !missing && json_path_str(r, "name").n)
            missing = json_path_cstr(r, "name");
        if (rc < 0)
            continue;
        take_matching(&f, secret, pull_login_member(decode(a, secret, STR(".dockerconfigjson")), "auths"));
        take_matching(&f, secret, decode(a, secret, STR(".dockercfg")));
    }
    if (missing)
        events_pod(p, NULL, "Warning", "FailedToRetrieveImagePullSecret",
                   "imagePullSecrets names the Secret %s/%s, which does not exist: create it, or remove the name",
                   p->namespace, missing);
    int rc = put_logins(p, a, &all, &c.pull);
    if (rc == 0)
        *ret_credentials = c;
    return rc;
}
