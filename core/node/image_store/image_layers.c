/*
 * Fetches and unpacks the layers of an image, IMAGE_WORKERS at a time in each of the two stages.
 *
 *   WANTED -> FETCHING -> FETCHED -> UNPACKING -> UNPACKED -> KEPT
 *
 * A layer is kept only after those below it, so that a pull that fails leaves no stray ones.
 * Of several jobs that want a layer one claims it. Each claims from its lowest layer up and stops
 * at another's, so it can finish what it has claimed: no two wait for each other.
 */
#include "lib/port/fd.h"
#include "node/image_store/image_msg.h"
#include "node/image_store/images_int.h"

/* For less, a second process with its own connection and login is slower than waiting. */
enum { WORTH_A_FETCHER_BYTES = 256 * 1024, MESSAGE_BYTES = 1024 };

bool image_layer_needless(const struct image_job *j, size_t i)
{
    for (size_t k = 0; k < i; k++)
        if (cstr_eq(j->plan->diff_ids[k], j->plan->diff_ids[i]))
            return true;
    return image_store_has_layer(j->images->store, j->plan->diff_ids[i]);
}

bool image_layer_wanted(struct images *im, const char *diff_id, bool claimed)
{
    struct image_job *j;
    LIST_EACH (j, &im->active, link)
        for (size_t i = 0; j->plan && i < (claimed ? j->plan->claimed : j->plan->layer_count); i++)
            if ((!claimed || j->plan->states[i] != LAYER_KEPT) &&
                cstr_eq(j->plan->diff_ids[i], diff_id))
                return true;
    return false;
}

static void claim(struct image_job *j)
{
    struct images *im = j->images;
    struct image_plan *p = j->plan;
    for (; p->claimed < p->layer_count; p->claimed++) {
        const char *diff_id = p->diff_ids[p->claimed];
        if (image_layer_needless(j, p->claimed))
            p->states[p->claimed] = LAYER_KEPT;
        else if (image_layer_wanted(im, diff_id, true) ||
                 (im->sweeper && cstr_eq(im->sweeping, diff_id)))
            break;
    }
    p->held_up = p->claimed < p->layer_count;
}

/* One that has a process, if there is such a one. */
static struct image_worker *idle(struct image_worker all[IMAGE_WORKERS])
{
    for (size_t i = 0; i < IMAGE_WORKERS; i++)
        if (!all[i].busy)
            return &all[i];
    return NULL;
}

/* Of layer i and of those on their way. */
static uint64_t bytes_to_come(const struct image_plan *p, size_t i)
{
    uint64_t bytes = 0;
    for (size_t k = 0; k < p->layer_count; k++)
        if (k == i || p->states[k] == LAYER_FETCHING)
            bytes += p->sizes[k];
    return bytes;
}

static int start_fetch(struct image_job *j, size_t i, struct err *err)
{
    struct image_plan *p = j->plan;
    struct image_worker *w = idle(j->sources);
    unsigned char buffer[MESSAGE_BYTES];
    struct imsg_out m;
    if (!w || (!w->child && p->sizes[i] < WORTH_A_FETCHER_BYTES))
        return 0;
    int rc = w->child ? 0 : image_job_start_pull(w, err);
    if (rc == 0)
        rc = image_store_blob_begin(j->images->store, p->diff_ids[i], bytes_to_come(p, i),
                                    &p->layer_fds[i], err);
    if (rc < 0)
        return rc;
    w->busy = true;
    w->layer = i;
    p->states[i] = LAYER_FETCHING;
    imsg_begin(&m, buffer, sizeof buffer, PULL_LAYER, 0);
    imsg_put_cstr(&m, IMAGE_TAG_DIGEST, p->digests[i]);
    imsg_put_cstr(&m, IMAGE_TAG_DIFF_ID, p->diff_ids[i]);
    imsg_put_u64(&m, IMAGE_TAG_SIZE, p->sizes[i]);
    imsg_put_fd(&m, p->layer_fds[i]);
    return image_child_send(w->child, &m, err);
}

static void unpack_message(void *ctx, struct imsg_in *m)
{
    struct image_worker *w = ctx;
    if (m->type != IMAGE_DONE) {
        image_job_role_failed(w->job, m);
        return;
    }
    image_child_end(w->child);
    w->child = NULL;
    w->busy = false;
    w->job->plan->states[w->layer] = LAYER_UNPACKED;
    image_job_advance(w->job);
}

static void unpack_gone(void *ctx)
{
    const struct image_worker *w = ctx;
    image_job_finish(w->job, -E_CLOSED, "the layer unpacking process exited unexpectedly");
}

static int start_unpack(struct image_job *j, size_t i, struct err *err)
{
    struct image_plan *p = j->plan;
    struct image_worker *w = idle(j->unpackers);
    unsigned char buffer[MESSAGE_BYTES];
    struct imsg_out m;
    int dir_fd, list_fd;
    if (!w)
        return 0;
    int rc = image_store_layer_begin(j->images->store, p->diff_ids[i], &dir_fd, err);
    if (rc < 0)
        return rc;
    w->busy = true;
    w->layer = i;
    p->states[i] = LAYER_UNPACKING;
    if ((rc = image_store_layer_list(j->images->store, p->diff_ids[i], &list_fd, err)) == 0) {
        imsg_begin(&m, buffer, sizeof buffer, UNPACK_LAYER, 0);
        imsg_put_cstr(&m, IMAGE_TAG_DIFF_ID, p->diff_ids[i]);
        imsg_put_fd(&m, p->layer_fds[i]);
        imsg_put_fd(&m, dir_fd);
        imsg_put_fd(&m, list_fd);
        rc = image_child_start(j->images, "unpack", unpack_message, unpack_gone, w, &w->child, err);
        if (rc == 0)
            rc = image_child_send(w->child, &m, err);
        fd_close(list_fd);
    }
    fd_close(dir_fd);
    return rc;
}

/* Only if one waits: the task also searches the directory of all layers for garbage. */
static void wake_held_up(struct images *im)
{
    struct image_job *j;
    LIST_EACH (j, &im->active, link)
        if (j->plan && j->plan->held_up)
            loop_defer(im->o.loop, &im->next);
}

static int keep(struct image_job *j, size_t i, struct err *err)
{
    struct image_plan *p = j->plan;
    int rc = image_store_layer_commit(j->images->store, p->diff_ids[i], err);
    if (rc < 0)
        return rc;
    p->states[i] = LAYER_KEPT;
    fd_close(p->layer_fds[i]);
    p->layer_fds[i] = -1;
    wake_held_up(j->images);
    if (j->neighbors)
        image_store_blob_keep(j->images->store, p->diff_ids[i]);
    else
        image_store_blob_remove(j->images->store, p->diff_ids[i]);
    return 0;
}

int image_layers_work(struct image_job *j, struct err *err)
{
    struct image_plan *p = j->plan;
    bool all_kept = true;
    int rc = 0;
    claim(j);
    for (size_t i = 0; rc == 0 && i < p->claimed; i++) {
        if (p->states[i] == LAYER_WANTED)
            rc = start_fetch(j, i, err);
        else if (p->states[i] == LAYER_FETCHED)
            rc = start_unpack(j, i, err);
        else if (p->states[i] == LAYER_UNPACKED && all_kept)
            rc = keep(j, i, err);
        all_kept = all_kept && p->states[i] == LAYER_KEPT;
    }
    return rc < 0 ? rc : all_kept && !p->held_up;
}

void image_layers_abort(struct image_job *j, bool to_resume)
{
    const struct image_plan *p = j->plan;
    for (size_t i = 0; i < p->claimed; i++) {
        if (p->states[i] == LAYER_UNPACKING || p->states[i] == LAYER_UNPACKED)
            image_store_layer_abort(j->images->store, p->diff_ids[i]);
        if (p->layer_fds[i] >= 0 &&
            !(to_resume && fd_size(p->layer_fds[i]) >= WORTH_A_FETCHER_BYTES))
            image_store_blob_remove(j->images->store, p->diff_ids[i]);
    }
}
