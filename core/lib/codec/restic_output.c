/* See restic_output.h. */
#include "lib/codec/restic_output.h"

#include <stdlib.h>

#include "lib/codec/time.h"

enum { ON_TIME_S = 3600 };
enum { SHORT_ID_BYTES = 8, ID_BYTES = 64, MAX_VERSION = 9999 };

bool restic_is_snapshot_id(struct str text)
{
    uint8_t bytes[ID_BYTES / 2];
    return (text.n == SHORT_ID_BYTES || text.n == ID_BYTES) &&
           hex_decode(bytes, text.n / 2, text) == 0;
}

int64_t restic_output_version(struct str text)
{
    struct str name, major, minor;
    uint64_t high, low;
    if (!str_split(&text, ' ', &name) || !str_is(name, "restic") ||
        !str_split(&text, '.', &major) || !str_split(&text, '.', &minor) ||
        str_to_u64(major, &high) < 0 || str_to_u64(minor, &low) < 0 || high > MAX_VERSION ||
        low > MAX_VERSION)
        return 0;
    return (int64_t)(100 * high + low);
}

static const struct json *object_of(struct arena *a, struct str line)
{
    struct json *object;
    return str_starts(line, STR("{")) && json_parse(a, line, NULL, &object, NULL) == 0 ? object
                                                                                       : NULL;
}

/* With --json, some versions wrap some messages. */
static struct str message_of(struct arena *a, struct str line)
{
    const struct json *object = object_of(a, line);
    struct str text = json_path_str(object, "message"), first = STR("");
    if (!text.n)
        text = json_path_str(object, "error.message");
    if (!text.n)
        text = line;
    return str_split(&text, '\n', &first) ? str_trim(first) : first;
}

/* The last word is often only a count of errors, so the first of them is added. */
struct str restic_output_error(struct arena *a, struct str text)
{
    const struct str prefix = STR("Fatal: ");
    struct str first = STR(""), fatal = STR("");
    for (struct str line; str_split(&text, '\n', &line);) {
        if (first.n && str_find(line, prefix) < 0)
            continue;
        line = message_of(a, line);
        if (str_starts(line, prefix))
            fatal = str_make(line.p + prefix.n, line.n - prefix.n);
        else if (!first.n && !fatal.n)
            first = line;
    }
    return first.n && fatal.n ? arena_join(a, (struct str[]){fatal, STR(": "), first}, 3)
           : fatal.n          ? fatal
                              : first;
}

const struct json *restic_output_summary(struct arena *a, struct str text)
{
    for (struct str line; str_split(&text, '\n', &line);) {
        const struct json *object =
            str_find(line, STR("\"summary\"")) >= 0 ? object_of(a, line) : NULL;
        if (str_is(json_path_str(object, "message_type"), "summary") &&
            restic_is_snapshot_id(json_path_str(object, "snapshot_id")))
            return object;
    }
    return NULL;
}

/* ---- snapshots ---- */

static const struct json *find_tag(const struct json *snapshot, const char *prefix)
{
    const struct json *tag = json_first(json_get(snapshot, "tags"));
    while (tag && !str_starts(json_str(tag), str_of(prefix)))
        tag = tag->next;
    return tag;
}

struct str restic_snapshot_tag(const struct json *snapshot, const char *prefix)
{
    const struct str tag = json_str(find_tag(snapshot, prefix));
    return tag.n ? str_make(tag.p + strlen(prefix), tag.n - strlen(prefix)) : tag;
}

static struct str path_of(const struct json *snapshot)
{
    return json_str(json_first(json_get(snapshot, "paths")));
}

static struct str time_of(const struct json *snapshot)
{
    return restic_snapshot_tag(snapshot, RESTIC_TAG_TIME);
}

static bool is_of_backup(const struct json *snapshot, struct str backup)
{
    return time_of(snapshot).n && str_eq(restic_snapshot_tag(snapshot, RESTIC_TAG_BACKUP), backup);
}

bool restic_snapshot_is_incomplete(const struct json *snapshot)
{
    return find_tag(snapshot, RESTIC_TAG_INCOMPLETE) != NULL;
}

static int64_t seconds_of(struct str time)
{
    return time_text_ms(time, 0) / 1000;
}

static bool is_as_of(const struct json *snapshot, const struct restic_selection *s)
{
    const int64_t read_s = seconds_of(json_path_str(snapshot, "time"));
    const int order = str_cmp(time_of(snapshot), s->max_time);
    if (!s->max_time.n || order > 0)
        return !s->max_time.n;
    return s->allow_late || read_s <= seconds_of(s->max_time) ||
           (order == 0 && !find_tag(snapshot, RESTIC_TAG_RETRY) &&
            read_s <= seconds_of(s->max_time) + ON_TIME_S);
}

static int fail_too_early(const struct json *oldest, struct err *err)
{
    char read[TIME_TEXT];
    time_format(seconds_of(json_path_str(oldest, "time")) * 1000000, read);
    return err_set(err, E_NOT_FOUND,
                   "the oldest backup of that claim is from " STR_FMT
                   ", and its data from %s: choose "
                   "the latter, or a later time",
                   STR_ARG(time_of(oldest)), read);
}

int restic_snapshots_find(const struct json *snapshots, const struct restic_selection *s,
                          const struct json **ret_snapshot, struct err *err)
{
    const struct json *best = NULL, *oldest = NULL;
    for (const struct json *o = json_first(snapshots); o; o = o->next) {
        if (!is_of_backup(o, s->backup) || !str_eq(path_of(o), s->path) ||
            !restic_is_snapshot_id(json_path_str(o, "id")))
            continue;
        if (!oldest || str_cmp(time_of(o), time_of(oldest)) < 0)
            oldest = o;
        if (is_as_of(o, s) && (!best || str_cmp(time_of(o), time_of(best)) > 0))
            best = o;
    }
    if (!oldest)
        return err_set(err, E_NOT_FOUND,
                       "the Backup " STR_FMT " has no backup of that claim in this repository",
                       STR_ARG(s->backup));
    if (!best)
        return fail_too_early(oldest, err);
    *ret_snapshot = best;
    return 0;
}

/* A new claim with a deleted one's name has the same path, but another PersistentVolume. */
static int compare_volumes(const struct json *x, const struct json *y)
{
    const int order = str_cmp(path_of(x), path_of(y));
    return order ? order
                 : str_cmp(restic_snapshot_tag(x, RESTIC_TAG_VOLUME),
                           restic_snapshot_tag(y, RESTIC_TAG_VOLUME));
}

static int by_volume_then_newest(const void *a, const void *b)
{
    const struct json *x = *(const struct json *const *)a, *y = *(const struct json *const *)b;
    const int order = compare_volumes(x, y);
    return order ? order : str_cmp(time_of(y), time_of(x));
}

struct json *restic_snapshots_expired(struct arena *a, const struct json *snapshots,
                                      struct str cluster, struct str backup, int64_t keep)
{
    const struct json **own = arena_alloc(a, (json_count(snapshots) + 1) * sizeof(struct json *));
    struct json *ids = json_new(a, JSON_ARRAY);
    size_t count = 0;
    int64_t times = 0;
    if (!own)
        return NULL;
    for (const struct json *o = json_first(snapshots); o; o = o->next) {
        if (!str_eq(restic_snapshot_tag(o, RESTIC_TAG_CLUSTER), cluster) ||
            !restic_is_snapshot_id(json_path_str(o, "id")))
            continue;
        if (is_of_backup(o, backup))
            own[count++] = o;
        else if (find_tag(o, RESTIC_TAG_UNFINISHED))
            json_append(a, ids, json_new_str(a, json_path_str(o, "id")));
    }
    qsort(own, count, sizeof(struct json *), by_volume_then_newest);
    bool has_complete = false; /* the newest complete one stays: it has what is unreadable since */
    for (size_t i = 0; i < count; i++) {
        const bool complete = !restic_snapshot_is_incomplete(own[i]);
        if (!i || compare_volumes(own[i], own[i - 1])) {
            times = 1;
            has_complete = false;
        } else if (!str_eq(time_of(own[i]), time_of(own[i - 1]))) {
            times++;
        }
        if (times > keep && (has_complete || !complete))
            json_append(a, ids, json_new_str(a, json_path_str(own[i], "id")));
        has_complete |= complete;
    }
    return a->failed ? NULL : ids;
}
