/* Fuzzes the PROXY header and ClientHello parsers: no prefix of an accepted input is rejected. */
#include <stdlib.h>

#include "node/ingress/preread.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct net_addr client = {0};
    char name[HOST_BYTES];
    const int taken = preread_proxy(str_make(data, size), &client);
    for (int n = 0; n < taken; n++)
        if ((size_t)taken > size || preread_proxy(str_make(data, (size_t)n), &client) != -E_AGAIN)
            abort();
    if (preread_server_name(str_make(data, size), name) == 0)
        for (size_t n = 0; n < size; n += 7)
            if (preread_server_name(str_make(data, n), name) == -E_SYNTAX)
                abort();
    return 0;
}
