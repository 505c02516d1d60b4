/* `keelson image load`: archives of images into the nodes' image stores, through the API. */
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/cli/commands.h"
#include "cmd/cli/input.h"
#include "cmd/cli/session.h"
#include "cmd/cli/spool.h"
#include "lib/port/fd.h"

static int load_into(struct session *s, const char *node, const struct session_upload *upload,
                     struct err *err)
{
    struct json *image;
    const struct session_request r = {
        .method = "POST",
        .path = session_path(s, "/api/v1/nodes/", node, "/proxy/images/load"),
        .upload = upload,
        .progress = node};
    const int rc = session_request(s, &r, &image, err);
    if (rc < 0)
        return err_wrap(err, rc, "node %s", node);
    terminal_line(stdout, "%s: %s %s", node, json_path_cstr(image, "name"),
                  json_path_cstr(image, "id"));
    return 0;
}

/* upload: with several nodes, a regular file. */
static int load_into_each(struct session *s, const struct json *nodes,
                          const struct session_upload *upload, struct err *err)
{
    unsigned failed = 0;
    for (const struct json *n = json_first(nodes); n; n = n->next) {
        struct err why = {0};
        if (upload->size_bytes >= 0 && lseek(upload->fd, 0, SEEK_SET) < 0)
            return err_set_errno(err, "cannot read the archive");
        if (load_into(s, json_path_cstr(n, "metadata.name"), upload, &why) < 0) {
            terminal_line(stderr, "keelson: %s", why.text);
            failed++;
        }
    }
    if (failed)
        return err_set(err, E_UNAVAILABLE,
                       "the image was not loaded into %u of %u nodes; fix the errors above, then "
                       "load it again (--node NAME selects one node)",
                       failed, json_count(nodes));
    return 0;
}

/* Returns how many bytes there were. */
static int64_t copy_stream(int fd, struct workstation_output *copy, struct err *err)
{
    char bytes[64 * 1024];
    int64_t size_bytes = 0;
    for (ssize_t n; (n = fd_read(fd, bytes, sizeof bytes)); size_bytes += n) {
        if (n < 0)
            return err_set(err, (int)-n, "cannot read the archive: %s", err_text((int)n));
        const int rc = workstation_output_write(copy, str_make(bytes, (size_t)n), err);
        if (rc < 0)
            return err_wrap(err, rc, "set TMPDIR to a directory with more room");
    }
    return size_bytes;
}

/* A pipe can be read only once. */
static int load_through_copy(struct session *s, const struct json *nodes, int fd, struct err *err)
{
    struct workstation_output copy;
    char name[PATH_MAX];
    const int opened = spool_open_plain(&copy, name, err);
    if (opened < 0)
        return opened;
    const struct session_upload upload = {copy.fd, copy_stream(fd, &copy, err)};
    const int rc =
        upload.size_bytes < 0 ? (int)upload.size_bytes : load_into_each(s, nodes, &upload, err);
    workstation_output_close(&copy);
    return rc;
}

/* As far as load_into_each reads them. */
static const struct json *named_nodes(struct arena *a, const char *names)
{
    struct json *nodes = json_new(a, JSON_ARRAY);
    for (struct str rest = str_of(names), name; str_split(&rest, ',', &name);)
        json_set_path(a, json_append(a, nodes, json_new(a, JSON_OBJECT)), "metadata.name",
                      json_new_str(a, name));
    return nodes;
}

static int load_archive(struct session *s, const char *node, const struct session_upload *upload,
                        struct err *err)
{
    const struct json *nodes = named_nodes(s->arena, node);
    if (json_count(nodes) == 1)
        return load_into(s, node, upload, err);
    const int rc = node ? 0 : session_get_nodes(s, &nodes, err);
    if (rc < 0)
        return rc;
    return json_count(nodes) > 1 && upload->size_bytes < 0
               ? load_through_copy(s, nodes, upload->fd, err)
               : load_into_each(s, nodes, upload, err);
}

/* An image often has the name of the directory that it is built from. */
static bool is_image_name(const char *word)
{
    static const char *const endings[] = {".tar", ".tgz", ".gz", ".zst"};
    struct stat st;
    for (size_t i = 0; i < sizeof endings / sizeof endings[0]; i++)
        if (str_ends(str_of(word), str_of(endings[i])))
            return false;
    return !strchr("-./", word[0]) && (stat(word, &st) < 0 || S_ISDIR(st.st_mode));
}

/* From the first engine that has it. Without a tag, Docker would save all of the name's tags. */
static int save_image(struct arena *a, const char *word, int fd, struct err *err)
{
    static const char *const engines[] = {"docker", "podman"};
    const bool tagged = strchr(strrchr(word, '/') ?: word, ':');
    const char *name = tagged ? word : arena_printf(a, "%s:latest", word);
    if (!name)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < sizeof engines / sizeof engines[0]; i++)
        if (workstation_run_into((const char *[]){engines[i], "image", "inspect", name, NULL}, -1,
                                 err) == 0)
            return workstation_run_into((const char *[]){engines[i], "save", name, NULL}, fd, err);
    return err_set(err, E_NOT_FOUND,
                   "%s: no such file, and neither Docker nor Podman shows an image %s; see: docker "
                   "image ls, or podman image ls",
                   word, name);
}

static int load_named(struct session *s, const char *node, const char *word, struct err *err)
{
    struct workstation_output copy;
    char name[PATH_MAX];
    int rc = spool_open_plain(&copy, name, err);
    if (rc < 0)
        return rc;
    if ((rc = save_image(s->arena, word, copy.fd, err)) == 0 && lseek(copy.fd, 0, SEEK_SET) < 0)
        rc = err_set_errno(err, "cannot read the archive");
    if (rc == 0)
        rc = load_archive(s, node, &(struct session_upload){copy.fd, fd_size(copy.fd)}, err);
    workstation_output_close(&copy);
    return rc;
}

static int load(struct session *s, const char *node, const char *word, struct err *err)
{
    struct session_upload upload;
    if (is_image_name(word))
        return load_named(s, node, word, err);
    int rc = input_open(word, &upload.fd, &upload.size_bytes, err);
    if (rc < 0)
        return rc;
    rc = load_archive(s, node, &upload, err);
    close(upload.fd);
    return rc;
}

int image_load_main(const struct args *a)
{
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    int rc = session_open(&s, &err);
    for (size_t i = 0; rc == 0 && i < a->word_count; i++)
        if ((rc = load(&s, a->flags[FLAG_NODE], a->words[i], &err)) < 0 && a->word_count > 1)
            err_wrap(&err, rc, "stopped at %s", a->words[i]);
    return session_finish(&s, rc, &err);
}
