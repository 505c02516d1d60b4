/* A pull whose name resolves to an image that the node already has from the same repository. */
#include "lib/base/str_buffer.h"
#include "node/image_store/image_msg.h"
#include "node/image_store/images_int.h"

enum { OFFER_BYTES = 16 * 1024 };

struct offer {
    char prefix[PULL_REFERENCE_BYTES]; /* "registry/repository@" */
    struct buf digests;
};

/* An image that does not fit costs only a GET of its manifest. */
static void add_digests(void *ctx, const struct image *i)
{
    struct offer *o = ctx;
    for (char *const *name = i->repo_digests; *name; name++)
        if (str_starts(str_of(*name), str_of(o->prefix)) &&
            buf_len(&o->digests) + PULL_DIGEST_BYTES + 1 < OFFER_BYTES)
            buf_printf(&o->digests, "%s ", *name + strlen(o->prefix));
}

/* Signatures are verified by every pull, which needs the manifests. */
static bool may_be_present(const struct image_job *j, struct pull_reference *ret_reference)
{
    char mark[PULL_DIGEST_BYTES];
    return j->name && !j->plan && !image_policy_keys(j->images, j->name, mark) &&
           pull_reference_parse(j->name, ret_reference, NULL) == 0;
}

void image_present_offer(const struct image_job *j, struct imsg_out *m)
{
    const struct image_store *store = j->images->store;
    struct pull_reference reference;
    char name[PULL_REFERENCE_BYTES];
    struct offer o;
    if (!may_be_present(j, &reference))
        return;
    pull_reference_by_digest(&reference, "", o.prefix);
    pull_reference_name(&reference, name);
    buf_init(&o.digests, OFFER_BYTES);
    const struct image *likeliest = image_store_find(store, name);
    if (likeliest)
        add_digests(&o, likeliest);
    image_store_each(store, add_digests, &o);
    imsg_put(m, IMAGE_TAG_PRESENT, buf_str(&o.digests));
    buf_done(&o.digests);
}

static int add_name_and_record(struct image_job *j, const struct image *i,
                               const struct pull_reference *reference, uint64_t login,
                               struct err *err)
{
    char name[PULL_REFERENCE_BYTES];
    char *const names[] = {name, NULL};
    pull_reference_name(reference, name);
    memcpy(j->loaded, i->id, sizeof j->loaded);
    const struct image_addition add = {
        .id = j->loaded,
        .names = image_store_find(j->images->store, name) == i ? NULL : names,
        .pull_record = image_job_record(j, i, login),
    };
    return add.names || add.pull_record ? image_store_put(j->images->store, &add, err) : 0;
}

void image_present_accept(struct image_job *j, const struct imsg_in *m)
{
    struct pull_reference reference;
    char digest[PULL_DIGEST_BYTES], repo_digest[PULL_REFERENCE_BYTES];
    struct err err = {0};
    struct str text;
    uint64_t login;
    if (!may_be_present(j, &reference) || !imsg_get(m, IMAGE_TAG_DIGEST, &text) ||
        !imsg_get_u64(m, IMAGE_TAG_LOGIN, &login) || !pull_digest_ok(text) ||
        (reference.digest[0] && !str_is(text, reference.digest))) {
        image_job_finish(j, -E_SYNTAX, "an image that was not requested");
        return;
    }
    STR_MUST_COPY(digest, sizeof digest, text);
    pull_reference_by_digest(&reference, digest, repo_digest);
    const struct image *i = image_store_find(j->images->store, repo_digest);
    if (i) {
        image_job_finish(j, add_name_and_record(j, i, &reference, login, &err), err.text);
        return;
    }
    /* It was removed meanwhile, and will not be offered again. */
    image_child_end(j->sources[0].child);
    j->sources[0].child = NULL;
    int rc = image_job_start_pull(&j->sources[0], &err);
    if (rc < 0)
        image_job_finish(j, rc, err.text);
}
