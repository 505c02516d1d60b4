/*
 * Stages a release: finds it in a registry, among the uploads or in the other slot, has it verified
 * and written, and removes it from the image store whether it was accepted or refused.
 */
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/ascii.h"
#include "machine/agent/release_int.h"

enum { RETRY_FIRST_MS = 1000, RETRY_MAX_MS = 60000 };

static bool may_pass(const struct release_fetch *f, int rc)
{
    if (rc == -E_BUSY || rc == -E_AGAIN || rc == -E_CLOSED || rc == -E_UNAVAILABLE ||
        rc == -E_NOMEM)
        return true;
    return f->pulling && (rc == -E_TIMEOUT || rc == -E_IO || rc == -E_TOO_MANY || rc == -E_EOF);
}

/* Messages from other processes may have been cut within a character. */
static void set_message(struct release_fetch *f, const char *prefix, const char *message)
{
    char text[RELEASE_MESSAGE_BYTES];
    str_shorten_format(text, sizeof text, "%s%s", prefix, message);
    ascii_copy(f->message, sizeof f->message, str_of(text));
}

void release_fetch_fail(struct release_part *r, int rc, const char *message)
{
    struct release_fetch *f = &r->fetch;
    if (!may_pass(f, rc)) {
        f->state = FETCH_REFUSED;
        set_message(f, "", message);
        return;
    }
    set_message(f, "retrying: ", message);
    f->retry_at_ms =
        loop_now_ms(r->options->loop) + backoff_next(&f->backoff, RETRY_FIRST_MS, RETRY_MAX_MS);
}

/* A failure is expected: there may be no upload, and an image that a pod uses stays. */
static void removed(void *ctx, const struct runtime_result *result)
{
    struct release_part *r = ctx;
    (void)result;
    r->options->hold_image(r->options->ctx, NULL);
    release_finish(r, NULL);
}

static void remove_image(struct release_part *r, const char *image)
{
    struct runtime *runtime = r->options->runtime;
    r->busy = true;
    runtime->ops->image_remove(runtime->self, image, removed, r);
}

void release_fetch_abandon(struct release_part *r)
{
    struct release_fetch old = r->fetch;
    if (r->busy)
        return;
    r->fetch = (struct release_fetch){0};
    if (old.state == FETCH_WANTED && old.image_id[0])
        remove_image(r, old.image_id);
}

struct upload_name {
    char text[sizeof RELEASE_IMAGE_PREFIX + VERSION_TEXT_BYTES];
};

static struct upload_name upload_name(const struct json *spec)
{
    struct upload_name name;
    if (!str_format(name.text, sizeof name.text, RELEASE_IMAGE_PREFIX "%s",
                    json_path_cstr(spec, "version")))
        name.text[0] = 0;
    return name;
}

void release_fetch_remove_upload(struct release_part *r, const struct json *spec)
{
    struct upload_name name = upload_name(spec);
    remove_image(r, name.text);
}

static void staged(void *ctx, const struct operation_result *result)
{
    struct release_part *r = ctx;
    struct release_fetch *f = &r->fetch;
    if (result->rc == 0) {
        f->state = FETCH_STAGED;
        f->message[0] = 0;
    } else {
        release_fetch_fail(r, result->rc, result->message);
        r->disk = NULL; /* the other slot may be empty now */
    }
    release_finish(r, result);
    if (f->state != FETCH_WANTED && f->image_id[0])
        remove_image(r, f->image_id);
    else
        r->options->hold_image(r->options->ctx, f->state == FETCH_WANTED ? f->image_id : NULL);
}

/* image NULL: the release is expected in the other slot. */
static void stage(struct release_part *r, const struct runtime_image *image)
{
    struct release_fetch *f = &r->fetch;
    struct arena a CLEANUP_ARENA;
    struct json *config = NULL;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    int rc = image ? json_parse(&a, image->config_json, NULL, &config, NULL) : 0;
    const struct json *layers = json_path(config, "rootfs.diff_ids");
    struct json *arguments = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, arguments, "version", f->version);
    json_set_i64(&a, arguments, "storedFormat", f->stored_format);
    json_set_bool(&a, arguments, "allowModuleLoss", f->allow_module_loss);
    json_set_str(&a, arguments, "layer", json_str(json_first(layers)));
    if (a.failed)
        staged(r, &(struct operation_result){.rc = -E_NOMEM, .message = err_text(E_NOMEM)});
    else if (rc < 0 || (image && json_count(layers) != 1))
        staged(r, &(struct operation_result){
                      .rc = -E_INVALID,
                      .message = "the image is not a Keelson release, which has one layer"});
    else
        release_request(r, OPERATION_RELEASE_STAGE, arguments, -1, staged);
}

static void found(void *ctx, const struct runtime_result *result, const struct runtime_image *image)
{
    struct release_part *r = ctx;
    struct release_fetch *f = &r->fetch;
    bool not_uploaded = result->rc == -E_NOT_FOUND && !f->pulling;
    if (result->rc < 0 && !not_uploaded) {
        release_fetch_fail(r, result->rc, result->message);
        f->pulling = false;
        release_finish(r, NULL);
        return;
    }
    f->pulling = false;
    STR_MUST_COPY(f->image_id, sizeof f->image_id, str_of(not_uploaded ? "" : image->id));
    r->options->hold_image(r->options->ctx, f->image_id);
    stage(r, not_uploaded ? NULL : image);
}

void release_fetch_begin(struct release_part *r, const struct json *spec)
{
    struct runtime *runtime = r->options->runtime;
    struct upload_name name = upload_name(spec);
    const struct runtime_pull pull = {.image = json_path_cstr(spec, "image"),
                                      .max_bytes = RELEASE_MAX_BYTES};
    r->busy = true;
    r->fetch.pulling = pull.image[0];
    if (r->fetch.pulling)
        runtime->ops->image_pull(runtime->self, &pull, found, r);
    else
        runtime->ops->image_get(runtime->self, name.text, found, r);
}
