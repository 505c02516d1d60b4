/* Objects as YAML, in an arena that lasts for a group of tests. */
#ifndef TESTS_UNIT_HEALTH_FIXTURE_H
#define TESTS_UNIT_HEALTH_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/codec/yaml/yaml.h"

static struct arena arena;

static inline int set_up(void **state)
{
    (void)state;
    arena_init(&arena, 16 << 20);
    return 0;
}

static inline int tear_down(void **state)
{
    (void)state;
    arena_done(&arena);
    return 0;
}

static inline struct json *yaml(const char *text)
{
    struct json *root = NULL;
    struct err err = {0};
    if (yaml_parse(&arena, str_of(text), NULL, &root, NULL, &err) < 0)
        fail_msg("%s: %s", text, err.text);
    return root;
}

/* An empty part expects an empty text. */
static inline void expect_text(const char *text, const char *part)
{
    if (part[0] ? str_find(str_of(text), str_of(part)) < 0 : text[0])
        fail_msg("expected \"%s\", got \"%s\"", part, text);
}

#endif
