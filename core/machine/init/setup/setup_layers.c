/* See setup_layers.h. */
#include "machine/init/setup/setup_layers.h"

#include <unistd.h>

#include "kernel-glue/boot/confine.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"
#include "machine/config/config_import.h"
#include "machine/init/supervisor_configuration.h"

enum { ARENA_MAX_BYTES = 32 * CONFIG_SOURCES_MAX_BYTES };

int setup_confine_parser(struct err *err)
{
    return confine_apply(&setup_parser_rights, -1, err);
}

void setup_forget_key(int key_fd)
{
    (void)!secret_file_set_key(NULL, "");
    if (key_fd >= 0)
        close(key_fd);
}

int setup_write_stored(struct arena *a, const char *data_dir, const char *name, struct str text,
                       struct err *err)
{
    const char *dir = arena_printf(a, "%s/" CONFIG_STORED_DIR, data_dir);
    const char *path = arena_printf(a, "%s/" CONFIG_STORED_DIR "/%s", data_dir, name);
    int fd;
    if (!dir || !path)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_make_dir(FILE_HERE, dir, 0700, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    file_reserve_spare(fd, (uid_t)-1);
    close(fd);
    if ((rc = file_open_dir(FILE_HERE, data_dir, &fd, err)) < 0)
        return rc;
    rc = fsync(fd) < 0 ? err_set_errno(err, "%s: sync", data_dir) : 0;
    close(fd);
    return rc < 0 ? rc : secret_file_write(FILE_HERE, path, text, err);
}

int setup_read_stored(struct arena *a, const char *data_dir, const char *name, struct str *ret_text,
                      struct err *err)
{
    const char *path = arena_printf(a, "%s/" CONFIG_STORED_DIR "/%s", data_dir, name);
    char *text = arena_alloc(a, CONFIG_LAYERS_MAX_BYTES + 1);
    struct err why = {0};
    size_t n = 0;
    if (!path || !text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = secret_file_read(FILE_HERE, path, text, CONFIG_LAYERS_MAX_BYTES + 1, &n, &why);
    if (rc < 0 && rc != -E_NOT_FOUND)
        return err_set(err, -rc, "%s", why.text);
    if (rc == 0 && !n)
        return err_set(err, E_CORRUPT, "%s is empty", path);
    *ret_text = str_make(text, n);
    return 0;
}

int setup_put_sources(struct imsg_out *result, const struct config_sources *sources,
                      struct err *err)
{
    int fd, rc = config_sources_write(sources, &fd, err);
    if (rc == 0)
        imsg_put_fd(result, fd); /* lives until this process ends */
    return rc;
}

int setup_put_configuration(struct imsg_out *result, const struct config_sources *sources,
                            struct config *c, struct err *err)
{
    int rc = setup_put_sources(result, sources, err);
    if (rc < 0)
        return rc;
    for (const struct config_key *k = config_keys; k->path; k++)
        if (k->secret && config_key_is_fixed(k))
            *((char *)c + k->offset) = 0;
    config_put(result, c);
    return config_put_secrets(result, c, err);
}

/* Layers that cannot be used must not keep the node from starting: only a node that runs can be
 * given better ones. */
int setup_config_stored(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct config_sources sources;
    struct config_resolved file, all;
    struct err problem = {0};
    struct str layers = STR(""), imported = STR("");
    arena_init(&a, ARENA_MAX_BYTES);
    const bool has_imports = s->in.has_imports;
    int stored = setup_read_stored(&a, s->in.directory, CONFIG_STORED_NAME, &layers, &problem);
    int rc = has_imports
                 ? setup_read_stored(&a, s->in.directory, CONFIG_IMPORTED_NAME, &imported, err)
                 : 0;
    setup_forget_key(s->key_fd);
    if (rc < 0 || (rc = setup_confine_parser(err)) < 0 ||
        (rc = config_sources_read(&a, s->fd, &sources, err)) < 0 ||
        (has_imports &&
         (rc = config_import_join(&a, sources.file, imported, &sources.file, err)) < 0) ||
        (rc = config_sources_resolve(&a, &sources, &file, err)) < 0)
        return rc;
    sources.layers = layers;
    if (stored < 0 || config_sources_resolve(&a, &sources, &all, &problem) < 0) {
        all = file;
        sources.layers = STR("");
        sources.problem = str_of(problem.text);
        sources.state = CONFIG_STORED_UNUSABLE;
        imsg_put_cstr(s->result, TAG_CONFIG_PROBLEM, problem.text);
    }
    imsg_put_u64(s->result, TAG_CONFIG_RESTARTS,
                 config_compare(&a, file.merge.tree, all.merge.tree).restarts);
    if (!has_imports)
        return setup_put_configuration(s->result, &sources, all.config, err);
    /* The supervisor does not have the secrets that cannot change either. */
    if ((rc = setup_put_sources(s->result, &sources, err)) < 0)
        return rc;
    config_put(s->result, all.config);
    return config_put_secrets(s->result, all.config, err);
}

int setup_config_revert(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct config_sources sources;
    struct config_resolved resolved;
    arena_init(&a, ARENA_MAX_BYTES);
    int rc = setup_confine_parser(err);
    if (rc < 0 || (rc = config_sources_read(&a, s->fd, &sources, err)) < 0 ||
        (rc = config_sources_resolve(&a, &sources, &resolved, err)) < 0)
        return rc;
    sources.problem = str_of(s->in.reason);
    sources.problem_reason = str_of(s->in.name);
    return setup_put_configuration(s->result, &sources, resolved.config, err);
}
