/* See input.h. */
#include "cmd/cli/input.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/codec/credential_text.h"
#include "lib/port/file.h"

enum { PASSPHRASE_FILE_MAX_BYTES = 4096 };

int input_open(const char *path, int *ret_fd, int64_t *ret_size_bytes, struct err *err)
{
    struct stat st;
    int fd = -1, rc = 0;
    if (!cstr_eq(path, "-"))
        rc = file_open(FILE_HERE, path, &fd, err);
    else if ((fd = dup(0)) < 0)
        rc = err_set_errno(err, "standard input");
    if (rc < 0)
        return rc;
    if (fstat(fd, &st) < 0 || S_ISDIR(st.st_mode)) {
        close(fd);
        return err_set(err, E_INVALID, "%s is not a file", path);
    }
    *ret_fd = fd;
    *ret_size_bytes = S_ISREG(st.st_mode) ? st.st_size : -1;
    return 0;
}

int input_read(struct arena *a, const char *path, size_t max_bytes, struct str *ret_text,
               struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    char bytes[64 * 1024];
    int64_t size;
    int fd, rc = input_open(path, &fd, &size, err);
    if (rc < 0)
        return rc;
    buf_init(&text, max_bytes + 2 * sizeof bytes);
    for (ssize_t n; rc == 0 && !text.failed && (n = read(fd, bytes, sizeof bytes));) {
        if (n < 0 && errno != EINTR)
            rc = err_set_errno(err, "%s: read", path);
        else if (n > 0 && buf_len(&text) + (size_t)n > max_bytes)
            rc = err_set(err, E_TOO_LARGE, "%s is larger than %zu bytes", path, max_bytes);
        else if (n > 0)
            buf_append(&text, bytes, (size_t)n);
    }
    close(fd);
    if (rc < 0)
        return rc;
    const struct str copy = arena_str(a, buf_str(&text));
    if (text.failed || !copy.p)
        return err_set(err, E_NOMEM, "%s: out of memory", path);
    *ret_text = copy;
    return 0;
}

int input_read_passphrase(struct arena *a, const char *path, struct str *ret_text, struct err *err)
{
    struct str text = {0};
    const int rc = input_read(a, path, PASSPHRASE_FILE_MAX_BYTES, &text, err);
    if (rc < 0)
        return rc;
    if (credential_is_utf16(text))
        return err_set(err, E_INVALID, "%s " CREDENTIAL_UTF16, path);
    *ret_text = text;
    return 0;
}

void input_explain_yaml(struct str text, struct err *err)
{
    const char *cause = str_starts(text, STR("```"))       ? "a Markdown code fence"
                        : str_find(text, STR("\n\t")) >= 0 ? "a line that is indented with a tab"
                        : str_find(text, STR("\xc2\xa0")) >= 0 ? "a no-break space"
                        : str_find(text, STR("size: >")) >= 0 || str_find(text, STR(": *")) >= 0
                            ? "a value that begins with > or *, which needs quotes"
                            : NULL;
    if (cause && err && err->code == E_SYNTAX) {
        const struct err before = *err;
        err_set(err, E_SYNTAX, "%s (the file has %s)", before.text, cause);
    }
}
