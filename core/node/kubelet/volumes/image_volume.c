/* An image's files as a volume (KEP-4639), pulled by the rules for containers. See volumes.h. */
#include "lib/base/limits.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/credentials.h"
#include "node/kubelet/context.h"
#include "node/kubelet/images/access.h"
#include "node/kubelet/images/pulls.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/resources/image_gc.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/volumes/volumes_int.h"

enum { PULL_FIRST_MS = 10 * 1000, PULL_LONGEST_MS = 300 * 1000 };

static void report_containers(struct pod *p, const char *reason, const char *message)
{
    for (size_t i = 0; i < p->main_end; i++)
        container_wait_reason(p->containers[i], reason, "%s", message);
}

static void give_up_for_now(struct volume *v, const char *reason, const struct runtime_result *r)
{
    v->pull_at_ms = loop_now_ms(v->pod->node->loop) +
                    backoff_next_exact(&v->pull_backoff, PULL_FIRST_MS, PULL_LONGEST_MS);
    v->image_absent = false;
    report_containers(v->pod, reason, r->message);
    volume_set_done(v, r);
}

static void mount_image(struct volume *v, const struct runtime_image *image)
{
    struct node *n = v->pod->node;
    const struct runtime_volume volume = {.pod_uid = v->pod->uid,
                                          .name = v->name,
                                          .kind = RUNTIME_VOLUME_IMAGE,
                                          .fs_group = -1,
                                          .path = image->id};
    if (v->pull_backoff.failures)
        report_containers(v->pod, "ContainerCreating", "");
    v->image_absent = false;
    image_gc_used(n->image_gc, image->id);
    n->runtime->ops->volume_set(n->runtime->self, &volume, volume_set_done, v);
}

static void volume_pulled(void *ctx, const struct runtime_result *r,
                          const struct runtime_image *image)
{
    struct volume *v = ctx;
    if (r->rc < 0) {
        give_up_for_now(v, "ErrImagePull", r);
        return;
    }
    node_images_refresh(v->pod->node->images);
    mount_image(v, image);
}

static bool may_use(const struct volume *v, const struct runtime_image *image)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *volumes = json_path(pod_tree(v->pod, &a), "spec.volumes");
    for (const struct json *j = json_first(volumes); j; j = j->next)
        if (str_is(json_path_str(j, "name"), v->name))
            return image_access_check(v->pod, json_path_cstr(j, "image.reference"), image) ==
                   IMAGE_ACCESS_ALLOWED;
    return false;
}

static void volume_looked_up(void *ctx, const struct runtime_result *r,
                             const struct runtime_image *image)
{
    struct volume *v = ctx;
    if (r->rc == 0 && may_use(v, image)) {
        mount_image(v, image);
        return;
    }
    v->image_absent = true;
    volumes_changed(v->pod);
    volume_end(v);
}

void volumes_retry_images(struct pod *p)
{
    for (size_t i = 0; p->volumes && i < p->volumes->count; i++)
        if (p->volumes->at[i].pull_at_ms) {
            p->volumes->at[i].pull_at_ms = 0;
            volumes_changed(p);
        }
}

void image_volume_set_up(struct step *s, struct volume *v, const struct json *source)
{
    static const struct runtime_result never = {
        -E_NOT_FOUND, "the image is not present with pull policy of Never"};
    static const struct runtime_result no_memory = {-E_NOMEM,
                                                    "out of memory for the pod's imagePullSecrets"};
    struct runtime *rt = v->pod->node->runtime;
    const char *reference = json_path_cstr(source, "reference");
    struct credentials credentials;
    struct str policy = json_path_str(source, "pullPolicy");
    int64_t wait_ms = v->pull_at_ms - loop_now_ms(v->pod->node->loop);
    if (v->pull_at_ms && wait_ms <= 0) { /* the pull secret may have been corrected meanwhile */
        v->pull_at_ms = 0;
        sources_refresh_all(v->pod);
    }
    if (wait_ms > 0 || (wait_ms = sources_wait_ms(v->pod)) > 0) {
        pod_wake_after(v->pod, wait_ms);
        return;
    }
    int rc = credentials_for(v->pod, s->a, s->spec, reference, &credentials);
    if (rc == -E_AGAIN)
        return;
    volume_begin(v);
    if (rc < 0)
        give_up_for_now(v, "ErrImagePull", &no_memory);
    else if (!v->image_absent && !str_is(policy, "Always"))
        rt->ops->image_get(rt->self, reference, volume_looked_up, v);
    else if (str_is(policy, "Never"))
        give_up_for_now(v, "ErrImageNeverPull", &never);
    else
        pulls_begin(v->pod->node->pulls, &credentials.pull, volume_pulled, v);
}
