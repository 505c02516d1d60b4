/* See socket_token.h. */
#include "controlplane/frontend/socket_token.h"

#define HEADER "sec-websocket-protocol"
#define PREFIX "base64url.bearer.authorization.k8s.io."

struct offer {
    struct buf others; /* comma-separated */
    struct str token;  /* encoded */
    size_t token_count;
};

static void read_offer(struct str list, struct offer *offer)
{
    for (struct str one; str_split(&list, ',', &one);) {
        one = str_trim(one);
        if (str_starts(one, STR(PREFIX))) {
            offer->token = str_make(one.p + strlen(PREFIX), one.n - strlen(PREFIX));
            offer->token_count++;
        } else if (one.n) {
            buf_puts(&offer->others, buf_len(&offer->others) ? ", " : "");
            buf_append_str(&offer->others, one);
        }
    }
}

static bool is_visible_ascii(struct str text)
{
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] <= ' ' || text.p[i] > '~')
            return false;
    return text.n > 0;
}

static int rewrite(struct arena *a, const struct http_head *head, const struct offer *offer,
                   const struct http_head **ret_head, struct err *err)
{
    struct http_head *copy = arena_alloc(a, sizeof *copy);
    char *token = arena_alloc(a, offer->token.n + 3);
    struct http_header *headers = arena_alloc(a, (head->header_count + 1) * sizeof *headers);
    size_t size, n = 0;
    if (!copy || !headers || !token || offer->others.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (offer->token_count > 1 || !buf_len(&offer->others))
        return err_set(err, E_UNAUTHORIZED,
                       "offer one bearer token and at least one other WebSocket subprotocol");
    if (base64url_decode(token, &size, offer->token) < 0 ||
        !is_visible_ascii(str_make(token, size)))
        return err_set(err, E_UNAUTHORIZED,
                       "the WebSocket subprotocol is not a base64url-encoded bearer token");
    if (head->header_count == LIMIT_HEADER_COUNT)
        return err_set(err, E_UNAUTHORIZED, "too many headers beside the bearer token");
    *copy = *head;
    copy->headers = headers;
    for (size_t i = 0; i < head->header_count; i++)
        if (!str_is(head->headers[i].name, HEADER))
            headers[n++] = head->headers[i];
    headers[n++] = (struct http_header){STR(HEADER), arena_str(a, buf_str(&offer->others))};
    if (head->upgrade && http_header_has(head, "upgrade", "websocket") &&
        !http_header_get(head, "authorization").p)
        headers[n++] = (struct http_header){
            STR("authorization"), str_of(arena_printf(a, "Bearer %.*s", (int)size, token))};
    copy->header_count = n;
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_head = copy;
    return 0;
}

int socket_token_extract(struct arena *a, const struct http_head *head,
                         const struct http_head **ret_head, struct err *err)
{
    struct offer offer = {0};
    int rc = 0;
    buf_init(&offer.others, (size_t)2 * LIMIT_HEADER_BYTES);
    for (size_t i = 0; i < head->header_count; i++)
        if (str_is(head->headers[i].name, HEADER))
            read_offer(head->headers[i].value, &offer);
    if (offer.token_count)
        rc = rewrite(a, head, &offer, ret_head, err);
    else
        *ret_head = head;
    buf_done(&offer.others);
    return rc;
}
