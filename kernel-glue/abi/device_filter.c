/* See device_filter.h. The rules are tried from the last; WANTED holds the access not yet allowed.
 */
#include "kernel-glue/abi/device_filter.h"

#include <linux/bpf.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { RESULT = BPF_REG_0, REQUEST = BPF_REG_1, VALUE = BPF_REG_2, WANTED = BPF_REG_3 };
enum { RULE_INSTRUCTIONS = 12 };

_Static_assert((int)CONTAINER_MKNOD == BPF_DEVCG_ACC_MKNOD &&
                   (int)CONTAINER_READ == BPF_DEVCG_ACC_READ &&
                   (int)CONTAINER_WRITE == BPF_DEVCG_ACC_WRITE,
               "access is the kernel's bits");

struct program {
    struct bpf_insn *code;
    size_t n;
};

static void put(struct program *p, uint8_t code, uint8_t to, int32_t value)
{
    p->code[p->n++] = (struct bpf_insn){.code = code, .dst_reg = to, .imm = value};
}

static void load(struct program *p, uint8_t to, size_t offset)
{
    p->code[p->n++] = (struct bpf_insn){.code = BPF_LDX | BPF_MEM | BPF_W,
                                        .dst_reg = to,
                                        .src_reg = REQUEST,
                                        .off = (int16_t)offset};
}

static void answer(struct program *p, bool allowed)
{
    put(p, BPF_ALU | BPF_MOV, RESULT, allowed);
    put(p, BPF_JMP | BPF_EXIT, 0, 0);
}

/* Every conditional jump of a rule leads to the next rule. */
static void put_rule(struct program *p, const struct container_device_rule *rule)
{
    size_t from = p->n;
    if (rule->type != 'a') {
        load(p, VALUE, offsetof(struct bpf_cgroup_dev_ctx, access_type));
        put(p, BPF_ALU | BPF_AND, VALUE, 0xffff);
        put(p, BPF_JMP32 | BPF_JNE, VALUE,
            rule->type == 'b' ? BPF_DEVCG_DEV_BLOCK : BPF_DEVCG_DEV_CHAR);
    }
    if (rule->major >= 0) {
        load(p, VALUE, offsetof(struct bpf_cgroup_dev_ctx, major));
        put(p, BPF_JMP32 | BPF_JNE, VALUE, (int32_t)rule->major);
    }
    if (rule->minor >= 0) {
        load(p, VALUE, offsetof(struct bpf_cgroup_dev_ctx, minor));
        put(p, BPF_JMP32 | BPF_JNE, VALUE, (int32_t)rule->minor);
    }
    if (rule->allow) {
        put(p, BPF_ALU | BPF_AND, WANTED, (int32_t)(CONTAINER_ANY_ACCESS & ~rule->access));
        put(p, BPF_JMP32 | BPF_JNE, WANTED, 0);
    } else {
        p->code[p->n++] = (struct bpf_insn){
            .code = BPF_ALU | BPF_MOV | BPF_X, .dst_reg = VALUE, .src_reg = WANTED};
        put(p, BPF_ALU | BPF_AND, VALUE, (int32_t)rule->access);
        put(p, BPF_JMP32 | BPF_JEQ, VALUE, 0);
    }
    answer(p, rule->allow);
    for (size_t at = from; at < p->n; at++)
        if (BPF_CLASS(p->code[at].code) == BPF_JMP32)
            p->code[at].off = (int16_t)(p->n - at - 1);
}

static int attach(int cgroup_fd, const struct program *p, struct err *err)
{
    union bpf_attr request;
    memset(&request, 0, sizeof request);
    request.prog_type = BPF_PROG_TYPE_CGROUP_DEVICE;
    request.insns = (uintptr_t)p->code;
    request.insn_cnt = (uint32_t)p->n;
    request.license = (uintptr_t)"Apache-2.0";
    int fd = (int)syscall(SYS_bpf, BPF_PROG_LOAD, &request, sizeof request), rc = 0;
    if (fd < 0)
        return err_set_errno(err, "load the eBPF program of the device rules");
    memset(&request, 0, sizeof request);
    request.target_fd = (uint32_t)cgroup_fd;
    request.attach_bpf_fd = (uint32_t)fd;
    request.attach_type = BPF_CGROUP_DEVICE;
    request.attach_flags = BPF_F_ALLOW_MULTI;
    if (syscall(SYS_bpf, BPF_PROG_ATTACH, &request, sizeof request) < 0)
        rc = err_set_errno(err, "attach the device rules to the cgroup");
    close(fd);
    return rc;
}

int device_filter_attach(int cgroup_fd, const struct container_device_rule *rules, size_t count,
                         struct err *err)
{
    if (count > DEVICE_FILTER_RULES)
        return err_set(err, E_LIMIT, "more than %d device rules", DEVICE_FILTER_RULES);
    struct bpf_insn *code CLEANUP_FREE = mem_calloc((count + 1) * RULE_INSTRUCTIONS, sizeof *code);
    struct program p = {.code = code};
    if (!code)
        return err_set(err, E_NOMEM, "out of memory");
    load(&p, WANTED, offsetof(struct bpf_cgroup_dev_ctx, access_type));
    put(&p, BPF_ALU | BPF_RSH, WANTED, 16);
    while (count)
        put_rule(&p, &rules[--count]);
    answer(&p, false);
    return attach(cgroup_fd, &p, err);
}
