/* See http_status.h. */
#include "lib/net/http/http_status.h"

#include "lib/codec/json.h"
#include "lib/codec/json_format.h"

enum { STATUS_MAX_BYTES = 16 * 1024 };

/* The reason that upstream gives this HTTP status. */
static const char *reason_of(int status)
{
    for (int code = 1; code < E__COUNT; code++)
        if (err_http_status(code) == status)
            return err_reason(code);
    return "InternalError";
}

void http_reply_status(struct http_request *r, int status, const char *message)
{
    CLEANUP_BUF struct buf out;
    buf_init(&out, STATUS_MAX_BYTES);
    buf_puts(&out, "{\"kind\":\"Status\",\"apiVersion\":\"v1\",\"metadata\":{},"
                   "\"status\":\"Failure\",\"message\":");
    json_write_string(&out, str_of(message));
    json_format(&out, ",\"reason\":\"%s\",\"code\":%d}\n", reason_of(status), status);
    http_reply_whole(r, status, "application/json", buf_str(&out));
}
