/* Duplicates. See unique.h. */
#include "controlplane/api/kinds/unique.h"

void unique_done(struct unique *u)
{
    map_done(&u->map, NULL);
}

bool unique_add(struct arena *a, struct unique *u, struct str key)
{
    struct str k = key.p ? key : STR("");
    if (map_has(&u->map, k))
        return false;
    a->failed |= map_set(&u->map, k, u, NULL) < 0;
    return true;
}

bool unique_has(const struct unique *u, struct str key)
{
    return map_has(&u->map, key.p ? key : STR(""));
}

struct unique unique_of(struct arena *a, const struct json *list)
{
    struct unique u = {0};
    for (const struct json *m = json_first(list); m; m = m->next)
        a->failed |= map_set(&u.map, json_str(m), NULL, NULL) < 0;
    return u;
}

struct str unique_key(struct arena *a, const struct json *object, const char *const *members)
{
    struct buf key CLEANUP_BUF;
    buf_init(&key, a->cap_bytes);
    for (; *members; members++)
        json_write_string(&key, json_str(json_get(object, *members)));
    a->failed |= key.failed;
    const struct str copy = arena_str(a, buf_str(&key));
    return copy.p ? copy : STR("");
}
