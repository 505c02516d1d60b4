/* See free_list.h. */
#include "lib/base/free_list.h"

#include <sys/auxv.h>

#include "lib/base/str.h"

struct free_list_keys free_list_keys;

/* The kernel's 16 random bytes are also the stack canary, which their hashes do not reveal. */
__attribute__((constructor(102))) static void choose_keys(void)
{
    const void *random = (const void *)getauxval(AT_RANDOM);
    free_list_keys.mask = str_hash(str_make(random, 16));
    free_list_keys.checksum = str_hash(str_make(random, 15));
}
