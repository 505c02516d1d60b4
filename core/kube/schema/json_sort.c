/* See json_sort.h. A merge sort of each object's list of members. */
#include "kube/schema/json_sort.h"

static struct json *merge(struct json *x, struct json *y)
{
    struct json *first = NULL, **end = &first;
    while (x && y) {
        struct json **least = str_cmp(x->key, y->key) <= 0 ? &x : &y;
        *end = *least;
        end = &(*least)->next;
        *least = *end;
    }
    *end = x ? x : y;
    return first;
}

/* Takes count members, at least one, off the front of *rest. */
static struct json *take_sorted(struct json **rest, uint32_t count)
{
    if (count > 1) {
        struct json *half = take_sorted(rest, count / 2);
        return merge(half, take_sorted(rest, count - count / 2));
    }
    struct json *one = *rest;
    *rest = one->next;
    one->next = NULL;
    return one;
}

void json_sort(struct json *j)
{
    struct json *rest = json_first(j);
    if (rest && json_is(j, JSON_OBJECT))
        j->list.first = take_sorted(&rest, json_count(j));
    for (struct json *m = json_first(j); m; m = m->next) {
        json_sort(m);
        j->list.last = m;
    }
}
