/* See settings_review.h. */
#include "machine/init/settings_review.h"

#include <unistd.h>

#include "kube/health/settings.h"
#include "lib/base/log.h"
#include "lib/port/file.h"
#include "lib/port/machine_layout.h"
#include "machine/config/config.h"

static const char *review(struct role_env *env, int dir_fd)
{
    struct arena *a = &env->arena;
    struct json *settings = (struct json *)(uintptr_t)env->settings; /* it lives in that arena */
    struct machine_usage usage = {0};
    struct health_fault fault;
    const char *text = "";
    const int rc = machine_usage_read(dir_fd, &usage);
    if (rc < 0)
        log_warn("cannot compare the configuration with the node's capacity: %s", err_text(rc));
    const struct health_capacity capacity =
        health_capacity_of_machine(&usage, sysconf(_SC_NPROCESSORS_ONLN));
    while (health_settings_take_fault(settings, &capacity, &fault)) {
        log_warn("ignoring %s: %s", fault.key, fault.problem.text);
        const char *more = arena_printf(a, "%s%s%s: %s", text, text[0] ? ". Also " : "", fault.key,
                                        fault.problem.text);
        text = more ? more : fault.key;
    }
    if (text[0] && config_add_presets(a, settings, &fault.problem) < 0)
        log_err("cannot restore the defaults: %s", fault.problem.text);
    return text;
}

const char *settings_review(struct role_env *env)
{
    return review(env, env->sockets[ROLE_SOCKET_DIR]);
}

void settings_review_huge_pages(struct role_env *env)
{
    const char *key = health_keys[HEALTH_KEY_HUGE_PAGES];
    struct err err = {0};
    int fd;
    if (!json_count(json_path(env->settings, key)))
        return;
    if (file_open_dir(FILE_HERE, env->start.data_dir, &fd, &err) < 0) {
        log_err("%s: %s", key, err.text);
        return;
    }
    review(env, fd);
    close(fd);
    for (enum memory_kind k = MEMORY_HUGE_2M; k < MEMORY_KINDS; k++) {
        const struct json *count = json_get(json_path(env->settings, key), memory_kinds[k].size);
        if (count && machine_huge_pages_set(k, json_i64(count, 0), &err) < 0)
            log_err("%s: %s", key, err.text);
    }
}
