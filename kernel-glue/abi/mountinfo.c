/* See mountinfo.h. */
#include "kernel-glue/abi/mountinfo.h"

#include <errno.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/port/file.h"

#define PATH "/proc/self/mountinfo"

enum { READ_BYTES = 64 * 1024 };
enum { FIELD_DEVICE = 2, FIELD_POINT = 4, FIXED_FIELDS = 6 };

/* Blanks and backslashes are a backslash and three octal digits. */
static const char *unescape(struct arena *a, struct str field)
{
    char *text = arena_zalloc(a, field.n + 1), *at = text;
    for (size_t i = 0; text && i < field.n; i++) {
        const char *p = field.p + i;
        const bool escaped = *p == '\\' && i + 3 < field.n;
        *at++ = (char)(escaped ? (p[1] & 3) << 6 | (p[2] & 7) << 3 | (p[3] & 7) : *p);
        i += escaped ? 3 : 0;
    }
    return text;
}

int mountinfo_parse(struct arena *a, struct str line, struct mountinfo_entry *ret_entry)
{
    struct str fixed[FIXED_FIELDS], optional, type, source;
    bool shared = false;
    for (int i = 0; i < FIXED_FIELDS; i++)
        if (!str_split(&line, ' ', &fixed[i]))
            return -E_SYNTAX;
    while (str_split(&line, ' ', &optional) && !str_is(optional, "-"))
        shared |= str_starts(optional, STR("shared:"));
    if (!str_split(&line, ' ', &type) || !str_split(&line, ' ', &source))
        return -E_SYNTAX;
    const struct mountinfo_entry e = {.device = unescape(a, fixed[FIELD_DEVICE]),
                                      .point = unescape(a, fixed[FIELD_POINT]),
                                      .type = unescape(a, type),
                                      .source = unescape(a, source),
                                      .shared = shared};
    if (!e.device || !e.point || !e.type || !e.source)
        return -E_NOMEM;
    *ret_entry = e;
    return 0;
}

/* Takes the complete lines out of `text`. */
static int take_lines(struct arena *a, struct buf *text, struct mountinfo_entry **first)
{
    for (;;) {
        const struct str all = buf_str(text);
        const char *end = memchr(all.p, '\n', all.n);
        if (!end)
            return 0;
        struct mountinfo_entry *e = arena_alloc(a, sizeof *e);
        const size_t length = (size_t)(end - all.p);
        const int rc = e ? mountinfo_parse(a, str_make(all.p, length), e) : -E_NOMEM;
        if (rc < 0)
            return rc;
        e->next = *first;
        *first = e;
        buf_consume(text, length + 1);
    }
}

int mountinfo_read(struct arena *a, struct mountinfo_entry **ret_first, struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct mountinfo_entry *first = NULL;
    buf_init(&text, a->cap_bytes);
    int fd, rc = file_open(FILE_HERE, PATH, &fd, err);
    if (rc < 0)
        return rc;
    for (ssize_t n = 1; n > 0 && rc == 0;) {
        char *room = buf_reserve(&text, READ_BYTES);
        n = room ? read(fd, room, READ_BYTES) : -1;
        if (n > 0)
            buf_commit(&text, (size_t)n);
        rc = !room ? -E_NOMEM : n < 0 ? -err_from_errno(errno) : take_lines(a, &text, &first);
    }
    close(fd);
    if (rc < 0)
        return err_set(err, -rc, "cannot read " PATH ": %s", err_text(rc));
    *ret_first = first;
    return 0;
}
