/*
 * One pull or load.
 *
 *   pull:  the role `pull` says what the image is; layers that are not there are fetched and
 *          unpacked side by side (image_layers.c).
 *   load:  an `unpack` reads the archive and says what the images are and hands over their layers;
 *          each image is finished before its next message is read.
 *
 * Whatever fails, no partial layer stays. What was downloaded does, if another try may succeed.
 */
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/base/str_list.h"
#include "node/image_store/image_msg.h"
#include "node/image_store/images_int.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"
#include "lib/port/image_confine.h"

static void fail(struct image_job *j, const struct err *err)
{
    image_job_finish(j, -err->code, err->text);
}

void image_job_free(struct image_job *j)
{
    share_release(&j->claim);
    image_plan_free(j->plan);
    fd_close(j->archive_fd);
    fd_close(j->scratch_fd);
    mem_free(j->name);
    mem_free(j->neighbors);
    str_list_free(j->records);
    str_list_free(j->loaded_names);
    if (j->auth)
        mem_free_secret(j->auth, strlen(j->auth));
    mem_free(j);
}

static void clean_up(struct image_job *j, int rc)
{
    bool passing = rc == -E_CLOSED || rc == -E_TIMEOUT || rc == -E_UNAVAILABLE || rc == -E_IO || rc == -E_TOO_MANY ||
                   rc == -E_UNAUTHORIZED;
    for (size_t i = 0; i < IMAGE_WORKERS; i++) {
        image_child_end(j->sources[i].child);
        image_child_end(j->unpackers[i].child);
    }
    if (j->plan) {
        image_layers_abort(j, passing);
        images_tidy(j->images, rc == -E_NO_SPACE);
    }
    if (j->archive_fd >= 0)
        image_store_scratch_remove(j->images->store);
}

void image_job_finish(struct image_job *j, int rc, const char *message)
{
    struct images *im = j->images;
    char text[640];
    list_remove(&j->link);
    clean_up(j, rc);
    if (rc == 0) {
        struct image reported = *image_store_find(im->store, j->loaded);
        if (j->loaded_names && j->loaded_names[0])
            reported.names = j->loaded_names;
        images_answer(j->done, j->ctx, &reported, j->name);
    } else {
        const struct runtime_image none = {0};
        if (j->name)
            str_shorten_format(text, sizeof text, "failed to pull image \"%.200s\": %s", j->name, message);
        else
            str_shorten_format(text, sizeof text, "failed to load the image archive: %s", message);
        log_warn("%s", text);
        j->done(j->ctx, &(struct runtime_result){rc, text}, &none);
    }
    image_job_free(j);
    if (!im->closing)
        loop_defer(im->o.loop, &im->next);
}

void image_job_role_failed(struct image_job *j, const struct imsg_in *m)
{
    struct str text = STR("no reason was given");
    uint64_t code = E_INTERNAL;
    char message[512];
    imsg_get(m, IMAGE_TAG_TEXT, &text);
    if (!imsg_get_u64(m, IMAGE_TAG_CODE, &code) || !code || code >= E__COUNT)
        code = E_INTERNAL;
    str_shorten(message, sizeof message, text);
    image_job_finish(j, -(int)code, message);
}

static void source_gone(void *ctx)
{
    const struct image_worker *w = ctx;
    image_job_finish(w->job, -E_CLOSED, "the image reader process exited unexpectedly");
}

const char *image_job_record(const struct image_job *j, const struct image *i, uint64_t login)
{
    if (!j->records || !j->records[0])
        return NULL;
    const char *record = j->records[login < str_list_count(j->records) ? login : 0];
    for (size_t n = 0; i && i->pull_records[n]; n++)
        if (cstr_eq(i->pull_records[n], record) || cstr_eq(i->pull_records[n], j->records[0]))
            return NULL;
    return record;
}

static int put(struct image_job *j, struct err *err)
{
    struct image_plan *p = j->plan;
    const char *diff_ids[LIMIT_IMAGE_LAYERS];
    const char *first = p->names[0];
    for (size_t n = 0; n < p->layer_count; n++)
        diff_ids[n] = p->diff_ids[n];
    const struct image_addition add = {
        .id = p->id, .names = p->names, .repo_digests = p->repo_digests, .loaded = !j->name,
        .pull_record = image_job_record(j, image_store_find(j->images->store, p->id), p->login),
        .diff_ids = diff_ids, .layer_count = p->layer_count, .size_bytes = p->size_bytes,
        .config = str_make(p->config, p->config_bytes),
    };
    int rc = image_store_put(j->images->store, &add, err);
    char mark[PULL_DIGEST_BYTES];
    if (rc == 0 && j->name && image_policy_keys(j->images, j->name, mark))
        rc = image_store_mark(j->images->store, p->id, mark, err);
    if (rc == 0) {
        memcpy(j->loaded, p->id, sizeof j->loaded);
        log_info("image %s is here as %s", first ? first : "without name", p->id);
    }
    if (rc == 0 && !j->name) {
        str_list_free(j->loaded_names);
        j->loaded_names = p->names;
        p->names = NULL;
    }
    image_plan_free(p);
    j->plan = NULL;
    return rc;
}

void image_job_advance(struct image_job *j)
{
    struct err err = {0};
    int rc = image_layers_work(j, &err);
    if (rc == 0)
        return;
    if (rc < 0 || put(j, &err) < 0)
        fail(j, &err);
    else if (j->archive_fd >= 0)
        image_child_pause(j->sources[0].child, false);
    else
        image_job_finish(j, 0, "");
}

static void take_plan(struct image_job *j, struct imsg_in *m)
{
    struct err err = {0};
    if (j->plan) {
        image_job_finish(j, -E_SYNTAX, "a second image before the first was complete");
        return;
    }
    j->handed = 0;
    if (image_plan_take(m, &j->plan, &err) < 0) {
        fail(j, &err);
        return;
    }
    if (j->max_bytes > 0 && j->plan->size_bytes > j->max_bytes) {
        err_set(&err, E_TOO_LARGE, "it is too large: it has %lld MiB, and the limit is %lld MiB",
                (long long)j->plan->size_bytes >> 20, (long long)j->max_bytes >> 20);
        fail(j, &err);
        return;
    }
    for (size_t i = 0; i < j->plan->layer_count; i++)
        j->plan->states[i] = image_layer_needless(j, i) ? LAYER_KEPT : LAYER_WANTED;
    if (j->archive_fd < 0 && j->plan->digest_count != j->plan->layer_count)
        image_job_finish(j, -E_SYNTAX, "an image without layer digests");
    else if (j->archive_fd < 0 || j->plan->layer_count == 0)
        image_job_advance(j);
}

static void layer_done(struct image_worker *w)
{
    if (!w->busy) {
        image_job_finish(w->job, -E_SYNTAX, "a layer that was not requested");
        return;
    }
    w->busy = false;
    w->job->plan->states[w->layer] = LAYER_FETCHED;
    image_job_advance(w->job);
}

/* A layer of the archive: kept until all have come, then unpacked. */
static void archive_layer(struct image_job *j, struct imsg_in *m)
{
    int fd = imsg_take_fd(m);
    if (!j->plan || j->archive_fd < 0 || fd < 0 || j->handed >= j->plan->layer_count) {
        fd_close(fd);
        image_job_finish(j, -E_SYNTAX, "a layer that does not belong to the image");
        return;
    }
    if (j->plan->states[j->handed] == LAYER_KEPT) {
        fd_close(fd);
    } else {
        j->plan->layer_fds[j->handed] = fd;
        j->plan->states[j->handed] = LAYER_FETCHED;
    }
    if (++j->handed < j->plan->layer_count)
        return;
    image_child_pause(j->sources[0].child, true);
    image_job_advance(j);
}

static void source_message(void *ctx, struct imsg_in *m)
{
    struct image_worker *w = ctx;
    struct image_job *j = w->job;
    switch (m->type) {
    case IMAGE_FOUND: take_plan(j, m); break;
    case IMAGE_PRESENT: image_present_accept(j, m); break;
    case IMAGE_LAYER_DONE: layer_done(w); break;
    case IMAGE_LAYER: archive_layer(j, m); break;
    case IMAGE_FAILED: image_job_role_failed(j, m); break;
    case IMAGE_DONE:
        if (j->archive_fd >= 0 && !j->plan && j->loaded[0])
            image_job_finish(j, 0, "");
        else
            image_job_finish(j, -E_SYNTAX, "the archive contains no image");
        break;
    default: image_job_finish(j, -E_SYNTAX, "an unknown message"); break;
    }
}

static void put_keys(struct imsg_out *m, const struct image_job *j)
{
    struct buf text CLEANUP_BUF = {0};
    char mark[PULL_DIGEST_BYTES];
    const struct json *keys = image_policy_keys(j->images, j->name, mark);
    if (!keys)
        return;
    buf_init(&text, LIMIT_IMSG_BYTES);
    json_write(&text, keys);
    imsg_put(m, IMAGE_TAG_KEYS, buf_str(&text));
    m->failed |= text.failed;
}

int image_job_start_pull(struct image_worker *w, struct err *err)
{
    struct image_job *j = w->job;
    struct images *im = j->images;
    struct imsg_out m;
    int settings_fd;
    unsigned char *buffer CLEANUP_FREE = mem_alloc(LIMIT_IMSG_BYTES);
    if (!buffer)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = image_child_start(im, "pull", source_message, source_gone, w, &w->child, err);
    if (rc < 0)
        return rc;
    imsg_begin(&m, buffer, LIMIT_IMSG_BYTES, PULL_START, 0);
    imsg_put_cstr(&m, IMAGE_TAG_NAME, j->name);
    imsg_put_cstr(&m, IMAGE_TAG_AUTH, j->auth);
    imsg_put_cstr(&m, IMAGE_TAG_REGISTRIES, im->registries);
    if (!j->plan)
        image_present_offer(j, &m);
    imsg_put_cstr(&m, IMAGE_TAG_NEIGHBORS, j->neighbors);
    if (j->plan)
        imsg_put_u64(&m, IMAGE_TAG_ENDPOINT, j->plan->endpoint);
    else
        put_keys(&m, j);
    imsg_put_fd(&m, j->scratch_fd);
    rc = file_memory("outbound", im->o.outbound ? buf_str(im->o.outbound) : STR("{}"), &settings_fd, err);
    if (rc == 0) {
        imsg_put_fd(&m, settings_fd);
        rc = image_child_send(w->child, &m, err);
        fd_close(settings_fd);
    }
    mem_wipe(buffer, m.n);
    return rc;
}

static int start_load(struct image_job *j, struct err *err)
{
    unsigned char buffer[256];
    struct imsg_out m;
    struct image_worker *w = &j->sources[0];
    int rc = image_child_start(j->images, "unpack", source_message, source_gone, w, &w->child, err);
    if (rc == 0) {
        imsg_begin(&m, buffer, sizeof buffer, UNPACK_ARCHIVE, 0);
        imsg_put_fd(&m, j->archive_fd);
        imsg_put_fd(&m, j->scratch_fd);
        rc = image_child_send(w->child, &m, err);
    }
    return rc;
}

void image_job_start(struct image_job *j)
{
    struct err err = {0};
    for (size_t i = 0; i < IMAGE_WORKERS; i++)
        j->sources[i].job = j->unpackers[i].job = j;
    int rc = (j->name ? image_store_empty_open : image_store_scratch_begin)(j->images->store, &j->scratch_fd, &err);
    if (rc == 0)
        rc = j->archive_fd >= 0 ? start_load(j, &err) : image_job_start_pull(&j->sources[0], &err);
    if (rc < 0)
        fail(j, &err);
}
