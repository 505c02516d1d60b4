/* See access.h. */
#include "node/kubelet/images/access.h"

#include "lib/base/limits.h"
#include "node/kubelet/containers/credentials.h"
#include "node/kubelet/context.h"
#include "node/kubelet/images/pull_record.h"
#include "node/kubelet/pod.h"

const char *image_access_policy(const struct json *settings)
{
    const char *policy = json_path_cstr(settings, "images.pull_credentials_verification_policy");
    return policy[0] ? policy : "NeverVerifyPreloadedImages";
}

static bool is_allowlisted(const struct json *settings, const char *repository)
{
    const struct json *list = json_path(settings, "images.verification_allowlist");
    for (const struct json *j = json_first(list); j; j = j->next) {
        const struct str prefix = json_str(j);
        if (str_is(prefix, "*") || str_is(prefix, repository) ||
            (str_starts(str_of(repository), prefix) && repository[prefix.n] == '/'))
            return true;
    }
    return false;
}

static bool is_covered(const struct runtime_image *image, const char *offered)
{
    for (const char *const *stored = image->pull_records; stored && *stored; stored++)
        if (pull_record_covers(*stored, offered))
            return true;
    return false;
}

static enum image_access check_name(struct pod *p, struct arena *a, const char *name,
                                    const struct runtime_image *image)
{
    const char *repository = pull_record_for_all(a, name);
    struct credentials credentials;
    if (is_covered(image, repository) || is_allowlisted(p->node->o.settings, repository))
        return IMAGE_ACCESS_ALLOWED;
    int rc = credentials_for(p, a, json_get(pod_tree(p, a), "spec"), name, &credentials);
    if (rc < 0)
        return rc == -E_AGAIN ? IMAGE_ACCESS_PENDING : IMAGE_ACCESS_UNKNOWN;
    for (const char *const *offered = credentials.pull.records; *offered; offered++)
        if (is_covered(image, *offered))
            return IMAGE_ACCESS_ALLOWED;
    return credentials.incomplete ? IMAGE_ACCESS_UNKNOWN : IMAGE_ACCESS_DENIED;
}

/* An ID names no repository, so any that the image came from will do. */
static enum image_access check_id(struct pod *p, struct arena *a, const struct runtime_image *image)
{
    enum image_access result = IMAGE_ACCESS_DENIED;
    struct json *checked = json_new(a, JSON_OBJECT);
    for (const char *const *record = image->pull_records; record && *record; record++) {
        const char *repository = arena_str(a, pull_record_repository(*record)).p;
        if (a->failed)
            return IMAGE_ACCESS_UNKNOWN;
        if (json_get(checked, repository))
            continue;
        json_set_bool(a, checked, repository, true);
        const enum image_access access = check_name(p, a, repository, image);
        if (access == IMAGE_ACCESS_ALLOWED)
            return access;
        result = access == IMAGE_ACCESS_DENIED ? result : access;
    }
    return result;
}

enum image_access image_access_check(struct pod *p, const char *name,
                                     const struct runtime_image *image)
{
    const char *policy = image_access_policy(p->node->o.settings);
    struct arena a CLEANUP_ARENA = {0};
    /* A client of the CRI is root on the node, and has no pull secrets. */
    if (p->source == POD_SOURCE_CRI || cstr_eq(policy, "NeverVerify") ||
        (!image->pulled_for_pod && cstr_eq(policy, "NeverVerifyPreloadedImages")))
        return IMAGE_ACCESS_ALLOWED;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    return cstr_eq(name, image->id) ? check_id(p, &a, image) : check_name(p, &a, name, image);
}
