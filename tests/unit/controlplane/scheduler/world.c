/* See world.h. */
#include "world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>

void world_init(struct world *w)
{
    struct err err = {0};
    *w = (struct world){0};
    arena_init(&w->arena, 1 << 30);
    assert_int_equal(sched_state_init(&w->state), 0);
    assert_int_equal(sched_profile_init(&w->profile, NULL, &w->host, &err), 0);
}

void world_done(struct world *w)
{
    sched_profile_done(&w->profile);
    sched_state_done(&w->state);
    arena_done(&w->arena);
}

static struct json *parse(struct world *w, const char *format, va_list args)
{
    static char text[1 << 16];
    struct json *j = NULL;
    struct err err = {0};
    assert_true(vsnprintf(text, sizeof text, format, args) < (int)sizeof text);
    if (json_parse(&w->arena, str_of(text), NULL, &j, &err) < 0)
        fail_msg("%s in %s", err.text, text);
    return j;
}

struct json *world_json(struct world *w, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    struct json *j = parse(w, format, args);
    va_end(args);
    return j;
}

void world_node(struct world *w, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    sched_state_node(&w->state, parse(w, format, args), false);
    va_end(args);
}

void world_namespace(struct world *w, const char *name, const char *labels)
{
    sched_state_namespace(&w->state, world_json(w, "{\"metadata\":{\"name\":\"%s\",\"labels\":%s}}", name, labels),
                          false);
}

void world_tell(struct world *w, const struct json *pod, bool deleted)
{
    struct sched_class *class = deleted ? NULL : sched_state_class(&w->state, pod);
    struct sched_moved moved = sched_state_pod(&w->state, pod, class, deleted);
    sched_class_unref(&w->state, moved.class);
    sched_class_unref(&w->state, class);
}

void world_pod(struct world *w, const char *uid, const char *node, const char *meta, const char *spec)
{
    const char *ns = strstr(meta, "\"namespace\"") ? "" : "\"namespace\":\"default\",";
    world_tell(w, world_json(w, "{\"metadata\":{%s\"name\":\"%s\",\"uid\":\"%s\"%s%s},\"spec\":{\"nodeName\":\"%s\"%s%s}}",
                             ns, uid, uid, meta[0] ? "," : "", meta, node, spec[0] ? "," : "", spec), false);
}

void world_pod_gone(struct world *w, const char *uid)
{
    world_tell(w, world_json(w, "{\"metadata\":{\"uid\":\"%s\"}}", uid), true);
}

static void name_victims(const struct sched_preemption *p, char *ret_victims, size_t size)
{
    size_t at = (size_t)snprintf(ret_victims, size, "%s:", p->node->name);
    for (size_t i = 0; i < p->count && at < size; i++)
        at += (size_t)snprintf(ret_victims + at, size - at, " %s", p->victims[i]->uid);
}

const char *world_place(struct world *w, const struct json *pod, char why[SCHED_MESSAGE], char *ret_victims,
                        size_t size)
{
    struct sched_cycle cycle;
    struct sched_choice choice;
    struct sched_preemption p = {0};
    struct arena a CLEANUP_ARENA;
    struct buf text CLEANUP_BUF, preemption CLEANUP_BUF;
    struct sched_class *class = sched_class_get(&w->state, pod);
    struct sched_pod about = {"default", "p", json_path_cstr(pod, "metadata.uid"), class};
    assert_non_null(class);
    arena_init(&a, 64 << 20);
    buf_init(&text, SCHED_MESSAGE);
    buf_init(&preemption, SCHED_MESSAGE);
    sched_cycle_init(&cycle, &w->profile, &w->state, &about, &a);
    sched_choose(&cycle, NULL, &choice);
    if (!choice.node) {
        sched_explain(&cycle, &choice.reasons, w->state.known_count, &text);
        sched_preempt(&cycle, &choice, NULL, &p, &preemption);
        if (p.node && ret_victims)
            name_victims(&p, ret_victims, size);
        if (buf_len(&preemption))
            buf_printf(&text, " preemption: %s", buf_cstr(&preemption));
        if (why)
            str_copy(why, SCHED_MESSAGE, buf_str(&text));
    }
    assert_false(a.failed);
    sched_class_unref(&w->state, class);
    return choice.node ? choice.node->name : NULL;
}

const char *world_choose(struct world *w, const char *meta, const char *spec, char why[SCHED_MESSAGE])
{
    return world_place(w, world_json(w, "{\"metadata\":{\"name\":\"p\",\"namespace\":\"default\",\"uid\":\"p%u\"%s%s},\"spec\":{%s}}",
                                     w->pods++, meta[0] ? "," : "", meta, spec), why, NULL, 0);
}
