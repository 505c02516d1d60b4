/*
 * Entering and leaving the simulated kernel, on amd64. A seccomp filter turns every
 * system call that a simulated process's code makes into SIGSYS, so none reaches Linux.
 *
 * The filter cannot see the program under valgrind, which makes the calls for it. There, each
 * `syscall` instruction must have been replaced by INVALID_OPCODE, which has the same length.
 */
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <ucontext.h>

#include "kernel.h"

/* The canary is in thread-local storage, which these functions switch. */
#define SWITCHES_TLS __attribute__((no_stack_protector))

enum { SET_FS = 0x1002, HAS_FSGSBASE = 2, FAULT_STACK_BYTES = 256 * 1024 };

#define INVALID_OPCODE "\x0f\x04"

struct trap {
    long arguments[6]; /* the last one is r9 */
    long return_address;
};

static struct {
    void *own_tls;
    bool has_fsgsbase;
    const long *arguments; /* of the current call */
} cpu;

SWITCHES_TLS static void set_tls(void *tls)
{
    long number = SYS_arch_prctl;
    if (cpu.has_fsgsbase)
        __asm__ volatile("wrfsbase %0" : : "r"(tls) : "memory");
    else
        __asm__ volatile("syscall" : "+a"(number) : "D"(SET_FS), "S"(tls) : "rcx", "r11", "memory");
}

/* musl's clone keeps the thread's function in r9, and nothing else in a register. */
SWITCHES_TLS static _Noreturn void jump(void *sp, void *pc, void *r9)
{
    set_tls(kernel.current->tls);
    __asm__ volatile("mov %0, %%rsp; mov %2, %%r9; jmp *%1" : : "D"(sp), "S"(pc), "d"(r9), "a"(0));
    __builtin_unreachable();
}

void cpu_enter(void *sp, void *pc)
{
    jump(sp, pc, NULL);
}

static void start_clone(void *stack_top)
{
    void **top = stack_top;
    jump(top, top[-1], top[-2]);
}

void cpu_clone(struct thread *child, void *stack_top)
{
    const struct trap *trap = (const struct trap *)cpu.arguments; /* clone always traps */
    long *top = stack_top;
    top[-1] = trap->return_address;
    top[-2] = trap->arguments[5];
    thread_prepare(child, top - 2, start_clone, top);
}

SWITCHES_TLS long cpu_system_call(long number, const long arguments[6])
{
    set_tls(cpu.own_tls);
    cpu.arguments = arguments;
    const long result = system_call(number, (const union argument *)arguments);
    set_tls(kernel.current->tls);
    return result;
}

/* Stands in for a `syscall` instruction: rcx has the address behind it, and all registers but rax,
 * rcx and r11 are kept. It pushes a struct trap below the red zone. */
void cpu_trap_entry(void);
__asm__(".pushsection .text\n"
        "cpu_trap_entry:\n"
        "sub $128, %rsp; push %rbp\n"
        "push %rcx; push %r9; push %r8; push %r10; push %rdx; push %rsi; push %rdi\n"
        "mov %rsp, %rbp; and $-16, %rsp; sub $512, %rsp; fxsave64 (%rsp)\n"
        "mov %rax, %rdi; mov %rbp, %rsi; call cpu_system_call\n"
        "fxrstor64 (%rsp); mov %rbp, %rsp\n"
        "pop %rdi; pop %rsi; pop %rdx; pop %r10; pop %r8; pop %r9; pop %rcx\n"
        "pop %rbp; add $128, %rsp; jmp *%rcx\n"
        ".popsection");

/* A call may block, so it is made after the handler has returned. */
SWITCHES_TLS static void trapped(int signal, siginfo_t *info, void *context)
{
    greg_t *r = ((ucontext_t *)context)->uc_mcontext.gregs;
    const bool replaced = signal == SIGILL && !memcmp((void *)r[REG_RIP], INVALID_OPCODE, 2);
    if (replaced || signal == SIGSYS) {
        r[REG_RCX] = r[REG_RIP] + (replaced ? 2 : 0);
        r[REG_RIP] = (greg_t)cpu_trap_entry;
    } else if (signal != SIGSEGV || !space_handle_fault(info->si_addr)) {
        set_tls(cpu.own_tls);
        space_crash(strsignal(signal), (void *)r[REG_RIP], (void *)r[REG_RSP]);
    }
}

static void install_handlers(void)
{
    static const int signals[] = {SIGSYS, SIGSEGV, SIGBUS, SIGILL, SIGFPE};
    const stack_t stack = {.ss_sp = kernel_alloc(FAULT_STACK_BYTES), .ss_size = FAULT_STACK_BYTES};
    const struct sigaction action = {.sa_sigaction = trapped, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigaltstack(&stack, NULL);
    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++)
        sigaction(signals[i], &action, NULL);
}

void cpu_init(void)
{
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, instruction_pointer) + 4),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, SPACES_START >> 32, 0, 2),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, SPACES_END >> 32, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    cpu.own_tls = __builtin_thread_pointer();
    cpu.has_fsgsbase = getauxval(AT_HWCAP2) & HAS_FSGSBASE;
    install_handlers();
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0 ||
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter, 0, 0) < 0)
        sim_fail("the simulator needs seccomp filters: %s", strerror(errno));
}
