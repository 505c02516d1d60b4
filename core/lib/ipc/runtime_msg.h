/*
 * The rows of runtime_calls.h as messages. A row NAME has the type RUNTIME_MSG_NAME, and a struct
 * runtime_NAME_arguments with a member for each parameter. The parts of a response, and the
 * response, repeat the ID of their call; other messages have the ID 0.
 */
#ifndef LINK_RUNTIME_MSG_H
#define LINK_RUNTIME_MSG_H

#include "lib/ipc/imsg.h"
#include "lib/ipc/runtime_calls.h"

/* clang-format off */

/* Expands M(context, type, name, ...) for each of a row's parameters. */
#define EACH_PARAMETER(M, c, ...) __VA_OPT__(EACH_1(M, c, __VA_ARGS__))
#define EACH_1(M, c, p, ...) EACH_CALL(M, c, EACH_OPEN p) __VA_OPT__(EACH_2(M, c, __VA_ARGS__))
#define EACH_2(M, c, p, ...) EACH_CALL(M, c, EACH_OPEN p) __VA_OPT__(EACH_3(M, c, __VA_ARGS__))
#define EACH_3(M, c, p, ...) EACH_CALL(M, c, EACH_OPEN p) __VA_OPT__(EACH_4(M, c, __VA_ARGS__))
#define EACH_4(M, c, p, ...) EACH_CALL(M, c, EACH_OPEN p) __VA_OPT__(EACH_5(M, c, __VA_ARGS__))
#define EACH_5(M, c, p, ...) EACH_CALL(M, c, EACH_OPEN p) __VA_OPT__(EACH_6(M, c, __VA_ARGS__))
#define EACH_6(M, c, p, ...) EACH_CALL(M, c, EACH_OPEN p) __VA_OPT__(EACH_7(M, c, __VA_ARGS__))
#define EACH_7(M, c, p)      EACH_CALL(M, c, EACH_OPEN p)
#define EACH_CALL(M, ...)    M(__VA_ARGS__)
#define EACH_OPEN(...)       __VA_ARGS__

#define AS_PARAMETER(c, type, name, ...)   , type name
#define AS_MEMBER(c, type, name, ...)      type name;
#define AS_INITIALIZER(c, type, name, ...) .name = name,
#define AS_VALUE(from, type, name, ...)    , (from).name

/* What follows a function's first parameter, and in a call of it, its first argument. */
#define PARAMETERS(...)   EACH_PARAMETER(AS_PARAMETER, , __VA_ARGS__)
#define VALUES(from, ...) EACH_PARAMETER(AS_VALUE, from, __VA_ARGS__)
/* In such a function, a pointer to a struct that has its parameters. */
#define GATHER(type, ...) (&(struct type){EACH_PARAMETER(AS_INITIALIZER, , __VA_ARGS__)})

/* X(name, parameters) for all that the runtime sends. */
#define RUNTIME_REPLIES(X) \
    RUNTIME_RESPONSES(X) RUNTIME_PARTS(X) RUNTIME_STATE_PARTS(X) RUNTIME_EVENTS(X)

enum runtime_msg_type {
    RUNTIME_NOTHING, /* ignored */
#define X(name, ...) RUNTIME_MSG_##name,
    RUNTIME_CALLS(X)
    RUNTIME_REPLIES(X)
#undef X
    RUNTIME_MSG__COUNT
};

#define X(name, ...) struct runtime_##name##_arguments { EACH_PARAMETER(AS_MEMBER, , __VA_ARGS__) };
#define CALL(name, callbacks, ...) X(name, __VA_ARGS__)
RUNTIME_CALLS(CALL)
RUNTIME_REPLIES(X)
#undef CALL
#undef X

union runtime_arguments {
#define X(name, ...) struct runtime_##name##_arguments name;
    RUNTIME_CALLS(X)
    RUNTIME_REPLIES(X)
#undef X
};

/* Those of one call; the others are NULL. */
struct runtime_callbacks {
#define X(name, ...) void (*name)(void *ctx PARAMETERS(__VA_ARGS__));
    RUNTIME_RESPONSES(X)
    RUNTIME_PARTS(X)
#undef X
    const struct runtime_state_fns *state;
    void *ctx;
};

/* clang-format on */

enum runtime_msg_tag {
    RT_ARGUMENTS = 1, /* a message's one field, as packed.h lays it out */
    RT_BULK = 255,    /* the fields are in the descriptor that comes along; u64: how many bytes */
};

static inline bool runtime_msg_is_call(uint16_t type)
{
    return type > RUNTIME_NOTHING && type < RUNTIME_MSG_done;
}

/* Of the type's arguments; NULL if there is no such message. */
const struct packed_layout *runtime_msg_layout(uint16_t type);

/* Replaces the content of `body`, which records a failure. The descriptors stay the caller's. */
void runtime_msg_encode(enum runtime_msg_type type, const void *arguments, struct buf *body,
                        struct packed_fds *ret_fds);
/* The arguments point into the arena and the message. On success, their descriptors are taken from
 * the message. Errors as for packed_get. */
int runtime_msg_decode(struct arena *a, struct imsg_in *m,
                       union runtime_arguments *ret_arguments) MUST_CHECK;

#endif
