/*
 * POST /images/load: an archive of images, as it comes, through a pipe to the runtime. The answer
 * is the loaded image's name and id as JSON, or the runtime's reason as text.
 *
 * POST /releases is the same for a release, which then waits in the image store for spec.release
 * to name its version. It takes the place of any earlier upload.
 */
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/resources/image_gc.h"
#include "lib/net/http/body_pipe.h"
#include "node/kubelet/server/server_int.h"
#include "node/kubelet/status/register.h"
#include "node/kubelet/volumes/volumes.h"
#include "lib/port/image_store.h"
#include "lib/release/manifest.h"

enum { LOAD_BUFFER_BYTES = 4 * 1024 * 1024 };

struct load {
    struct request *request; /* NULL: the client is gone or has its answer */
    struct body_pipe pipe;
    bool answered;        /* by the runtime */
    struct runtime *runtime;
    int runtime_fd; /* its end of the pipe, until the load starts */
    bool release;
    int64_t received_bytes;
    char earlier_upload[IMAGE_DIGEST_TEXT];
};

static void free_when_over(struct load *l)
{
    if (l->request || !l->answered)
        return;
    mem_free(l);
}

/* NULL: the image is not an uploaded release. */
static const char *release_version_of(const struct runtime_image *image)
{
    for (size_t i = 0; image->names && image->names[i]; i++)
        if (str_starts(str_of(image->names[i]), STR(RELEASE_IMAGE_PREFIX)))
            return image->names[i] + strlen(RELEASE_IMAGE_PREFIX);
    return NULL;
}

/* If a pod uses it, it stays. */
static void discarded(void *ctx, const struct runtime_result *r)
{
    (void)ctx;
    (void)r;
}

/* For any image: an archive may hold several, and the runtime reports only one. */
static void end_pull_backoffs(struct node *n)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        volumes_retry_images(p);
        for (size_t i = 0; i < p->container_count; i++) {
            struct container *c = p->containers[i];
            if (c->state == CONTAINER_PULL_FAILED && loop_timer_armed(&c->timer)) {
                c->pull_at_ms = 0;
                loop_timer_set(n->loop, &c->timer, 0);
            }
        }
    }
}

static void loaded(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct load *l = ctx;
    struct request *q = l->request;
    struct buf b CLEANUP_BUF = {0};
    l->answered = true;
    body_pipe_close(&l->pipe);
    bool foreign = l->release && r->rc == 0 && !release_version_of(image);
    if (foreign)
        l->runtime->ops->image_remove(l->runtime->self, image->id, discarded, NULL);
    if (!q) {
        free_when_over(l);
        return;
    }
    if (foreign) {
        request_fail(q, 422, "the archive is not a Keelson release: upload the file that make archive writes");
        return;
    }
    buf_init(&b, LOAD_BUFFER_BYTES);
    if (r->rc == 0) {
        buf_puts(&b, "{\"name\":");
        json_write_string(&b, str_of(image->names && image->names[0] ? image->names[0] : ""));
        buf_puts(&b, ",\"id\":");
        json_write_string(&b, str_of(image->id));
        if (l->release) {
            buf_puts(&b, ",\"version\":");
            json_write_string(&b, str_of(release_version_of(image)));
        }
        buf_puts(&b, "}\n");
        if (q->http)
            http_reply_whole(q->http, 200, "application/json", buf_str(&b));
        q->http = NULL;
        image_gc_loaded(q->server->node->image_gc, image);
        node_images_refresh(q->server->node->images);
        if (!l->release)
            end_pull_backoffs(q->server->node);
        request_free(q);
    } else if (r->rc == -E_CORRUPT) {
        request_fail(q, err_http_status(r->rc), "the file is damaged; copy or build it again: %s", r->message);
    } else {
        request_fail(q, err_http_status(r->rc), "%s", r->message); /* frees q, and with it l */
    }
}

/* NULL: the request has failed. */
static struct load *load_new(struct request *q)
{
    struct load *l = mem_zalloc(sizeof *l);
    if (l)
        body_pipe_init(&l->pipe, q->server->node->loop);
    if (!l || body_pipe_open_upload(&l->pipe, q->http, &l->runtime_fd) < 0) {
        mem_free(l);
        request_fail(q, 503, "cannot load an image archive now");
        return NULL;
    }
    l->request = q;
    l->runtime = q->server->node->runtime;
    return q->load = l;
}

static void start(struct load *l)
{
    l->runtime->ops->image_load(l->runtime->self, l->runtime_fd, loaded, l);
}

void load_begin(struct request *q)
{
    struct load *l = load_new(q);
    if (l)
        start(l);
}

static void on_image(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct load *l = ctx;
    if (r->rc == 0 && release_version_of(image))
        STR_MUST_COPY(l->earlier_upload, sizeof l->earlier_upload, str_of(image->id));
}

static void on_listed(void *ctx, const struct runtime_result *r);

static void remove_earlier_uploads(void *ctx, const struct runtime_result *last_removal)
{
    struct load *l = ctx;
    l->earlier_upload[0] = 0;
    if (last_removal && last_removal->rc < 0)
        start(l);
    else
        l->runtime->ops->image_list(l->runtime->self, on_image, on_listed, l);
}

static void on_listed(void *ctx, const struct runtime_result *r)
{
    struct load *l = ctx;
    if (r->rc == 0 && l->earlier_upload[0])
        l->runtime->ops->image_remove(l->runtime->self, l->earlier_upload, remove_earlier_uploads, l);
    else
        start(l);
}

static void refuse_size(struct request *q)
{
    request_fail(q, 413, "the release is too large: the limit is %d MiB", RELEASE_MAX_BYTES >> 20);
}

void load_release_begin(struct request *q, int64_t content_length)
{
    struct load *l;
    if (!q->server->node->o.appliance) {
        request_fail(q, 501, "uploading a release is available only on the appliance, not on a Linux host");
    } else if (content_length > RELEASE_MAX_BYTES) {
        refuse_size(q);
    } else if ((l = load_new(q))) {
        l->release = true;
        remove_earlier_uploads(l, NULL);
    }
}

void load_body(struct request *q, struct str bytes)
{
    struct load *l = q->load;
    l->received_bytes += (int64_t)bytes.n;
    if (l->release && l->received_bytes > RELEASE_MAX_BYTES) {
        refuse_size(q);
        return;
    }
    body_pipe_write(&l->pipe, bytes);
}

void load_complete(struct request *q)
{
    body_pipe_complete(&q->load->pipe);
}

void load_forget(struct request *q)
{
    struct load *l = q->load;
    q->load = NULL;
    if (!l)
        return;
    l->request = NULL;
    body_pipe_close(&l->pipe); /* half an archive is none: the runtime refuses it */
    free_when_over(l);
}
