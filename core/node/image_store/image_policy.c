/* Image signature policy: images.signatures of keelson.yaml. A verified image is marked with a
 * digest of its repository and the keys, so it is verified again when the keys change. */
#include "kube/registry/digest.h"
#include "lib/base/str_buffer.h"
#include "node/image_store/images_int.h"

static bool covers(struct str prefix, struct str repository)
{
    if (str_is(prefix, "*"))
        return true;
    return repository.n >= prefix.n && str_eq_nocase(str_make(repository.p, prefix.n), prefix) &&
           (repository.n == prefix.n || repository.p[prefix.n] == '/');
}

const struct json *image_policy_keys(const struct images *im, const char *name,
                                     char ret_mark[PULL_DIGEST_BYTES])
{
    const struct json *rule = NULL;
    char repository[PULL_REFERENCE_BYTES];
    struct pull_reference r;
    struct pull_hash hash;
    if (!im->o.signatures || pull_reference_parse(name, &r, NULL) < 0)
        return NULL;
    struct str host = str_of(r.registry); /* its other spellings are no way around a rule */
    host.n -= str_ends(host, STR(":443")) ? strlen(":443") : 0;
    if (str_eq_nocase(host, STR("registry-1.docker.io")) ||
        str_eq_nocase(host, STR("index.docker.io")))
        host = STR("docker.io");
    STR_MUST_FORMAT(repository, sizeof repository, STR_FMT "/%s", STR_ARG(host), r.repository);
    for (const struct json *j = json_first(im->o.signatures); j; j = j->next)
        if (covers(j->key, str_of(repository)) && (!rule || j->key.n > rule->key.n))
            rule = j;
    if (!json_count(rule))
        return NULL;
    pull_hash_init(&hash, "");
    pull_hash_update(&hash, str_make(repository, strlen(repository) + 1));
    for (const struct json *key = json_first(rule); key; key = key->next)
        pull_hash_update(&hash, json_str(key));
    pull_hash_final(&hash, ret_mark);
    return rule;
}

static bool allows_name(const struct images *im, const struct image *i, const char *name)
{
    char mark[PULL_DIGEST_BYTES];
    if (!image_policy_keys(im, name, mark))
        return true;
    for (size_t n = 0; i->marks[n]; n++)
        if (cstr_eq(i->marks[n], mark))
            return true;
    return false;
}

bool image_policy_allows(const struct images *im, const struct image *i, const char *asked)
{
    char *const *names = i->repo_digests[0] ? i->repo_digests
                         : i->names[0]      ? i->names
                                            : i->loaded_digests;
    if (!cstr_eq(asked, i->id) || !names[0])
        return allows_name(im, i, asked);
    while (*names && !allows_name(im, i, *names))
        names++;
    return *names != NULL;
}
