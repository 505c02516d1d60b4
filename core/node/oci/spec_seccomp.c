/* Parses linux.seccomp of config.json, which is also the format of a pod's Localhost profile. */
#include <errno.h>

#include "node/oci/reader.h"
#include "node/oci/spec.h"

const char *const oci_seccomp_actions[] = {
    [SECCOMP_ALLOW] = "SCMP_ACT_ALLOW",
    [SECCOMP_ERRNO] = "SCMP_ACT_ERRNO",
    [SECCOMP_KILL] = "SCMP_ACT_KILL",
    [SECCOMP_KILL_THREAD] = "SCMP_ACT_KILL_THREAD",
    [SECCOMP_KILL_PROCESS] = "SCMP_ACT_KILL_PROCESS",
    [SECCOMP_LOG] = "SCMP_ACT_LOG",
    [SECCOMP_NOTIFY] = "SCMP_ACT_NOTIFY",
    [SECCOMP_TRACE] = "SCMP_ACT_TRACE",
    [SECCOMP_TRAP] = "SCMP_ACT_TRAP",
    NULL,
};
const char *const oci_seccomp_operators[] = {
    [SECCOMP_EQ] = "SCMP_CMP_EQ",
    [SECCOMP_NE] = "SCMP_CMP_NE",
    [SECCOMP_LT] = "SCMP_CMP_LT",
    [SECCOMP_LE] = "SCMP_CMP_LE",
    [SECCOMP_GT] = "SCMP_CMP_GT",
    [SECCOMP_GE] = "SCMP_CMP_GE",
    [SECCOMP_MASKED_EQ] = "SCMP_CMP_MASKED_EQ",
    NULL,
};
const char *const oci_seccomp_flags[] = {
    [SECCOMP_TSYNC] = "SECCOMP_FILTER_FLAG_TSYNC",
    [SECCOMP_LOG_ALL] = "SECCOMP_FILTER_FLAG_LOG",
    [SECCOMP_SPEC_ALLOW] = "SECCOMP_FILTER_FLAG_SPEC_ALLOW",
    [SECCOMP_WAIT_KILLABLE] = "SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV",
    NULL,
};
/* enum seccomp_architecture first. No call of the others can reach this machine's kernel. */
const char *const oci_seccomp_architectures[] = {
    "SCMP_ARCH_X86_64",      "SCMP_ARCH_X86",         "SCMP_ARCH_X32",      "SCMP_ARCH_AARCH64",
    "SCMP_ARCH_ARM",         "SCMP_ARCH_LOONGARCH64", "SCMP_ARCH_M68K",     "SCMP_ARCH_MIPS",
    "SCMP_ARCH_MIPS64",      "SCMP_ARCH_MIPS64N32",   "SCMP_ARCH_MIPSEL",   "SCMP_ARCH_MIPSEL64",
    "SCMP_ARCH_MIPSEL64N32", "SCMP_ARCH_PARISC",      "SCMP_ARCH_PARISC64", "SCMP_ARCH_PPC",
    "SCMP_ARCH_PPC64",       "SCMP_ARCH_PPC64LE",     "SCMP_ARCH_RISCV64",  "SCMP_ARCH_S390",
    "SCMP_ARCH_S390X",       "SCMP_ARCH_SH",          "SCMP_ARCH_SHEB",     NULL,
};

static struct seccomp_verdict read_verdict(struct oci_reader *r, const struct json *o,
                                           const char *where, const char *action,
                                           const char *number)
{
    struct seccomp_verdict v = {.action = oci_choice(r, o, where, action, oci_seccomp_actions)};
    if (v.action == SECCOMP_ERRNO || v.action == SECCOMP_TRACE)
        v.data = (uint16_t)oci_number_in(r, o, where, number, 0, UINT16_MAX, EPERM);
    return v;
}

static void read_conditions(struct oci_reader *r, const struct json *array,
                            struct seccomp_rule *rule)
{
    static const char where[] = "linux.seccomp.syscalls.args";
    struct seccomp_condition *out = oci_room(r, json_count(array), sizeof *out);
    for (const struct json *j = json_first(array); out && j; j = j->next) {
        struct seccomp_condition *c = &out[rule->condition_count++];
        c->argument = (unsigned)oci_number_in(r, j, where, "index", 0, SECCOMP_ARGUMENTS - 1, 0);
        c->op = oci_choice(r, j, where, "op", oci_seccomp_operators);
        c->value = (uint64_t)oci_number(r, j, where, "value", 0);
        c->masked = (uint64_t)oci_number(r, j, where, "valueTwo", 0);
    }
    rule->conditions = out;
}

static void read_rule(struct oci_reader *r, const struct json *j, struct seccomp_rule *rule)
{
    static const char where[] = "linux.seccomp.syscalls";
    static const char docker[] = "is part of Docker's profile format, not OCI's";
    rule->names = oci_texts(r, j, where, "names");
    rule->verdict = read_verdict(r, j, where, "action", "errnoRet");
    read_conditions(r, oci_array(r, j, where, "args"), rule);
    /* Ignoring these would allow what the profile means to forbid. */
    oci_refuse(r, j, where, "name", docker);
    oci_refuse(r, j, where, "includes", docker);
    oci_refuse(r, j, where, "excludes", docker);
    for (const char *const *name = rule->names; *name; name++)
        if (rule->verdict.action == SECCOMP_NOTIFY && cstr_eq(*name, "sendmsg"))
            oci_wrong(
                r, where, "action",
                "other than SCMP_ACT_NOTIFY for sendmsg, which is needed to pass the listener");
}

const struct seccomp_profile *oci_read_seccomp(struct oci_reader *r, const struct json *profile)
{
    static const char where[] = "linux.seccomp";
    const struct json *array = oci_array(r, profile, where, "syscalls");
    if (!oci_text(r, profile, where, "defaultAction")[0] && !json_count(array))
        return NULL;
    struct seccomp_profile *p = oci_room(r, 0, sizeof *p);
    struct seccomp_rule *rules = oci_room(r, json_count(array), sizeof *rules);
    if (r->rc < 0)
        return NULL;
    p->otherwise = read_verdict(r, profile, where, "defaultAction", "defaultErrnoRet");
    p->architectures = 1u << SECCOMP_NATIVE |
                       oci_choices(r, profile, where, "architectures", oci_seccomp_architectures);
    p->flags = json_absent(json_get(profile, "flags"))
                   ? 1u << SECCOMP_SPEC_ALLOW
                   : oci_choices(r, profile, where, "flags", oci_seccomp_flags);
    p->listener_path = oci_text(r, profile, where, "listenerPath");
    p->listener_metadata = oci_text(r, profile, where, "listenerMetadata");
    p->rules = rules;
    for (const struct json *j = json_first(array); j; j = j->next, p->rule_count++) {
        read_rule(r, j, &rules[p->rule_count]);
        p->notifies |= rules[p->rule_count].verdict.action == SECCOMP_NOTIFY;
    }
    if (p->otherwise.action == SECCOMP_NOTIFY)
        oci_wrong(r, where, "defaultAction", "other than SCMP_ACT_NOTIFY");
    if (p->notifies && !p->listener_path[0])
        oci_wrong(r, where, "listenerPath", "set when a rule has SCMP_ACT_NOTIFY");
    return p;
}

int oci_seccomp_decode(struct arena *a, struct str json, const struct seccomp_profile **ret_profile,
                       struct err *err)
{
    struct oci_reader r = {.a = a, .err = err};
    const struct seccomp_profile *p = oci_read_seccomp(&r, oci_read_document(&r, json));
    if (!p)
        oci_wrong(&r, "", "defaultAction", "given");
    if (r.rc == 0)
        *ret_profile = p;
    return r.rc;
}
