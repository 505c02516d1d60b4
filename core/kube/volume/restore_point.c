/* See restore_point.h. Times are RFC 3339 in UTC and whole seconds, so they compare as texts. */
#include "kube/volume/restore_point.h"

#include "lib/codec/time.h"

enum { ON_TIME_MS = 3600 * 1000 };

static struct str run_of(const struct json *point)
{
    return json_path_str(point, "time");
}

static bool is_of_backup(const struct json *point, const struct json *selection)
{
    return str_eq(json_path_str(point, "backupName"), json_path_str(selection, "backup"));
}

/* Its place in `clusters`, or -1. ret_limit: the last run of it that counts, or "". */
static int rank_of(const struct json *point, const struct json *selection, struct str *ret_limit)
{
    const struct str cluster = json_path_str(point, "cluster");
    const struct json *clusters = json_get(selection, "clusters");
    int rank = 0;
    *ret_limit = STR("");
    if (!clusters)
        return str_eq(cluster, json_path_str(selection, "cluster")) ? 0 : -1;
    for (const struct json *c = json_first(clusters); c; c = c->next, rank++) {
        if (str_eq(json_path_str(c, "cluster"), cluster)) {
            *ret_limit = json_path_str(c, "time");
            return rank;
        }
    }
    return -1;
}

/* A run's own time also selects its first attempt, if that began within an hour. */
static bool is_as_of(const struct json *point, const struct json *selection)
{
    const struct str time = json_path_str(selection, "time");
    const int order = str_cmp(run_of(point), time);
    if (!time.n || order > 0)
        return !time.n;
    const int64_t late_ms =
        time_text_ms(json_path_str(point, "readTime"), 0) - time_text_ms(time, 0);
    return json_path_bool(selection, "allowLate", false) || late_ms <= 0 ||
           (order == 0 && !json_path_bool(point, "retry", false) && late_ms <= ON_TIME_MS);
}

bool restore_point_has_id(const struct json *point, struct str id)
{
    return str_starts(json_path_str(point, "snapshot"), id) ||
           str_starts(json_path_str(point, "original"), id);
}

static int select_by_id(const struct json *points, const struct json *selection,
                        const struct json **ret_point, struct err *err)
{
    const struct str id = json_path_str(selection, "snapshot");
    const struct json *found = NULL;
    for (const struct json *p = json_first(points); p; p = p->next) {
        if (!is_of_backup(p, selection) || !restore_point_has_id(p, id))
            continue;
        if (found && !json_equal(json_get(found, "snapshot"), json_get(p, "snapshot")))
            return err_set(err, E_INVALID,
                           "several snapshots begin with " STR_FMT ": give more digits",
                           STR_ARG(id));
        found = found ? found : p;
    }
    if (!found)
        return err_set(err, E_NOT_FOUND,
                       "the Backup %s has no snapshot " STR_FMT
                       " of that claim: keelson volume points lists them",
                       json_path_cstr(selection, "backup"), STR_ARG(id));
    *ret_point = found;
    return 0;
}

struct search {
    const struct json *own, *other; /* the best of `clusters`, and of the rest */
    int own_rank;
    const struct json *oldest_own, *oldest_other; /* whatever their time */
};

static bool is_newer(const struct json *point, const struct json *than)
{
    return !than || str_cmp(run_of(point), run_of(than)) > 0;
}

static void consider(struct search *s, const struct json *point, const struct json *selection)
{
    struct str limit;
    const int rank = rank_of(point, selection, &limit);
    const struct json **oldest = rank < 0 ? &s->oldest_other : &s->oldest_own;
    if (!*oldest || is_newer(*oldest, point))
        *oldest = point;
    if (!is_as_of(point, selection) || (limit.n && str_cmp(run_of(point), limit) > 0))
        return;
    if (rank < 0) {
        s->other = is_newer(point, s->other) ? point : s->other;
    } else if (!s->own || rank < s->own_rank || (rank == s->own_rank && is_newer(point, s->own))) {
        s->own = point;
        s->own_rank = rank;
    }
}

int restore_point_select(const struct json *points, const struct json *selection,
                         const struct json **ret_point, struct err *err)
{
    struct search s = {0};
    if (json_path_str(selection, "snapshot").n)
        return select_by_id(points, selection, ret_point, err);
    for (const struct json *p = json_first(points); p; p = p->next)
        if (is_of_backup(p, selection))
            consider(&s, p, selection);
    /* Once the file's own history has a backup of the claim, the other clusters are its copies. */
    if (s.oldest_own && json_path_bool(selection, "ofFile", false))
        s.other = NULL;
    if (s.own || s.other) {
        *ret_point = s.own ? s.own : s.other;
        return 0;
    }
    const struct json *oldest = s.oldest_own ? s.oldest_own : s.oldest_other;
    if (!oldest)
        return err_set(err, E_NOT_FOUND,
                       "the Backup %s has no backup of that claim in this repository",
                       json_path_cstr(selection, "backup"));
    return err_set(err, E_NOT_FOUND,
                   "the oldest backup of that claim is from %s, and its data from %s: choose the "
                   "latter, or a later time",
                   json_path_cstr(oldest, "time"), json_path_cstr(oldest, "readTime"));
}

const char *restore_point_reason(const struct json *point, const struct json *selection)
{
    struct str limit;
    const int rank = rank_of(point, selection, &limit);
    if (json_path_str(selection, "snapshot").n)
        return json_path_cstr(selection, "reason");
    if (rank < 0)
        return RESTORE_POINT_OTHER_CLUSTER;
    const bool older = str_cmp(run_of(point), json_path_str(selection, "notBefore")) < 0 ||
                       (rank > 0 && json_path_bool(selection, "ofFile", false));
    return older ? RESTORE_POINT_OLDER : "";
}

const char *restore_point_explain(struct arena *a, const struct json *status)
{
    const struct json *point = json_get(status, "point");
    const struct str reason = json_path_str(status, "reason");
    const char *origin =
        point ? arena_printf(a, "the Backup %s at %s", json_path_cstr(point, "backupName"),
                             json_path_cstr(point, "time"))
              : json_path_cstr(status, "time");
    const char *text = "";
    if (origin && str_is(reason, RESTORE_POINT_OLDER))
        text = arena_printf(a,
                            "the run that was asked for has no backup of the claim, so the data "
                            "is older: it is that of %s",
                            origin);
    else if (origin && reason.n)
        text = arena_printf(a,
                            "the data is that of %s in the cluster %s, which is not known as this "
                            "cluster or one that it was restored from",
                            origin, json_path_cstr(point, "cluster"));
    return text ? text : "";
}
