/* See restic_listing.h. */
#include "lib/codec/restic_listing.h"

#include "lib/base/map.h"
#include "lib/codec/json_lazy.h"
#include "lib/codec/restic_output.h"
#include "lib/codec/time.h"

enum {
    PIECE_BYTES = 64 * 1024,
    MAX_ELEMENT_BYTES = 1024 * 1024,
    MAX_TREE_BYTES = 64 * MAX_ELEMENT_BYTES,
};

/* ---- snapshots ---- */

void restic_listing_init(struct restic_listing *l, size_t max_bytes)
{
    *l = (struct restic_listing){0};
    arena_init(&l->arena, max_bytes);
}

void restic_listing_done(struct restic_listing *l)
{
    arena_done(&l->arena);
}

static const struct json *find_tag(const struct json *snapshot, const char *prefix)
{
    const struct json *tag = json_first(json_get(snapshot, "tags"));
    while (tag && !str_starts(json_str(tag), str_of(prefix)))
        tag = tag->next;
    return tag;
}

static struct str tag_value(const struct json *snapshot, const char *prefix)
{
    const struct str tag = json_str(find_tag(snapshot, prefix));
    return tag.n ? str_make(tag.p + strlen(prefix), tag.n - strlen(prefix)) : tag;
}

/* `restic rewrite` and `restic repair` also set `original`, but they change the files. */
static struct str replaced_id(const struct json *snapshot)
{
    const struct str id = json_path_str(snapshot, "original");
    const bool is_commit =
        restic_is_snapshot_id(id) && str_find(tag_value(snapshot, RESTIC_TAG_COMMITS),
                                              str_make(id.p, RESTIC_SHORT_ID_BYTES)) >= 0;
    return is_commit ? id : STR("");
}

/* Its texts point into o. */
static struct restic_snapshot read_snapshot(const struct json *o)
{
    struct str attempt = tag_value(o, RESTIC_TAG_ATTEMPT);
    struct restic_snapshot s = {.id = json_path_str(o, "id"),
                                .original = replaced_id(o),
                                .path = json_str(json_at(json_get(o, "paths"), 0)),
                                .second_path = json_str(json_at(json_get(o, "paths"), 1)),
                                .volume = tag_value(o, RESTIC_TAG_VOLUME),
                                .cluster = tag_value(o, RESTIC_TAG_CLUSTER),
                                .backup = tag_value(o, RESTIC_TAG_BACKUP),
                                .time = tag_value(o, RESTIC_TAG_TIME),
                                .attempt_id = json_path_str(o, "time"),
                                .read_s = time_text_ms(json_path_str(o, "time"), 0) / 1000,
                                .unfinished = find_tag(o, RESTIC_TAG_UNFINISHED) != NULL,
                                .incomplete = find_tag(o, RESTIC_TAG_INCOMPLETE) != NULL,
                                .retry = find_tag(o, RESTIC_TAG_RETRY) != NULL};
    s.committed = s.backup.n && s.time.n;
    if (!s.committed)
        s.backup = s.time = STR("");
    if (attempt.n && str_split(&attempt, '/', &s.attempt_id) && !s.committed &&
        str_split(&attempt, '/', &s.backup))
        str_split(&attempt, '/', &s.time);
    return s;
}

/* restic sorts by time, so many texts are those of the snapshot before. */
static void keep(struct arena *a, struct str *text, struct str before)
{
    *text = before.p && str_eq(*text, before) ? before : arena_str(a, *text);
}

int restic_listing_add(struct restic_listing *l, const struct json *snapshot)
{
    struct arena *a = &l->arena;
    if (!restic_is_snapshot_id(json_path_str(snapshot, "id")))
        return 0;
    struct restic_snapshot *s = arena_alloc(a, sizeof *s);
    if (!s)
        return -E_NOMEM;
    *s = read_snapshot(snapshot);
    const struct restic_snapshot *before = l->first ? l->first : &(struct restic_snapshot){0};
    keep(a, &s->id, before->id);
    keep(a, &s->original, before->original);
    keep(a, &s->path, before->path);
    keep(a, &s->second_path, before->second_path);
    keep(a, &s->volume, before->volume);
    keep(a, &s->cluster, before->cluster);
    keep(a, &s->backup, before->backup);
    keep(a, &s->time, before->time);
    keep(a, &s->attempt_id, before->attempt_id);
    if (a->failed)
        return -E_NOMEM;
    s->next = l->first;
    l->first = s;
    l->count++;
    return 0;
}

int restic_listing_remove(struct restic_listing *l, const struct json *ids)
{
    struct map gone = {0};
    int rc = 0;
    for (const struct json *id = json_first(ids); id && rc == 0; id = id->next)
        rc = map_set(&gone, json_str(id), l, NULL);
    for (struct restic_snapshot **at = &l->first; *at && rc == 0;) {
        if (map_has(&gone, (*at)->id)) {
            *at = (*at)->next;
            l->count--;
        } else {
            at = &(*at)->next;
        }
    }
    map_done(&gone, NULL);
    return rc;
}

/* ---- the stream ---- */

static int add_element(struct restic_listing *l, struct str text)
{
    CLEANUP_ARENA struct arena a;
    struct json *snapshot;
    arena_init(&a, MAX_TREE_BYTES);
    if (text.n > MAX_ELEMENT_BYTES)
        return -E_SYNTAX;
    const int rc = json_parse(&a, text, &json_options_trusted, &snapshot, NULL);
    if (rc < 0)
        return rc == -E_NOMEM ? rc : -E_SYNTAX;
    return restic_listing_add(l, snapshot);
}

/* Returns how many bytes it has taken: 0 if an element is not whole yet. */
static size_t take_token(struct restic_listing_reader *r, struct str text)
{
    const char c = text.p[0];
    const bool is_first = r->expects == RESTIC_LISTING_FIRST_ELEMENT;
    if (c == '{' && (is_first || r->expects == RESTIC_LISTING_ELEMENT)) {
        const size_t size = json_container_size(text);
        if (size) {
            r->rc = add_element(r->listing, str_make(text.p, size));
            r->expects = RESTIC_LISTING_SEPARATOR;
        }
        return size;
    }
    if (c == '[' && r->expects == RESTIC_LISTING_START)
        r->expects = RESTIC_LISTING_FIRST_ELEMENT;
    else if (c == ',' && r->expects == RESTIC_LISTING_SEPARATOR)
        r->expects = RESTIC_LISTING_ELEMENT;
    else if (c == ']' && (is_first || r->expects == RESTIC_LISTING_SEPARATOR))
        r->expects = RESTIC_LISTING_END;
    else if (c != ' ' && c != '\t' && c != '\r' && c != '\n')
        r->rc = -E_SYNTAX;
    return 1;
}

void restic_listing_reader_init(struct restic_listing_reader *r, struct restic_listing *l)
{
    *r = (struct restic_listing_reader){.listing = l};
    buf_init(&r->pending, MAX_ELEMENT_BYTES + 2 * PIECE_BYTES);
}

void restic_listing_reader_feed(struct restic_listing_reader *r, struct str bytes)
{
    for (size_t at = 0; at < bytes.n && r->rc == 0; at += PIECE_BYTES) {
        const size_t left = bytes.n - at;
        buf_append(&r->pending, bytes.p + at, left < PIECE_BYTES ? left : PIECE_BYTES);
        if (r->pending.failed)
            r->rc = -E_NOMEM;
        for (size_t n;
             r->rc == 0 && buf_len(&r->pending) && (n = take_token(r, buf_str(&r->pending)));)
            buf_consume(&r->pending, n);
        if (r->rc == 0 && buf_len(&r->pending) > MAX_ELEMENT_BYTES)
            r->rc = -E_SYNTAX;
    }
}

int restic_listing_reader_finish(struct restic_listing_reader *r)
{
    buf_done(&r->pending);
    return r->rc == 0 && r->expects != RESTIC_LISTING_END ? -E_SYNTAX : r->rc;
}
