/* A running node for each test, and short ways to put pods on it. */
#ifndef TESTS_RESOURCES_FIXTURE_H
#define TESTS_RESOURCES_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fake_world.h"

#define TICK_MS           10000LL
#define MIB               (1LL << 20)
#define GIB               (1LL << 30)
#define T(f)              cmocka_unit_test_setup_teardown(f, setup, teardown)
#define STATUS(pod, path) api_text(&w, &a, "pods", "default", pod, "status." path)
#define NODE(path)        api_text(&w, &a, "nodes", "", "n1", "status." path)

static struct world w;
static struct arena a;

static inline int setup(void **state)
{
    (void)state;
    world_init(&w);
    arena_init(&a, 1 << 26);
    world_start_node(&w);
    world_run(&w, 2000);
    return 0;
}

static inline int teardown(void **state)
{
    (void)state;
    world_done(&w);
    arena_done(&a);
    return mem_live_count() == 0 ? 0 : -1;
}

/* JSON is written with ' here. */
static inline const char *quoted(const char *text)
{
    char *copy = arena_strdup(&a, text);
    for (char *at = strchr(copy, '\''); at; at = strchr(at, '\''))
        *at = '"';
    return copy;
}

/* Pod, container and image have the one name. */
static inline void run(const char *name, const char *spec, const char *container)
{
    api_put_pod(&w, name,
                quoted(arena_printf(&a, "%s'containers':[{'name':'%s','image':'%s'%s}]", spec, name,
                                    name, container)));
    world_run(&w, 200);
}

static inline void change(const char *name, const char *old, const char *new)
{
    api_replace(&w, &a, "pods", "default", name, old, new);
    world_run(&w, 500);
}

static inline bool says(const char *name, const char *text)
{
    return strstr(api_get(&w, "pods", "default", name), text) != NULL;
}

/* The kubelet starts again, with these members of `pods` in keelson.yaml. */
static inline void configure(const char *pods)
{
    struct json *settings = NULL;
    const char *text = quoted(arena_printf(&a, "{'pods':{%s}}", pods));
    assert_int_equal(json_parse(&a, str_of(text), NULL, &settings, NULL), 0);
    w.settings = settings;
    world_restart_node(&w);
    world_run(&w, 100);
}

#endif
