/* Serves the audit log in steps (controlplane/api/pacer.h), as far as it was written when the
 * request came. */
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/audit/backends.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"

struct download {
    struct paced paced;
    uint64_t position, end;
};

static void release(struct api_request *r)
{
    paced_done(r->paced);
}

static void step(struct api_request *r)
{
    struct download *d = r->state;
    const uint64_t left = d->end - d->position;
    if (!left) {
        paced_finish(&d->paced);
        return;
    }
    const size_t size = left < PACER_PIECE_BYTES ? (size_t)left : PACER_PIECE_BYTES;
    int rc = audit_log_read(r->api->audit->log, d->position, size, &d->paced.out);
    if (rc == 0)
        d->position += buf_len(&d->paced.out);
    else if (rc == -E_NOT_FOUND)
        paced_abort(r, "the audit log was rotated past the reader; raise api.audit_log_file_size");
    else
        paced_abort(r, err_text(rc));
}

/* Nonzero: it has responded. */
static int find_cursor(struct api_request *r, struct str text, uint64_t *ret_position)
{
    struct audit_cursor cursor;
    if (!audit_cursor_parse(text, &cursor))
        return fail_bad_request(
            r, "after: expected 0, or the annotation audit.keelson.dev/cursor of an event");
    int rc = audit_log_find(r->api->audit->log, cursor, ret_position);
    if (rc == -E_NOT_FOUND)
        return fail_status(r, 410, "Expired", NULL,
                           "that event is not in the audit log of node \"%s\", so later ones may "
                           "be lost too; continue with after=0",
                           r->api->node_name);
    return rc < 0 ? fail_code(r, rc, NULL) : 0;
}

static int choose_range(struct api_request *r, bool previous, struct download *d)
{
    const struct str after = url_param(&r->url, "after");
    const bool resumes = after.n && !str_is(after, "0");
    if (previous && after.n)
        return fail_bad_request(r, "after: use it with /logs/audit.log, which then has both files");
    int rc = resumes ? find_cursor(r, after, &d->position) : 0;
    const struct audit_log_state log = audit_log_state(r->api->audit->log);
    if (!resumes)
        d->position = previous || after.n ? log.begin : log.current;
    d->end = previous ? log.current : log.end;
    return rc;
}

static int serve(struct api_request *r, bool previous)
{
    if (!cstr_eq(r->url.verb, "get"))
        return fail_method(r);
    struct download *d = arena_zalloc(&r->arena, sizeof *d);
    int rc = d ? choose_range(r, previous, d) : fail_memory(r);
    if (!d || rc != 0)
        return rc;
    r->sent_bytes = (size_t)(d->end - d->position);
    if (reply_head(r, 200, "text/plain; charset=utf-8", (int64_t)r->sent_bytes)) {
        r->state = d;
        r->on_cancel = release;
        paced_init(&d->paced, r, step);
        paced_start(r);
    }
    return 0;
}

bool audit_log_handle(struct api_request *r)
{
    const bool previous = str_is(r->url.path, "/logs/audit.log.1");
    if (!r->api->audit || (!previous && !str_is(r->url.path, "/logs/audit.log")))
        return false;
    serve(r, previous);
    return true;
}
