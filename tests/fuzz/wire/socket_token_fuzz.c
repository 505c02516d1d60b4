/* Each line is a Sec-WebSocket-Protocol header. No token may be left among the subprotocols. */
#include <stdlib.h>

#include "controlplane/frontend/socket_token.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP_ARENA struct arena a = {0};
    struct http_header headers[LIMIT_HEADER_COUNT] = {{STR("upgrade"), STR("websocket")}};
    struct http_head head = {.upgrade = true, .header_count = 1, .headers = headers};
    const struct http_head *once, *twice;
    struct err err = {0};
    struct str rest = str_make(data, size), line;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    while (head.header_count < LIMIT_HEADER_COUNT && str_split(&rest, '\n', &line))
        headers[head.header_count++] = (struct http_header){STR("sec-websocket-protocol"), line};
    if (socket_token_extract(&a, &head, &once, &err) == 0 &&
        (socket_token_extract(&a, once, &twice, &err) < 0 || twice != once))
        abort();
    return 0;
}
