/* The registers of a system call that seccomp has trapped, in the context of a signal handler. */
#ifndef KERNEL_GLUE_ABI_SIGNAL_CONTEXT_H
#define KERNEL_GLUE_ABI_SIGNAL_CONTEXT_H

#include <ucontext.h>

#if defined(__x86_64__)
/* index: 0 to 2. */
static inline unsigned long signal_context_argument(const ucontext_t *context, unsigned index)
{
    static const int registers[] = {REG_RDI, REG_RSI, REG_RDX};
    return (unsigned long)context->uc_mcontext.gregs[registers[index]];
}

static inline void signal_context_set_result(ucontext_t *context, long result)
{
    context->uc_mcontext.gregs[REG_RAX] = result;
}
#else
static inline unsigned long signal_context_argument(const ucontext_t *context, unsigned index)
{
    return context->uc_mcontext.regs[index];
}

static inline void signal_context_set_result(ucontext_t *context, long result)
{
    context->uc_mcontext.regs[0] = (unsigned long)result;
}
#endif

#endif
