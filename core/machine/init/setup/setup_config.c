/* The steps of setup that read keelson.yaml and leave admin.kubeconfig. See setup.h. */
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "machine/config/config.h"
#include "machine/init/setup/setup_int.h"
#include "machine/init/setup/setup_layers.h"
#include "lib/port/file.h"

int setup_parse_config(struct setup *s, int fd, const char *file, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct config_sources sources = {0};
    arena_init(&a, CONFIG_SOURCES_MAX_BYTES);
    CLEANUP_FREE char *text = mem_alloc(CONFIG_FILE_MOST);
    CLEANUP_FREE struct config *c = mem_alloc(sizeof *c);
    size_t n;
    if (!text || !c)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = setup_confine_parser(err);
    if (rc < 0 || (s->secret_fd >= 0 && (rc = config_sources_read(&a, s->secret_fd, &sources, err)) < 0))
        return rc;
    if ((rc = file_read_fd(fd, text, CONFIG_FILE_MOST, &n, err)) < 0)
        return err_wrap(err, rc, "%s", file);
    if ((rc = config_parse(file, str_make(text, n), c, err)) < 0 ||
        (rc = config_sources_apply_flags(&a, &sources, c, err)) < 0)
        return rc;
    if (c->tolerated.problem.code)
        log_warn("%s", c->tolerated.problem.text);
    sources.file = str_make(text, n);
    if ((rc = setup_put_sources(s->result, &sources, err)) < 0)
        return rc;
    config_put(s->result, c);
    rc = config_put_secrets(s->result, c, err);
    mem_wipe(c, sizeof *c);
    mem_wipe(text, CONFIG_FILE_MOST);
    return rc;
}

int setup_config_file(struct setup *s, struct err *err)
{
    return setup_parse_config(s, s->fd, s->in.path ? s->in.path : "keelson.yaml", err);
}

int setup_deliver(struct setup *s, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(CONFIG_FILE_MOST);
    size_t n;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read_fd(s->fd, text, CONFIG_FILE_MOST, &n, err);
    if (rc == 0)
        rc = file_write_atomic(FILE_HERE, s->in.path, str_make(text, n), 0600, err);
    if (rc == -E_NO_SPACE && file_exists(FILE_HERE, s->in.path)) { /* the node is needed to make room */
        log_err("%s; the previous file stays", err->text);
        rc = 0;
    }
    mem_wipe(text, CONFIG_FILE_MOST);
    return rc;
}
