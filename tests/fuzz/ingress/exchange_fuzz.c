/* Fuzzes the whole proxy with arbitrary client and backend behavior, checking for use after free
 * and leaks. The input is steps separated by 0xfe: a letter for the action (see `step`), a digit
 * for the socket, and bytes. */
#include "tests/lib/ingress_world.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { STEPS = 64 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct str rest = str_make(data, size), one;
    struct ingress g;
    world_begin(&g);
    for (int i = 0; i < STEPS && str_split(&rest, (char)0xfe, &one) && one.n >= 2; i++)
        step(&g, one.p[0], (uint8_t)one.p[1] % SOCKETS, str_make(one.p + 2, one.n - 2));
    world_end(&g);
    return 0;
}
