/* See step_msg.h. Both ends run the same binary, so a member's tag is its place in these lists. */
#include "lib/ipc/step_msg.h"

#include <stddef.h>

#define ARGUMENT(member) offsetof(struct boot_arguments, member)
#define RESULT(member)   offsetof(struct boot_result, member)
#define COUNT(list)      (sizeof(list) / sizeof((list)[0]))

/* Above those of config_put and of the supervisor, which share these messages. */
enum { TAG_STEP = 192, TAG_SECONDS, TAG_FIRST_TEXT, TAG_FIRST_FLAG = 224 };

static const size_t argument_texts[] = {ARGUMENT(directory), ARGUMENT(path),   ARGUMENT(name),
                                        ARGUMENT(dhcp_name), ARGUMENT(reason), ARGUMENT(settings)};
static const size_t argument_flags[] = {ARGUMENT(on_trial),           ARGUMENT(checked),
                                        ARGUMENT(keep_configuration), ARGUMENT(has_imports),
                                        ARGUMENT(appliance),          ARGUMENT(keep_nodes)};
static const size_t result_texts[] = {RESULT(name), RESULT(path), RESULT(settings), RESULT(problem),
                                      RESULT(details)};
static const size_t result_flags[] = {
    RESULT(in_use),   RESULT(reset),    RESULT(keep_configuration), RESULT(secure_boot),
    RESULT(on_trial), RESULT(repaired), RESULT(provisional),        RESULT(has_nocloud)};

static void put_flags(struct imsg_out *m, const void *from, const size_t *offsets, size_t count)
{
    for (size_t n = 0; n < count; n++)
        if (((const bool *)from)[offsets[n]])
            imsg_put(m, (uint8_t)(TAG_FIRST_FLAG + n), STR(""));
}

static void get_flags(const struct imsg_in *m, void *to, const size_t *offsets, size_t count)
{
    struct str empty;
    for (size_t n = 0; n < count; n++)
        ((bool *)to)[offsets[n]] = imsg_get(m, (uint8_t)(TAG_FIRST_FLAG + n), &empty);
}

void step_arguments_put(struct imsg_out *m, enum boot_step step, const struct boot_arguments *a)
{
    imsg_put_u64(m, TAG_STEP, step);
    put_flags(m, a, argument_flags, COUNT(argument_flags));
    for (size_t n = 0; n < COUNT(argument_texts); n++) {
        const char *text;
        memcpy((void *)&text, (const char *)a + argument_texts[n], sizeof text);
        if (text)
            imsg_put(m, (uint8_t)(TAG_FIRST_TEXT + n), str_make(text, strlen(text) + 1));
    }
}

enum boot_step step_arguments_get(const struct imsg_in *m, struct boot_arguments *ret_arguments)
{
    struct boot_arguments a = {0};
    uint64_t step;
    if (!imsg_get_u64(m, TAG_STEP, &step) || step >= STEP__COUNT)
        return STEP_NONE;
    get_flags(m, &a, argument_flags, COUNT(argument_flags));
    for (size_t n = 0; n < COUNT(argument_texts); n++) {
        struct str text;
        if (!imsg_get(m, (uint8_t)(TAG_FIRST_TEXT + n), &text))
            continue;
        if (!text.n || text.p[text.n - 1])
            return STEP_NONE;
        memcpy((char *)&a + argument_texts[n], (const void *)&text.p, sizeof text.p);
    }
    *ret_arguments = a;
    return (enum boot_step)step;
}

void step_result_put(struct imsg_out *m, const struct boot_result *r)
{
    if (r->seconds)
        imsg_put_u64(m, TAG_SECONDS, r->seconds);
    put_flags(m, r, result_flags, COUNT(result_flags));
    for (size_t n = 0; n < COUNT(result_texts); n++) {
        struct str text;
        memcpy(&text, (const char *)r + result_texts[n], sizeof text);
        if (text.n)
            imsg_put(m, (uint8_t)(TAG_FIRST_TEXT + n), text);
    }
}

void step_result_get(const struct imsg_in *m, struct boot_result *r)
{
    r->has_file = m->fd_count > 0;
    if (!imsg_get_u64(m, TAG_SECONDS, &r->seconds))
        r->seconds = 0;
    get_flags(m, r, result_flags, COUNT(result_flags));
    for (size_t n = 0; n < COUNT(result_texts); n++) {
        struct str text;
        if (!imsg_get(m, (uint8_t)(TAG_FIRST_TEXT + n), &text))
            text = STR("");
        memcpy((char *)r + result_texts[n], &text, sizeof text);
    }
}
