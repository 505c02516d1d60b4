/* `keelson container wait`: until the cluster in this container can run pods. */
#include <unistd.h>

#include "cmd/cli/commands.h"
#include "cmd/cli/session.h"
#include "lib/codec/condition.h"
#include "lib/port/container_image.h"
#include "lib/port/file.h"

enum { WAIT_MS = 2 * 60 * 1000, STARTED_POLL_MS = 20 };

struct failures {
    char shown[CONTAINER_IMAGE_FAILURES_BYTES + 1];
};

/* Prints the lines that are new. The supervisor restarts these processes, so the wait goes on. */
static void show_failures(struct session *s, struct failures *f)
{
    struct failures now;
    size_t n;
    if (file_read(FILE_HERE, CONTAINER_IMAGE_FAILURES_FILE, now.shown, sizeof now.shown, &n, NULL) <
        0)
        return; /* none has failed */
    for (struct str rest = str_make(now.shown, n), line; str_split(&rest, '\n', &line);)
        if (line.n && str_find(str_of(f->shown), line) < 0) {
            progress_clear(&s->progress);
            terminal_line(stderr, "Warning: " STR_FMT "; see the container's log", STR_ARG(line));
        }
    *f = now;
}

/* After a restart, the stored Node is Ready before its kubelet runs. */
static int check_node(struct session *s, const struct json *node, struct err *err)
{
    const char *name = json_path_cstr(node, "metadata.name");
    if (!condition_is_true(node, "Ready")) {
        progress_update(&s->progress, "node %s is not Ready: %s", name,
                        json_path_cstr(condition_find(node, "Ready"), "message"));
        return 0;
    }
    const int rc =
        session_get(s, session_path(s, "/api/v1/nodes/", name, "/proxy/healthz"), NULL, err);
    return rc < 0 ? rc : 1;
}

static int check_cluster(struct session *s, void *failures, struct err *err)
{
    const struct json *nodes = NULL;
    int rc = session_get(s, "/api/v1/namespaces/default/serviceaccounts/default", NULL, err);
    if (rc == 0 && (rc = session_get_nodes(s, &nodes, err)) == 0)
        rc = 1;
    for (const struct json *n = json_first(nodes); n && rc == 1; n = n->next)
        rc = check_node(s, n, err);
    if (rc != 1)
        show_failures(s, failures);
    if (rc != -E_NOT_FOUND)
        return rc;
    progress_update(&s->progress, "%s", err->text);
    return 0;
}

static int wait_for_start(struct session *s, struct failures *failures, struct err *err)
{
    if (!file_exists(FILE_HERE, CONTAINER_IMAGE_FILE))
        return err_set(err, E_UNSUPPORTED, "this command is only for Keelson's container image");
    for (int waited_ms = 0; !file_exists(FILE_HERE, CONTAINER_IMAGE_STARTED_FILE);
         waited_ms += STARTED_POLL_MS) {
        show_failures(s, failures);
        if (waited_ms >= WAIT_MS)
            return err_set(err, E_TIMEOUT,
                           "no control plane has started in this container: see its log");
        usleep(STARTED_POLL_MS * 1000);
    }
    return 0;
}

int container_wait_main(const struct args *a)
{
    struct failures failures = {0};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    int rc = wait_for_start(&s, &failures, &err);
    if (rc == 0 && (rc = session_open(&s, &err)) == 0 &&
        (rc = session_wait(&s, WAIT_MS, check_cluster, &failures, &err)) == 0)
        terminal_line(stdout, "The cluster is ready at %s.", s.config.server);
    return session_finish(&s, rc, &err);
}
