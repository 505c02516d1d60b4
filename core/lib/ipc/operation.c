/* The caller's side of privileged operations. See operation.h. */
#include "lib/ipc/operation.h"

#include "lib/codec/utf8.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { ARENA_MAX_BYTES = 32 * OPERATION_JSON_MAX_BYTES };
enum { FILE_MAX_BYTES = 4 * OPERATION_JSON_MAX_BYTES }; /* a result may be longer than arguments */

/* A file name is bytes, and JSON is UTF-8. Any other argument travels as {BYTES_KEY: base64}. */
#define BYTES_KEY "$bytes"

static const struct json *encode_bytes(struct arena *a, const struct json *arguments)
{
    struct json *copy = NULL;
    for (const struct json *m = json_first(arguments); m; m = m->next) {
        const struct str bytes = json_str(m);
        if (utf8_valid(bytes))
            continue;
        char *text = arena_alloc(a, base64_encoded_size(bytes.n));
        if (!text || (!copy && !(copy = json_clone(a, arguments))))
            return NULL;
        json_set_str(a, json_set_key(a, copy, m->key, json_new(a, JSON_OBJECT)), BYTES_KEY,
                     str_make(text, base64_encode(text, bytes.p, bytes.n)));
    }
    return copy ? copy : arguments;
}

static int decode_bytes(struct arena *a, struct json *root, struct err *err)
{
    for (struct json *m = json_first(root); m; m = m->next) {
        const struct str text = json_str(json_get(m, BYTES_KEY));
        char *bytes = text.n ? arena_zalloc(a, text.n + 4) : NULL;
        size_t n;
        if (!text.n)
            continue;
        if (!bytes || base64_decode(bytes, &n, text) < 0)
            return err_set(err, E_SYNTAX, "operation data has malformed bytes");
        m->type = JSON_STRING;
        m->string = str_make(bytes, n);
    }
    return 0;
}

int operation_read_json(struct arena *a, int fd, struct json **ret_root, struct err *err)
{
    struct str text;
    int rc = fd_read_all(fd, FILE_MAX_BYTES, a, &text, err);
    if (rc == -E_BAD_REQUEST || rc == -E_TOO_LARGE)
        return err_set(err, E_TOO_LARGE, "operation data must be a file of at most %d bytes",
                       FILE_MAX_BYTES);
    if (rc < 0)
        return err_wrap(err, rc, "operation data");
    rc = json_parse(a, text, NULL, ret_root, err);
    return rc < 0 ? rc : decode_bytes(a, *ret_root, err);
}

static int write_json(const struct json *root, size_t max_bytes, int *ret_fd, struct err *err)
{
    struct buf text;
    buf_init(&text, max_bytes);
    if (root)
        json_write(&text, root);
    int rc = text.failed ? err_set(err, E_TOO_LARGE, "operation data exceeds %zu bytes", max_bytes)
                         : file_memory("operation", root ? buf_str(&text) : STR("{}"), ret_fd, err);
    buf_done(&text);
    return rc;
}

int operation_write_json(const struct json *root, int *ret_fd, struct err *err)
{
    return write_json(root, FILE_MAX_BYTES, ret_fd, err);
}

static int write_arguments(const struct json *arguments, int *ret_fd)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_MAX_BYTES);
    const struct json *encoded = encode_bytes(&a, arguments);
    return a.failed ? -E_NOMEM : write_json(encoded, OPERATION_JSON_MAX_BYTES, ret_fd, NULL);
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
    int arguments_fd;
    if (!p)
        return -E_BUSY;
    int rc = write_arguments(arguments, &arguments_fd);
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
