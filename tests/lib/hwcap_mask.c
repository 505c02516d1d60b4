/* For unit tests that are linked like the shipped binary: HWCAP_MASK hides features of the CPU,
 * since every arm64 CPU of QEMU has the cryptography extensions. */
#include <stdlib.h>
#include <sys/auxv.h>

unsigned long real_auxval(unsigned long type) __asm__("__real_getauxval");
unsigned long masked_auxval(unsigned long type) __asm__("__wrap_getauxval");

unsigned long masked_auxval(unsigned long type)
{
    const char *mask = type == AT_HWCAP ? getenv("HWCAP_MASK") : NULL;
    return real_auxval(type) & (mask ? strtoul(mask, NULL, 0) : ~0UL);
}
