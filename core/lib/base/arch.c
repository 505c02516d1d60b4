/* See arch.h. */
#include "lib/base/arch.h"

#if defined(__x86_64__)
bool arch_has_aes(void)
{
    return __builtin_cpu_supports("aes");
}

bool arch_has_crc32c(void)
{
    return __builtin_cpu_supports("sse4.2");
}
#else
#include <sys/auxv.h>

bool arch_has_aes(void)
{
    return getauxval(AT_HWCAP) & HWCAP_AES;
}

bool arch_has_crc32c(void)
{
    return getauxval(AT_HWCAP) & HWCAP_CRC32;
}
#endif
