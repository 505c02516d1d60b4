/* See quorum_record.h. */
#include "controlplane/api/notify/quorum_record.h"

#include "controlplane/api/about/health_report.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { RECORD_BYTES = 2048 };

struct name {
    char text[40];
};

static struct name name_of(const char *uid)
{
    struct name name;
    STR_MUST_FORMAT(name.text, sizeof name.text, "quorum-alert-%016llx",
                    (unsigned long long)str_hash_stable(str_of(uid)));
    return name;
}

bool quorum_record_load(int dir_fd, const char *uid, struct alerts *into, int64_t now_ms)
{
    const struct name name = name_of(uid);
    CLEANUP_ARENA struct arena a;
    char text[RECORD_BYTES];
    struct json *saved;
    size_t n;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = file_read(dir_fd, name.text, text, sizeof text, &n, NULL);
    if (rc == -E_NOT_FOUND)
        return false;
    if (rc < 0 || (rc = json_parse(&a, str_make(text, n), NULL, &saved, NULL)) < 0 ||
        (rc = alerts_load(into, saved, now_ms)) < 0)
        log_warn("the end of a quorum loss will not be notified: %s: %s", name.text, err_text(rc));
    return true;
}

bool quorum_record_save(int dir_fd, const char *uid, const struct alerts *alerts)
{
    const struct name name = name_of(uid);
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf text;
    struct err err = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    buf_init(&text, RECORD_BYTES);
    const struct json *item = json_first(alerts_save(alerts, &a));
    while (item && !str_is(json_path_str(item, "reason"), HEALTH_NO_QUORUM))
        item = item->next;
    buf_putc(&text, '[');
    if (item)
        json_write(&text, item);
    buf_putc(&text, ']');
    const int rc = a.failed || text.failed
                       ? err_set(&err, E_NOMEM, "out of memory")
                       : file_write_atomic(dir_fd, name.text, buf_str(&text), 0600, &err);
    if (rc < 0)
        log_warn("after a restart, the end of this quorum loss would not be notified: %s",
                 err.text);
    return rc == 0;
}

void quorum_record_remove(int dir_fd, const char *uid)
{
    const struct name name = name_of(uid);
    const int rc = file_remove(dir_fd, name.text);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_warn("cannot remove %s: %s", name.text, err_text(rc));
}
