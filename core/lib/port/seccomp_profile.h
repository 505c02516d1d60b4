/* A seccomp profile (OCI's linux.seccomp) as plain data. core/node/oci decodes it, kernel-glue
 * compiles it. */
#ifndef PORT_SECCOMP_PROFILE_H
#define PORT_SECCOMP_PROFILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/base/arch.h"

enum seccomp_action {
    SECCOMP_ALLOW,
    SECCOMP_ERRNO,
    SECCOMP_KILL,
    SECCOMP_KILL_THREAD,
    SECCOMP_KILL_PROCESS,
    SECCOMP_LOG,
    SECCOMP_NOTIFY,
    SECCOMP_TRACE,
    SECCOMP_TRAP,
};
enum seccomp_operator {
    SECCOMP_EQ,
    SECCOMP_NE,
    SECCOMP_LT,
    SECCOMP_LE,
    SECCOMP_GT,
    SECCOMP_GE,
    SECCOMP_MASKED_EQ
};
enum seccomp_architecture {
    SECCOMP_X86_64,
    SECCOMP_X86,
    SECCOMP_X32,
    SECCOMP_AARCH64,
    SECCOMP_ARM,
    SECCOMP_ARCHITECTURES
};
/* This program's, and that of the 32-bit programs which its kernel also runs. */
#define SECCOMP_NATIVE (ARCH_IS_ARM64 ? SECCOMP_AARCH64 : SECCOMP_X86_64)
#define SECCOMP_COMPAT (ARCH_IS_ARM64 ? SECCOMP_ARM : SECCOMP_X86)
enum seccomp_flag { SECCOMP_TSYNC, SECCOMP_LOG_ALL, SECCOMP_SPEC_ALLOW, SECCOMP_WAIT_KILLABLE };
enum { SECCOMP_ARGUMENTS = 6 };

struct seccomp_verdict {
    enum seccomp_action action;
    uint16_t data; /* of SECCOMP_ERRNO and SECCOMP_TRACE */
};

struct seccomp_condition {
    unsigned argument;
    enum seccomp_operator op;
    uint64_t value, masked; /* SECCOMP_MASKED_EQ: (argument & value) == masked */
};

struct seccomp_rule {
    const char *const *names; /* NULL-terminated */
    struct seccomp_verdict verdict;
    /* All must hold; but when two are about the same argument, one is enough, as in runc. */
    const struct seccomp_condition *conditions;
    size_t condition_count;
};

struct seccomp_profile {
    struct seccomp_verdict otherwise;
    unsigned architectures, flags; /* bits by their enums */
    const struct seccomp_rule *rules;
    size_t rule_count;
    bool notifies;  /* a rule has SECCOMP_NOTIFY */
    bool no_enosys; /* calls newer than all rules get `otherwise` too */
    const char *listener_path, *listener_metadata;
};

#endif
