/* A container's environment: services, envFrom, env, with $(NAME) expanded. */
#ifndef NODE_CONTAINERS_ENV_H
#define NODE_CONTAINERS_ENV_H

#include "node/kubelet/types.h"

struct env_pair {
    struct str name, value;
};

struct env { /* in the step's arena; order of first setting */
    struct env_pair *pairs;
    size_t count, room;
    size_t bytes;      /* of all names and values */
    uint32_t *by_name; /* a hash table of 2 * room slots: an index of pairs plus one, or 0 */
};

/* -E_AGAIN: a source is still being fetched; -E_NOT_FOUND and others with err. */
int env_build(struct step *s, const struct json *container, struct env *ret_env, struct err *err) MUST_CHECK;
/* The error for a container whose description has made the arena fail. */
int env_too_large(struct err *err);
void env_set(struct arena *a, struct env *e, struct str name, struct str value);
bool env_get(const struct env *e, struct str name, struct str *ret_value);
/* "$(NAME)" by the environment, "$$" by "$"; what is not set stays as it is. */
/* The first name that $(NAME) in the text stands for and that has no value, or nothing. */
struct str env_missing(const struct env *e, struct str text);
struct str env_expand(struct arena *a, const struct env *e, struct str text);

#endif
