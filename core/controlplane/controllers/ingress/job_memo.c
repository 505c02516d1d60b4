/* Indexes and results that last for one job, so that its work grows with the sum of what it reads,
 * and not with the product. */
#include "controlplane/controllers/ingress/routing.h"
#include "lib/codec/json_index.h"

struct json_index *job_index(struct job *j, const struct json *object)
{
    const uintptr_t address = (uintptr_t)object;
    const struct str key = str_make(&address, sizeof address);
    struct json_index *x = map_get(&j->indexes, key);
    if (x || !object || !(x = arena_alloc(j->a, sizeof *x)))
        return x;
    *x = json_index_of(object);
    if (map_set(&j->indexes, key, x, NULL) == 0)
        return x;
    j->a->failed = true;
    return NULL;
}

struct json *job_member(struct job *j, const struct json *object, const char *name)
{
    struct json_index *x = job_index(j, object);
    return x ? json_index_get(x, str_of(name)) : NULL;
}

struct json *job_set_member(struct job *j, struct json *object, const char *name,
                            struct json *value)
{
    struct json_index *x = value ? job_index(j, object) : NULL;
    return x ? json_index_set(x, j->a, str_of(name), value) : NULL;
}

bool job_add_name(struct job *j, struct json *object, const char *name)
{
    return !job_member(j, object, name) &&
           job_set_member(j, object, name, json_new_bool(j->a, true));
}

struct str job_annotation(struct job *j, const char *name)
{
    return json_str(job_member(j, json_path(j->object, "metadata.annotations"), name));
}

void *job_memo(struct job *j, const char *key, size_t size, bool *ret_new)
{
    void *memo = map_get(&j->memos, str_of(key));
    *ret_new = !memo;
    if (!memo && (memo = arena_zalloc(j->a, size)))
        j->a->failed |= map_set(&j->memos, str_of(key), memo, NULL) < 0;
    return j->a->failed ? NULL : memo;
}

const struct json *job_view(struct job *j, enum routing_kind kind, const char *namespace,
                            const char *name)
{
    bool new;
    struct {
        const struct json *object;
    } *memo =
        job_memo(j, job_text(j, "object %d/%s/%s", kind, namespace, name), sizeof *memo, &new);
    if (memo && new)
        memo->object = job_get(j, kind, namespace, name);
    return memo ? memo->object : NULL;
}

static void index_done(void *index)
{
    json_index_done(index);
}

void job_memos_done(struct job *j)
{
    map_done(&j->indexes, index_done);
    map_done(&j->memos, NULL);
}
