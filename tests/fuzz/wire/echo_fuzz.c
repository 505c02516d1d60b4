/* ICMP messages from a peer's pod network. No message is the reply to two requests. */
#include "lib/base/assert.h"
#include "lib/net/echo.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct str message = str_make(data, size);
    for (uint8_t family = 4; family <= 6; family += 2)
        ASSERT(!echo_is_reply(message, family, 1) || !echo_is_reply(message, family, 2));
    return 0;
}
