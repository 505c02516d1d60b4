/* See images.h. */
#include "node/image_store/images.h"

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/base/str_list.h"
#include "node/image_store/image_msg.h"
#include "node/image_store/images_int.h"
#include "lib/port/fd.h"
#include "kube/registry/reference.h"

enum { RESUME_MS = 60 * 60 * 1000 };

static const char *digest_with_prefix(const struct image *i, const char *prefix)
{
    char **const lists[] = {i->repo_digests, i->loaded_digests, NULL};
    for (size_t n = 0; lists[n]; n++)
        for (char **name = lists[n]; *name; name++)
            if (str_starts(str_of(*name), str_of(prefix)))
                return *name;
    return NULL;
}

/* Of several repositories that have the image the one that was asked for. */
static const char *repo_digest(const struct image *i, const char *asked)
{
    struct pull_reference r;
    char prefix[PULL_REFERENCE_BYTES] = "";
    if (asked && pull_reference_parse(asked, &r, NULL) == 0)
        pull_reference_by_digest(&r, r.digest, prefix);
    const char *found = digest_with_prefix(i, prefix);
    if (!found)
        found = digest_with_prefix(i, "");
    return found ? found : "";
}

static bool is_pinned(const struct image *i)
{
    return i->loaded && i->names[0];
}

void images_answer(runtime_image_fn *done, void *ctx, const struct image *i, const char *asked)
{
    const struct runtime_image image = {
        .id = i->id,
        .repo_digest = repo_digest(i, asked),
        .names = (const char *const *)i->names,
        .size_bytes = i->size_bytes,
        .config_json = str_make(i->config, i->config_bytes),
        .pull_records = (const char *const *)i->pull_records,
        .pulled_for_pod = i->pulled_for_pod,
        .pinned = is_pinned(i),
    };
    done(ctx, &(struct runtime_result){0, ""}, &image);
}

static void refuse(runtime_image_fn *done, void *ctx, int rc, const char *message)
{
    const struct runtime_image none = {.id = ""};
    done(ctx, &(struct runtime_result){rc, message}, &none);
}

/* ---- the queue ---- */

/* No image, registry or namespace takes all places, and no namespace all those of a registry.
 * Loads have no name, and one directory. */
static bool has_place(struct images *im, const struct image_job *j)
{
    unsigned all = 0, of_registry = 0, own_of_registry = 0;
    struct image_job *other;
    LIST_EACH (other, &im->active, link) {
        if (j->name ? other->name && cstr_eq(j->name, other->name) : !other->name)
            return false;
        all++;
        of_registry += other->registry == j->registry;
        own_of_registry += other->registry == j->registry && cstr_eq(other->holder.text, j->holder.text);
    }
    return share_allows(IMAGES_AT_ONCE - 1, of_registry, own_of_registry, 1) &&
           share_allows(IMAGES_AT_ONCE, all, share_held(&im->pulls.shares, str_of(j->holder.text)), 1);
}

/* Of the waiting jobs that can start, the first of the smallest holder; or NULL. */
static struct image_job *next_job(struct images *im)
{
    struct image_job *j, *best = NULL;
    uint64_t min_held = UINT64_MAX;
    LIST_EACH (j, &im->waiting, link) {
        const uint64_t held = share_held(&im->pulls.shares, str_of(j->holder.text));
        if (held < min_held && has_place(im, j)) {
            best = j;
            min_held = held;
        }
    }
    return best;
}

/* Short waits are normal, so only a queue that lasts is reported. */
static void report_backlog(void *ctx)
{
    struct images *im = ctx;
    if (im->pulls.shares.used >= IMAGES_AT_ONCE - 2)
        client_pool_report(&im->pulls, NULL);
    loop_timer_set(im->o.loop, &im->backlog, POOL_NOTES_TICK_MS);
}

static void start_next(void *ctx)
{
    struct images *im = ctx;
    struct image_job *j, *next;
    LIST_EACH_SAFE (j, next, &im->active, link)
        if (j->plan && j->plan->held_up)
            image_job_advance(j);
    if (im->tidy_due)
        images_tidy(im, true);
    while ((j = next_job(im))) {
        list_remove(&j->link);
        list_push_back(&im->active, &j->link);
        client_pool_set(&im->pulls, j->holder.text, j->holder.text[0] != 0, &j->claim);
        image_job_start(j);
    }
    if (list_empty(&im->waiting))
        loop_timer_cancel(im->o.loop, &im->backlog);
    else if (!loop_timer_armed(&im->backlog))
        loop_timer_set(im->o.loop, &im->backlog, SHARE_REPORTED_MS);
    images_sweep(im);
}

static struct image_job *enqueue(struct images *im, runtime_image_fn *done, void *ctx)
{
    struct image_job *j = mem_zalloc(sizeof *j);
    if (!j)
        return NULL;
    j->images = im;
    j->archive_fd = j->scratch_fd = -1;
    j->done = done;
    j->ctx = ctx;
    list_push_back(&im->waiting, &j->link);
    loop_defer(im->o.loop, &im->next);
    return j;
}

static void drop(struct image_job *j)
{
    list_remove(&j->link);
    image_job_free(j);
}

/* Unlike str_list_add, this keeps duplicates, and with them the positions. */
static char **copy_records(const char *const *records)
{
    const size_t count = records ? str_list_count((char *const *)records) : 0;
    char **copy = mem_calloc(count + 1, sizeof *copy);
    for (size_t n = 0; copy && n < count; n++)
        if (!(copy[n] = mem_strdup(records[n]))) {
            str_list_free(copy);
            return NULL;
        }
    return copy;
}

void images_pull(struct images *im, const struct runtime_pull *p, runtime_image_fn *done, void *ctx)
{
    struct pull_reference reference;
    struct err err = {0};
    int rc = pull_reference_parse(p->image, &reference, &err);
    if (rc < 0) {
        refuse(done, ctx, rc, err.text);
        return;
    }
    struct image_job *j = enqueue(im, done, ctx);
    if (j) {
        j->name = mem_strdup(p->image);
        if (p->namespace.n)
            j->holder = holder_of_namespace(p->namespace);
        j->max_bytes = p->max_bytes;
        j->registry = str_hash(str_of(reference.registry));
        j->auth = p->auth_json.n ? mem_strndup(p->auth_json.p, p->auth_json.n) : NULL;
        j->neighbors = p->neighbors_json.n ? mem_strndup(p->neighbors_json.p, p->neighbors_json.n) : NULL;
        j->records = copy_records(p->records);
        if (j->name && j->records && (j->auth || !p->auth_json.n))
            return;
        drop(j);
    }
    refuse(done, ctx, -E_NOMEM, "out of memory");
}

void images_load(struct images *im, int fd, runtime_image_fn *done, void *ctx)
{
    struct image_job *j = enqueue(im, done, ctx);
    if (j) {
        j->archive_fd = fd;
        return;
    }
    fd_close(fd);
    refuse(done, ctx, -E_NOMEM, "out of memory");
}

/* ---- what is there ---- */

static const struct image *find(const struct images *im, const char *what)
{
    struct pull_reference r;
    char name[PULL_REFERENCE_BYTES];
    const struct image *i = image_store_find(im->store, what);
    if (i || pull_reference_parse(what, &r, NULL) < 0)
        return i;
    pull_reference_name(&r, name);
    return image_store_find(im->store, name);
}

void images_get(struct images *im, const char *image, runtime_image_fn *done, void *ctx)
{
    const struct image *i = find(im, image);
    char text[400];
    if (i && image_policy_allows(im, i, image)) {
        images_answer(done, ctx, i, image);
        return;
    }
    str_shorten_format(text, sizeof text, "image \"%.300s\" is not present", image);
    refuse(done, ctx, -E_NOT_FOUND, text);
}

struct listing {
    runtime_image_fn *each;
    void *ctx;
    bool failed;
};

static void list_one(void *ctx, const struct image *i)
{
    struct listing *l = ctx;
    char **const lists[] = {i->repo_digests, i->names, i->loaded_digests, NULL};
    const char *first = repo_digest(i, NULL);
    char **names = str_list_new();
    int rc = names ? 0 : -E_NOMEM;
    for (size_t n = 0; lists[n]; n++)
        for (char **name = lists[n]; rc == 0 && *name; name++)
            rc = cstr_eq(*name, first) ? 0 : str_list_add(&names, str_of(*name));
    const struct runtime_image image = {.id = i->id, .repo_digest = first, .names = (const char *const *)names,
                                        .size_bytes = i->size_bytes, .pinned = is_pinned(i)};
    if (rc == 0)
        l->each(l->ctx, &(struct runtime_result){0, ""}, &image);
    l->failed |= rc < 0;
    str_list_free(names);
}

void images_list(struct images *im, runtime_image_fn *each, runtime_done_fn *done, void *ctx)
{
    struct listing l = {each, ctx, false};
    image_store_each(im->store, list_one, &l);
    done(ctx, &(struct runtime_result){l.failed ? -E_NOMEM : 0, l.failed ? "out of memory" : ""});
}

int images_root(struct images *im, const char *id, struct buf *out, struct err *err)
{
    return image_store_root(im->store, id, out, err);
}

struct layer_search {
    struct str repository; /* with its "@" */
    const char *diff_id;
    bool found;
};

static void search_image(void *ctx, const struct image *i)
{
    struct layer_search *s = ctx;
    for (size_t n = 0; i->repo_digests[n]; n++)
        if (str_starts(str_of(i->repo_digests[n]), s->repository))
            for (size_t k = 0; k < i->layer_count; k++)
                s->found |= cstr_eq(i->diff_ids[k], s->diff_id);
}

int images_layer_open(struct images *im, const char *name, int *ret_fd)
{
    const char *at = strchr(name, '@');
    if (!at)
        return -E_NOT_FOUND;
    struct layer_search s = {str_make(name, (size_t)(at + 1 - name)), at + 1, false};
    image_store_each(im->store, search_image, &s);
    return s.found ? image_store_blob_open(im->store, s.diff_id, ret_fd) : -E_NOT_FOUND;
}

/* ---- removal: layers nobody has any more are emptied by a role of their own ---- */

static void sweep_end(struct images *im)
{
    image_child_end(im->sweeper);
    im->sweeper = NULL;
    image_store_layer_abort(im->store, im->sweeping);
    loop_defer(im->o.loop, &im->next);
}

static void sweep_message(void *ctx, struct imsg_in *m)
{
    if (m->type == IMAGE_DONE || m->type == IMAGE_FAILED)
        sweep_end(ctx);
}

static void sweep_gone(void *ctx)
{
    sweep_end(ctx);
}

static bool is_claimed(void *im, const char *diff_id)
{
    return image_layer_wanted(im, diff_id, true);
}

static void sweep(void *ctx)
{
    struct images *im = ctx;
    unsigned char buffer[128];
    struct imsg_out m;
    struct err err = {0};
    char last[IMAGE_DIGEST_TEXT];
    int fd;
    memcpy(last, im->sweeping, sizeof last);
    if (im->sweeper || image_store_next_garbage(im->store, is_claimed, im, im->sweeping, &fd) < 0)
        return;
    if (strcmp(last, im->sweeping) == 0) {
        log_warn("layer %s cannot be removed", last);
        fd_close(fd);
        return;
    }
    imsg_begin(&m, buffer, sizeof buffer, UNPACK_CLEAR, 0);
    imsg_put_fd(&m, fd);
    int rc = image_child_start(im, "unpack", sweep_message, sweep_gone, im, &im->sweeper, &err);
    if (rc == 0)
        rc = image_child_send(im->sweeper, &m, &err);
    if (rc < 0) {
        log_warn("a removed layer stays on disk until the next start: %s", err.text);
        image_child_end(im->sweeper);
        im->sweeper = NULL;
    }
    fd_close(fd);
}

void images_sweep(struct images *im)
{
    loop_defer(im->o.loop, &im->sweep);
}

/* The layer that went last may have come again since. */
static void sweep_anew(struct images *im)
{
    if (!im->sweeper)
        im->sweeping[0] = 0;
    images_sweep(im);
}

void images_tidy(struct images *im, bool now)
{
    if (!now) {
        if (!loop_timer_armed(&im->tidy))
            loop_timer_set(im->o.loop, &im->tidy, RESUME_MS);
        return;
    }
    im->tidy_due = !list_empty(&im->active);
    if (im->tidy_due)
        return;
    loop_timer_cancel(im->o.loop, &im->tidy);
    image_store_tidy(im->store);
    sweep_anew(im);
}

static void tidy(void *ctx)
{
    images_tidy(ctx, true);
}

void images_remove(struct images *im, const char *id, runtime_done_fn *done, void *ctx)
{
    struct err err = {0};
    const struct image *i = find(im, id);
    int rc = i ? 0 : err_set(&err, E_NOT_FOUND, "image \"%.300s\" is not present", id);
    for (size_t n = 0; i && rc == 0 && n < i->layer_count; n++)
        if (image_layer_wanted(im, i->diff_ids[n], false))
            rc = err_set(&err, E_BUSY, "an image that is being pulled uses one of its layers");
    if (rc == 0)
        rc = image_store_remove(im->store, i->id, &err);
    if (rc == 0) {
        sweep_anew(im);
        images_tidy(im, true);
    }
    done(ctx, &(struct runtime_result){rc, rc < 0 ? err.text : ""});
}

/* ---- beginning and end ---- */

int images_new(const struct images_options *o, struct images **ret_images, struct err *err)
{
    struct images *im = mem_zalloc(sizeof *im);
    if (!im)
        return err_set(err, E_NOMEM, "out of memory");
    im->o = *o;
    list_init(&im->waiting);
    list_init(&im->active);
    list_init(&im->children);
    loop_task_init(&im->next, start_next, im);
    loop_task_init(&im->sweep, sweep, im);
    loop_timer_init(&im->tidy, tidy, im);
    loop_timer_init(&im->backlog, report_backlog, im);
    static const struct client_pool_type pulls = {"image pulls", "use smaller images or a faster registry", IMAGES_AT_ONCE, NULL};
    client_pool_init(&im->pulls, &pulls, o->loop, pool_notes_reporter(o->pool_notes));
    im->registries = mem_strdup(o->registries ? o->registries : "[]");
    int rc = im->registries ? image_store_open(o->dir, &im->store, err)
                            : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0) {
        mem_free(im->registries);
        mem_free(im);
        return rc;
    }
    images_sweep(im);
    if (image_store_has_begun(im->store))
        images_tidy(im, false);
    *ret_images = im;
    return 0;
}

void images_free(struct images *im)
{
    if (!im)
        return;
    im->closing = true;
    struct image_job *j;
    while ((j = LIST_FIRST(&im->active, struct image_job, link)))
        image_job_finish(j, -E_CLOSED, "the runtime is stopping");
    while ((j = LIST_FIRST(&im->waiting, struct image_job, link))) {
        refuse(j->done, j->ctx, -E_CLOSED, "the runtime is stopping");
        drop(j);
    }
    struct image_child *c;
    while ((c = LIST_FIRST(&im->children, struct image_child, link)))
        image_child_free(c);
    loop_task_cancel(&im->next);
    loop_task_cancel(&im->sweep);
    loop_timer_cancel(im->o.loop, &im->backlog);
    loop_timer_cancel(im->o.loop, &im->tidy);
    image_store_close(im->store);
    mem_free(im->registries);
    mem_free(im);
}
