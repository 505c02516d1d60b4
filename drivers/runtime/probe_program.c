/* See port/probe_program.h. The shim's executable contains it: drivers/shim/probe.c. */
#include "port/probe_program.h"

extern const char shim_elf_start[], shim_elf_end[];

struct str probe_program(void)
{
    return str_make(shim_elf_start, (size_t)((uintptr_t)shim_elf_end - (uintptr_t)shim_elf_start));
}
