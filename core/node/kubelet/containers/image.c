/*
 * The image of a container: present, pulled, or waited for (pkg/kubelet/images/image_manager.go).
 * After a failure the reason is ErrImagePull, soon ImagePullBackOff until the next try.
 */
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/containers/credentials.h"
#include "node/kubelet/containers/env_file.h"
#include "node/kubelet/context.h"
#include "node/kubelet/images/access.h"
#include "node/kubelet/images/pulls.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/resources/image_gc.h"
#include "node/kubelet/status/events.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/volumes/sources.h"
#include "lib/port/probe_image.h"
#include "kube/registry/cosign.h"

enum {
    PULL_FIRST_MS = 10 * 1000,
    PULL_LONGEST_MS = 300 * 1000,
    SHOW_ERROR_MS = 2 * 1000, /* how long ErrImagePull is shown before ImagePullBackOff */
    SECRETS_WAIT_MS = 200,
};

struct pull {
    struct container *container;
    char *image;
    const char *policy;
    int64_t begun_ms;
};

static void pull_free(struct pull *u)
{
    struct pod *p = u->container->pod;
    mem_free(u->image);
    mem_free(u);
    pod_unref(p);
}

static const char *policy_of(const struct json *container, const char *image)
{
    const char *policy = json_path_cstr(container, "imagePullPolicy");
    if (cstr_eq(policy, "Always") || !policy[0])
        return policy[0] || str_ends(str_of(image), STR(":latest")) ? "Always" : "IfNotPresent";
    return cstr_eq(policy, "Never") ? "Never" : "IfNotPresent";
}

bool container_still_wanted(struct container *c)
{
    if (c->pod->state == POD_RUNNING && !c->pod->restarting && c->state == CONTAINER_PULLING)
        return true;
    if (c->state == CONTAINER_PULLING)
        container_enter(c, CONTAINER_IDLE);
    pod_wake(c->pod);
    return false;
}

static void fail(struct container *c, const char *reason, const char *text)
{
    int64_t delay = c->pull_delay_ms ? c->pull_delay_ms : PULL_FIRST_MS;
    c->pull_delay_ms = delay * 2 < PULL_LONGEST_MS ? delay * 2 : PULL_LONGEST_MS;
    c->pull_at_ms = loop_now_ms(c->pod->node->loop) + delay;
    container_wait_reason(c, reason, "%s", text);
    container_wait_for(c, CONTAINER_PULL_FAILED, SHOW_ERROR_MS);
}

bool container_pull_backoff(struct container *c)
{
    int64_t left = c->pull_at_ms - loop_now_ms(c->pod->node->loop);
    if (left <= 0)
        return false;
    if (cstr_eq(c->waiting_reason, "ErrImagePull")) {
        char *error = c->waiting_message;
        c->waiting_message = NULL;
        container_wait_reason(c, "ImagePullBackOff", "Back-off pulling image \"%s\": ErrImagePull: %s",
                              c->image_name ? c->image_name : "", error ? error : "");
        events_pod(c->pod, c, "Normal", "BackOff", "Back-off pulling image \"%s\"",
                   c->image_name ? c->image_name : "");
        events_pod(c->pod, c, "Warning", "Failed", "Error: ImagePullBackOff");
        mem_free(error);
    }
    loop_timer_set(c->pod->node->loop, &c->timer, left);
    return true;
}

static void take_image(struct container *c, const struct runtime_image *image)
{
    image_gc_used(c->pod->node->image_gc, image->id);
    node_text_set(&c->image_id, image->id);
    node_text_set(&c->repo_digest, image->repo_digest && image->repo_digest[0] ? image->repo_digest : NULL);
    mem_free(c->image_config);
    c->image_config = mem_strndup(image->config_json.p, image->config_json.n);
    c->pull_delay_ms = 0;
}

static void pulled(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct pull *u = ctx;
    struct container *c = u->container;
    sources_outdate(c->pod, SOURCE_FOR_POD); /* a pull can take minutes */
    if (r->rc == 0)
        node_images_refresh(c->pod->node->images);
    if (!container_still_wanted(c)) {
        pull_free(u);
        return;
    }
    if (r->rc < 0) {
        events_pod(c->pod, c, "Warning", "Failed", "Failed to pull image \"%s\": %s", u->image, r->message);
        const char *reason = strstr(r->message, COSIGN_REFUSAL) ? COSIGN_REFUSAL : "ErrImagePull";
        events_pod(c->pod, c, "Warning", "Failed", "Error: %s", reason);
        fail(c, reason, r->message);
    } else {
        int64_t took = loop_now_ms(c->pod->node->loop) - u->begun_ms;
        events_pod(c->pod, c, "Normal", "Pulled",
                   "Successfully pulled image \"%s\" in %lld.%03llds (%lld.%03llds including waiting). "
                   "Image size: %lld bytes.",
                   u->image, (long long)took / 1000, (long long)took % 1000, (long long)took / 1000,
                   (long long)took % 1000, (long long)image->size_bytes);
        take_image(c, image);
        container_refresh(c, env_files_fetch);
    }
    pull_free(u);
}

static void wait_for_secrets(struct container *c)
{
    container_wait_for(c, CONTAINER_PULL_FAILED, SECRETS_WAIT_MS);
    c->pull_at_ms = 0;
}

static void begin_pull(struct pull *u)
{
    struct container *c = u->container;
    struct node *n = c->pod->node;
    struct arena a CLEANUP_ARENA = {0};
    struct credentials credentials;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *tree = pod_tree(c->pod, &a);
    int rc = credentials_for(c->pod, &a, json_get(tree, "spec"), u->image, &credentials);
    if (rc < 0) {
        if (rc == -E_AGAIN)
            wait_for_secrets(c);
        else
            fail(c, "ErrImagePull", "out of memory for the pod's imagePullSecrets");
        pull_free(u);
        return;
    }
    events_pod(c->pod, c, "Normal", "Pulling", "Pulling image \"%s\"", u->image);
    u->begun_ms = loop_now_ms(n->loop);
    pulls_begin(n->pulls, &credentials.pull, pulled, u);
}

static void looked_up(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct pull *u = ctx;
    struct container *c = u->container;
    if (!container_still_wanted(c)) {
        pull_free(u);
        return;
    }
    enum image_access access = IMAGE_ACCESS_DENIED;
    if (r->rc == 0 && !cstr_eq(u->policy, "Always"))
        access = image_access_check(c->pod, u->image, image);
    if (access == IMAGE_ACCESS_UNKNOWN && cstr_eq(c->image_id, image->id))
        access = IMAGE_ACCESS_ALLOWED; /* it has run this image, and a restart needs no API server */
    if (access == IMAGE_ACCESS_PENDING) {
        wait_for_secrets(c);
        pull_free(u);
    } else if (access == IMAGE_ACCESS_ALLOWED) {
        events_pod(c->pod, c, "Normal", "Pulled",
                   "Container image \"%s\" already present on machine and can be accessed by the pod", u->image);
        take_image(c, image);
        env_files_fetch(c);
        pull_free(u);
    } else if (r->rc < 0 && r->rc != -E_NOT_FOUND) {
        events_pod(c->pod, c, "Warning", "InspectFailed", "Failed to inspect image \"%s\": %s",
                   u->image, r->message);
        fail(c, "ImageInspectError", r->message);
        pull_free(u);
    } else if (cstr_eq(u->policy, "Never")) {
        char text[512];
        str_shorten_format(text, sizeof text, "Container image \"%s\" is not present with pull policy of Never",
                           u->image);
        events_pod(c->pod, c, "Warning", "ErrImageNeverPull", "%s", text);
        fail(c, "ErrImageNeverPull", text);
        pull_free(u);
    } else {
        begin_pull(u);
    }
}

static void loaded(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct pull *u = ctx;
    const bool wanted = container_still_wanted(u->container);
    if (wanted && r->rc < 0) {
        fail(u->container, "ImageInspectError", r->message);
    } else if (wanted) {
        take_image(u->container, image);
        env_files_fetch(u->container);
    }
    pull_free(u);
}

static void load_probe_image(struct runtime *rt, struct pull *u)
{
    struct err err = {0};
    int fd;
    const int rc = probe_image_open(&fd, &err);
    if (rc < 0)
        loaded(u, &(struct runtime_result){rc, err.text}, NULL);
    else
        rt->ops->image_load(rt->self, fd, loaded, u);
}

void container_pull(struct container *c)
{
    struct node *n = c->pod->node;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *tree = pod_tree(c->pod, &a);
    const struct json *spec = container_spec(json_get(tree, "spec"), c);
    const char *image = json_path_cstr(spec, "image");
    struct pull *u = mem_zalloc(sizeof *u);
    if (u)
        u->image = mem_strdup(image);
    if (!tree || !u || !u->image) {
        mem_free(u);
        fail(c, "ErrImagePull", "out of memory");
        return;
    }
    u->container = c;
    u->policy = policy_of(spec, image);
    if (node_is_offline(n) && cstr_eq(u->policy, "Always") && (c->now.id[0] || c->last.id[0]))
        u->policy = "IfNotPresent"; /* it has run here, and the registry is probably out of reach too */
    node_text_set(&c->image_name, image);
    pod_ref(c->pod);
    if (c->pod->is_probe)
        load_probe_image(n->runtime, u);
    else
        n->runtime->ops->image_get(n->runtime->self, image, looked_up, u);
}
