/* See restore_order.h. */
#include "controlplane/backup/restore_order.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/secret_file.h"

#define ORDER_FILE "restore-order"

enum { NAME_BYTES = 48 };

static const char *batch_name(char name[NAME_BYTES], int64_t number)
{
    STR_MUST_FORMAT(name, NAME_BYTES, ORDER_FILE ".%lld", (long long)number);
    return name;
}

static int read_file(int dir_fd, struct arena *a, const char *name, struct str *ret_content,
                     struct err *err)
{
    char *content = arena_alloc(a, SECRET_FILE_MAX_BYTES);
    size_t size;
    if (!content)
        return err_set(err, E_NOMEM, "out of memory");
    const int rc = secret_file_read(dir_fd, name, content, SECRET_FILE_MAX_BYTES, &size, err);
    if (rc == 0)
        *ret_content = str_make(content, size);
    return rc;
}

int restore_order_read(int dir_fd, struct arena *a, struct json **ret_order, struct err *err)
{
    struct err why = {0};
    struct str text = {0};
    struct json *order = NULL;
    int rc = file_exists(dir_fd, ORDER_FILE) ? read_file(dir_fd, a, ORDER_FILE, &text, &why) : 0;
    if (text.p)
        rc = json_parse(a, text, NULL, &order, &why);
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        log_warn("ignoring the file " ORDER_FILE ": %s", why.text);
    *ret_order = order;
    return 0;
}

int restore_order_write(int dir_fd, struct arena *a, const struct json *order, struct err *err)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, SECRET_FILE_MAX_BYTES);
    json_write(&text, order);
    if (text.failed || a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    return secret_file_write(dir_fd, ORDER_FILE, buf_str(&text), err);
}

int restore_order_add(int dir_fd, struct arena *a, struct json *order, struct str batch,
                      struct err *err)
{
    char name[NAME_BYTES];
    const int64_t number = json_path_i64(order, "batches", 0);
    const int rc = secret_file_write(dir_fd, batch_name(name, number), batch, err);
    json_set_i64(a, order, "batches", number + 1);
    return rc < 0 ? rc : restore_order_write(dir_fd, a, order, err);
}

int restore_order_batch(int dir_fd, struct arena *a, int64_t number, struct str *ret_batch,
                        struct err *err)
{
    char name[NAME_BYTES];
    return read_file(dir_fd, a, batch_name(name, number), ret_batch, err);
}

int restore_order_end(int dir_fd, struct arena *a, struct json *order, const char *phase,
                      const char *message, struct err *err)
{
    char name[NAME_BYTES];
    int64_t count = 0;
    int rc = 0;
    if (order) {
        json_set_cstr(a, order, "phase", phase);
        json_set_cstr(a, order, "message", message);
        rc = restore_order_write(dir_fd, a, order, err);
    }
    /* From the last one down, so that a power cut leaves no gap. */
    while (file_exists(dir_fd, batch_name(name, count)))
        count++;
    while (rc == 0 && count > 0)
        rc = secret_file_remove(dir_fd, batch_name(name, --count), err);
    return rc;
}
