/* See coroutine.h. */
#include "coroutine.h"

#include <stdint.h>

enum { SAVED_REGISTERS = 6 };

__asm__(".pushsection .text\n"
        ".globl coroutine_switch\n"
        "coroutine_switch:\n"
        "push %rbp; push %rbx; push %r12; push %r13; push %r14; push %r15\n"
        "mov %rsp, (%rdi)\n"
        "mov %rsi, %rsp\n"
        "pop %r15; pop %r14; pop %r13; pop %r12; pop %rbx; pop %rbp\n"
        "ret\n"
        ".popsection");

void *coroutine_frame(void *stack_top, void (*entry)(void))
{
    void **sp = (void **)((uintptr_t)stack_top & ~(uintptr_t)15) - 2;
    *sp = entry;
    return sp - SAVED_REGISTERS;
}
