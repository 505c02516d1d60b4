/*
 * What a shell cannot ask for inside a container. Each line of stdin is a system call,
 * "BITS NUMBER A B C" with 64 or 32 bits; each line of stdout its result, or minus errno.
 */
#include <stdio.h>

int main(void)
{
    unsigned long bits, number, a, b, c;
    while (scanf("%lu %lu %lu %lu %lu", &bits, &number, &a, &b, &c) == 5) {
        long result;
        if (bits == 32)
            __asm__ volatile("int $0x80"
                             : "=a"(result)
                             : "a"(number), "b"(a), "c"(b), "d"(c)
                             : "r8", "r9", "r10", "r11", "memory");
        else
            __asm__ volatile("syscall"
                             : "=a"(result)
                             : "a"(number), "D"(a), "S"(b), "d"(c)
                             : "rcx", "r11", "memory");
        printf("%d\n", (int)result);
    }
    return 0;
}
