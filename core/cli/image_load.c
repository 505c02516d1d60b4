/* `keelson image load`: an archive of images into the nodes' image stores, through the API. */
#include <sys/stat.h>
#include <unistd.h>

#include "cli/commands.h"
#include "cli/input.h"
#include "cli/session.h"

static int load_into(struct session *s, const char *node, const char *archive, struct err *err)
{
    struct session_upload upload;
    struct json *image;
    int rc = input_open(archive, &upload.fd, &upload.size_bytes, err);
    if (rc < 0)
        return rc;
    const struct session_request r = {
        .method = "POST",
        .path = session_path(s, "/api/v1/nodes/", node, "/proxy/images/load"),
        .upload = &upload,
        .progress = node};
    rc = session_request(s, &r, &image, err);
    close(upload.fd);
    if (rc < 0)
        return err_wrap(err, rc, "node %s", node);
    terminal_line(stdout, "%s: %s %s", node, json_path_cstr(image, "name"),
                  json_path_cstr(image, "id"));
    return 0;
}

static bool can_be_read_again(const char *archive)
{
    struct stat st;
    return !cstr_eq(archive, "-") && (stat(archive, &st) < 0 || S_ISREG(st.st_mode));
}

static int load_into_all(struct session *s, const char *archive, struct err *err)
{
    const struct json *nodes = NULL;
    unsigned failed = 0;
    const int rc = session_get_nodes(s, &nodes, err);
    if (rc < 0)
        return rc;
    if (json_count(nodes) > 1 && !can_be_read_again(archive))
        return err_set(err, E_INVALID, "%s can be read only once: use a file, or --node NAME",
                       archive);
    for (const struct json *n = json_first(nodes); n; n = n->next) {
        struct err why = {0};
        if (load_into(s, json_path_cstr(n, "metadata.name"), archive, &why) < 0) {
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

int image_load_main(int argc, char **argv)
{
    const char *node = NULL, *archive = NULL;
    const struct args_option options[] = {{"--node", &node}, {0}};
    struct args args = {.options = options, .ret_words = &archive, .max_words = 1};
    struct session s;
    struct err err = {0};
    if (!session_parse(&s, argc, argv, &args))
        return 2;
    if (!archive)
        return args_error("image load requires an ARCHIVE");
    int rc = session_open(&s, &err);
    if (rc == 0)
        rc = node ? load_into(&s, node, archive, &err) : load_into_all(&s, archive, &err);
    return session_finish(&s, rc, &err);
}
