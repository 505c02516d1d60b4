/* See syn_filter.h. A TCP socket's filter sees a segment from its TCP header on. */
#include "kernel-glue/abi/syn_filter.h"

#include <errno.h>
#include <sys/socket.h>

#include <linux/filter.h>

enum { FLAGS_AT = 13, SYN = 0x02, RST = 0x04 };

int syn_filter_attach(int fd)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_B | BPF_ABS, FLAGS_AT),
        BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, SYN | RST, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, 0xffff),
        BPF_STMT(BPF_RET | BPF_K, 0),
    };
    const struct sock_fprog program = {sizeof code / sizeof code[0], code};
    return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) < 0
               ? -err_from_errno(errno)
               : 0;
}
