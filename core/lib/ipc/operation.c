/* The caller's side of privileged operations. See operation.h. */
#include "lib/ipc/operation.h"

#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { ARENA_MAX_BYTES = 32 * OPERATION_JSON_MAX_BYTES };

int operation_read_json(struct arena *a, int fd, struct json **ret_root, struct err *err)
{
    struct str text;
    const int rc = fd_read_all(fd, OPERATION_JSON_MAX_BYTES, a, &text, err);
    if (rc == -E_BAD_REQUEST || rc == -E_TOO_LARGE)
        return err_set(err, E_TOO_LARGE, "operation data must be a file of at most %d bytes",
                       OPERATION_JSON_MAX_BYTES);
    return rc < 0 ? err_wrap(err, rc, "operation data") : json_parse(a, text, NULL, ret_root, err);
}

int operation_write_json(const struct json *root, int *ret_fd, struct err *err)
{
    struct buf text;
    buf_init(&text, OPERATION_JSON_MAX_BYTES);
    if (root)
        json_write(&text, root);
    int rc = text.failed ? err_set(err, E_TOO_LARGE, "operation data exceeds %d bytes",
                                   OPERATION_JSON_MAX_BYTES)
                         : file_memory("operation", root ? buf_str(&text) : STR("{}"), ret_fd, err);
    buf_done(&text);
    return rc;
}

static struct operation_pending *find_pending(struct operation_client *c, uint32_t id)
{
    for (int i = 0; i < OPERATIONS_RUNNING_MAX; i++)
        if (c->pending[i].id == id)
            return &c->pending[i];
    return NULL;
}

static int request(void *self, enum machine_operation operation, const struct json *arguments,
                   int fd, operation_done_fn *done, void *ctx)
{
    struct operation_client *c = self;
    struct operation_pending *p = find_pending(c, 0);
    unsigned char buffer[64];
    struct imsg_out m;
    struct err err = {0};
    int arguments_fd;
    if (!p)
        return -E_BUSY;
    int rc = operation_write_json(arguments, &arguments_fd, &err);
    if (rc < 0)
        return rc;
    c->last_id = c->last_id % INT32_MAX + 1;
    imsg_begin(&m, buffer, sizeof buffer, MSG_OPERATION, c->last_id);
    imsg_put_u64(&m, TAG_VALUE, operation);
    imsg_put_fd(&m, arguments_fd);
    if (fd >= 0)
        imsg_put_fd(&m, fd);
    rc = imsg_send(c->env->control_fd, &m);
    fd_close(arguments_fd);
    if (rc == 0)
        *p = (struct operation_pending){.id = c->last_id, .done = done, .ctx = ctx};
    return rc;
}

static void cancel(void *self, void *ctx)
{
    struct operation_client *c = self;
    for (int i = 0; i < OPERATIONS_RUNNING_MAX; i++)
        if (c->pending[i].ctx == ctx)
            c->pending[i].done = NULL;
}

struct machine_operations operation_client_init(struct operation_client *c, struct role_env *env)
{
    *c = (struct operation_client){.env = env};
    return (struct machine_operations){.request = request, .cancel = cancel, .self = c};
}

static int read_response(struct arena *a, struct imsg_in *m, struct json **ret_body,
                         struct err *err)
{
    struct str text;
    uint64_t code;
    if (!imsg_get_u64(m, TAG_VALUE, &code) || code >= E__COUNT || !imsg_get(m, TAG_TEXT, &text))
        return err_set(err, E_SYNTAX, "malformed response from the supervisor");
    if (code)
        return err_set(err, (int)code, "%.*s", (int)text.n, text.p);
    int fd = imsg_take_fd(m);
    int rc = operation_read_json(a, fd, ret_body, err);
    fd_close(fd);
    return rc;
}

bool operation_client_receive(struct operation_client *c, struct imsg_in *m)
{
    if (m->type != MSG_OPERATION)
        return false;
    struct operation_pending *slot = m->id ? find_pending(c, m->id) : NULL;
    if (!slot)
        return true;
    struct operation_pending p = *slot;
    *slot = (struct operation_pending){0};
    if (!p.done)
        return true;
    struct arena a;
    struct err err = {0};
    struct json *body = NULL;
    arena_init(&a, ARENA_MAX_BYTES);
    int rc = read_response(&a, m, &body, &err);
    p.done(p.ctx,
           &(struct operation_result){
               .rc = rc, .message = err.text, .body = body, .fd = rc == 0 ? imsg_take_fd(m) : -1});
    arena_done(&a);
    return true;
}
