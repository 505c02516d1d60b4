/* See record.h. */
#include "controlplane/backup/record.h"

#include <stdlib.h>

#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

struct merge {
    const struct backup_record_input *in;
    struct arena *a;
    struct backup_record record;
    struct map by_name; /* of the entries */
    int64_t created_s;
};

/* ---- holders ---- */

bool backup_entry_has_holder(const struct backup_entry *e, struct str member)
{
    for (const struct json *h = json_first(json_get(e->json, "holders")); h; h = h->next)
        if (str_eq(json_str(h), member))
            return true;
    return false;
}

/* A member that has not reported yet may have any name. */
static bool may_be_member(const struct merge *m, struct str name)
{
    for (const struct json *x = json_first(m->in->members); x; x = x->next)
        if (!json_path_str(x, "name").n || str_eq(json_path_str(x, "name"), name))
            return true;
    return false;
}

static void update_holders(struct merge *m, struct backup_entry *e, bool holds)
{
    if (!m->in->has_holders)
        return;
    struct json *holders = json_new(m->a, JSON_ARRAY);
    for (const struct json *h = json_first(json_get(e->json, "holders")); h; h = h->next) {
        const bool own = str_is(json_str(h), m->in->node_name);
        if (!own && m->in->prune && !may_be_member(m, json_str(h)))
            m->record.pruned = true;
        else if (!own || holds)
            json_append(m->a, holders, json_new_str(m->a, json_str(h)));
    }
    if (holds && !backup_entry_has_holder(e, str_of(m->in->node_name)))
        json_append(m->a, holders, json_new_cstr(m->a, m->in->node_name));
    if (json_count(holders))
        json_set(m->a, e->json, "holders", holders);
    else
        json_remove(e->json, "holders");
}

/* ---- entries ---- */

static void describe(struct merge *m, struct backup_entry *e, const struct backup_file *f,
                     bool with_digest)
{
    char time[TIME_TEXT];
    time_format(f->time_s * 1000000, time);
    e->file = *f;
    json_set_cstr(m->a, e->json, "name", f->name);
    json_set_i64(m->a, e->json, "revision", f->revision);
    json_set_i64(m->a, e->json, "sizeBytes", (int64_t)f->size_bytes);
    json_set_cstr(m->a, e->json, "time", time);
    if (with_digest)
        json_set_cstr(m->a, e->json, "sha256", f->sha256);
    else
        e->file.sha256[0] = 0;
}

/* A status that was copied from another object may name files that are not this Backup's. */
static int read_entry(struct merge *m, const struct json *j)
{
    struct backup_entry *e = &m->record.entries[m->record.count];
    struct backup_file *f = &e->file;
    if (!str_copy(f->name, sizeof f->name, json_path_str(j, "name")) ||
        !str_copy(f->sha256, sizeof f->sha256, json_path_str(j, "sha256")) ||
        !backup_file_time(f->name, &f->time_s) || f->time_s < m->created_s ||
        !str_eq(backup_file_owner(f->name), json_path_str(m->in->backup, "metadata.name")) ||
        map_get(&m->by_name, str_of(f->name)))
        return 0;
    f->revision = json_path_i64(j, "revision", 0);
    f->size_bytes = (uint64_t)json_path_i64(j, "sizeBytes", 0);
    e->json = json_clone(m->a, j);
    m->record.count++;
    return map_set(&m->by_name, str_of(f->name), e, NULL);
}

static bool is_of_predecessor(const struct merge *m, const struct backup_file *f)
{
    return f->time_s < m->created_s ||
           (f->time_s == m->created_s && f->revision < m->in->create_revision);
}

static void add_local_file(struct merge *m, const struct backup_file *f)
{
    struct backup_entry *e = map_get(&m->by_name, str_of(f->name));
    if (is_of_predecessor(m, f) && (!e || e->file.revision != f->revision)) {
        m->record.obsolete = f;
        return;
    }
    if (f->damaged)
        return;
    if (!e) {
        e = &m->record.entries[m->record.count++];
        e->json = json_new(m->a, JSON_OBJECT);
        describe(m, e, f, m->in->has_holders);
    }
    if (!e->file.sha256[0] || cstr_eq(e->file.sha256, f->sha256))
        e->held = f;
}

/* Chooses among the members' files of release 0.3.0: the recorded one, or of a Backup that runs
 * once the earliest, because a member that joined later wrote its own state under that name. */
static void choose_digest(struct merge *m, struct backup_entry *e)
{
    if (e->file.time_s == m->created_s && e->held->revision < e->file.revision)
        describe(m, e, e->held, false);
    if (e->held->revision != e->file.revision || e->held->size_bytes != e->file.size_bytes)
        return;
    for (const struct json *x = json_first(m->in->members); x; x = x->next)
        if (!backup_entry_has_holder(e, json_path_str(x, "name")))
            return;
    describe(m, e, e->held, true);
    json_remove(e->json, "holders");
    update_holders(m, e, true);
}

/* ---- retention ---- */

/* A revision that the store has not reached is from before the store was restored. */
static int newest_first(const void *left, const void *right, void *ctx)
{
    const struct backup_file *l = &((const struct backup_entry *)left)->file;
    const struct backup_file *r = &((const struct backup_entry *)right)->file;
    const int64_t max = ((const struct merge *)ctx)->in->store_revision;
    if ((l->revision > max) != (r->revision > max))
        return l->revision > max ? 1 : -1;
    if (l->revision != r->revision)
        return l->revision < r->revision ? 1 : -1;
    return strcmp(r->name, l->name);
}

/* It stays until the leader has made a newer one current. */
static bool is_current(const struct merge *m, const struct backup_entry *e)
{
    return e->file.time_s * 1000 == time_text_ms(json_path_str(m->in->backup, "status.time"), -1);
}

/* Whether the entry stays in the record. */
static bool apply_share(struct merge *m, struct backup_entry *e, uint64_t bytes)
{
    e->wanted =
        !m->record.newest || !m->in->max_bytes || bytes <= m->in->max_bytes || is_current(m, e);
    if (e->wanted || !e->held || !m->record.newest->held)
        return true;
    e->held = NULL;
    update_holders(m, e, false);
    return json_get(e->json, "holders") != NULL;
}

static void retain(struct merge *m)
{
    struct backup_record *r = &m->record;
    const int64_t keep = json_path_i64(m->in->backup, "spec.keep", 1);
    const size_t count = r->count;
    int64_t kept = 0, lost = 0;
    uint64_t bytes = 0;
    r->count = 0;
    for (size_t i = 0; i < count; i++) {
        struct backup_entry e = r->entries[i];
        if (kept && kept >= keep && !is_current(m, &e))
            continue;
        update_holders(m, &e, e.held != NULL);
        if (e.held && m->in->has_holders && !e.file.sha256[0])
            choose_digest(m, &e);
        e.lost = m->in->has_holders ? !json_get(e.json, "holders")
                                    : !e.held && json_count(m->in->members) == 1;
        bytes += e.lost ? 0 : e.file.size_bytes;
        if (!apply_share(m, &e, bytes) || (e.lost && ++lost > keep))
            continue;
        if (!e.lost && !kept++)
            r->newest = &r->entries[r->count];
        r->entries[r->count++] = e;
    }
}

/* A member keeps an old file until it has one in its place, and likewise a wrong copy. */
static int find_obsolete(struct merge *m)
{
    struct backup_record *r = &m->record;
    size_t wanted = 0, intact = 0;
    int rc = 0;
    map_done(&m->by_name, NULL);
    map_init(&m->by_name);
    for (size_t i = 0; i < r->count && rc == 0; i++) {
        struct backup_entry *e = &r->entries[i];
        wanted += e->wanted && !e->lost;
        if (e->wanted || e->held)
            rc = map_set(&m->by_name, str_of(e->file.name), e, NULL);
    }
    for (size_t i = 0; i < m->in->file_count; i++)
        intact += !m->in->files[i]->damaged;
    for (size_t i = m->in->file_count; !r->obsolete && i > 0; i--) {
        const struct backup_file *f = m->in->files[i - 1];
        if (!map_get(&m->by_name, str_of(f->name)) && intact > (f->damaged ? 0 : wanted))
            r->obsolete = f;
    }
    return rc;
}

static int merge(struct merge *m)
{
    const struct json *files = json_path(m->in->backup, "status.files");
    struct backup_record *r = &m->record;
    r->entries =
        arena_zalloc(m->a, (json_count(files) + m->in->file_count + 1) * sizeof *r->entries);
    if (!r->entries)
        return -E_NOMEM;
    for (const struct json *j = json_first(files); j; j = j->next)
        if (read_entry(m, j) < 0)
            return -E_NOMEM;
    for (size_t i = 0; i < m->in->file_count; i++)
        add_local_file(m, m->in->files[i]);
    if (m->a->failed)
        return -E_NOMEM;
    qsort_r(r->entries, r->count, sizeof *r->entries, newest_first, m);
    retain(m);
    return m->a->failed ? -E_NOMEM : find_obsolete(m);
}

int backup_record_merge(const struct backup_record_input *in, struct arena *a,
                        struct backup_record *ret_record)
{
    struct merge m = {.in = in, .a = a};
    m.created_s = time_text_ms(json_path_str(in->backup, "metadata.creationTimestamp"), 0) / 1000;
    map_init(&m.by_name);
    const int rc = merge(&m);
    map_done(&m.by_name, NULL);
    if (rc == 0)
        *ret_record = m.record;
    return rc;
}
