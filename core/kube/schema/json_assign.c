/* See json_assign.h. */
#include "kube/schema/json_assign.h"

#include "lib/codec/json_index.h"

/* Moves the members of a container into the result. */
static struct json take_members(struct json *container)
{
    const struct json taken = *container;
    *container =
        (struct json){.type = taken.type, .key = taken.key, .next = taken.next, .list = {0}};
    return taken;
}

static void assign_members(struct arena *a, struct json *to, const struct json *from)
{
    struct json unused = take_members(to);
    CLEANUP_JSON_INDEX struct json_index index = json_index_of(&unused);
    for (const struct json *m = json_first(from); m; m = m->next) {
        struct json *member = json_index_get(&index, m->key);
        if (member) {
            json_index_remove(&index, m->key);
            json_assign(a, member, m);
        } else {
            member = json_clone(a, m);
            if (!member)
                return;
            member->key = arena_str(a, m->key);
        }
        json_append_member(to, member);
    }
}

static void assign_elements(struct arena *a, struct json *to, const struct json *from)
{
    struct json old = take_members(to);
    struct json *unused = json_first(&old);
    for (const struct json *m = json_first(from); m; m = m->next) {
        struct json *element = unused ? unused : json_clone(a, m);
        if (unused) {
            unused = unused->next;
            json_assign(a, element, m);
        }
        json_append(a, to, element);
    }
}

void json_assign(struct arena *a, struct json *to, const struct json *from)
{
    if (to->type == from->type && json_equal(to, from))
        return;
    if (to->type == from->type && to->type == JSON_OBJECT) {
        assign_members(a, to, from);
    } else if (to->type == from->type && to->type == JSON_ARRAY) {
        assign_elements(a, to, from);
    } else {
        struct json *copy = json_clone(a, from);
        if (!copy)
            return;
        copy->key = to->key;
        copy->next = to->next;
        *to = *copy;
    }
}
