/*
 * Makes a static program's relocated constants read-only, which musl does only in its dynamic
 * linker. image/libraries/deps.mk adds this to the start file, so no program can be linked without
 * it.
 */
#include <elf.h>
#include <stdint.h>
#include <sys/auxv.h>
#include <sys/mman.h>

extern char program_start[] __asm__("__ehdr_start") __attribute__((visibility("hidden")));

__attribute__((constructor(101))) static void protect_relro(void)
{
    const Elf64_Ehdr *header = (const void *)program_start;
    const Elf64_Phdr *segments = (const void *)(program_start + header->e_phoff);
    const uintptr_t page_mask = -getauxval(AT_PAGESZ);
    for (unsigned i = 0; i < header->e_phnum; i++) {
        const uintptr_t first = segments[i].p_vaddr & page_mask;
        const uintptr_t end = (segments[i].p_vaddr + segments[i].p_memsz) & page_mask;
        if (segments[i].p_type == PT_GNU_RELRO &&
            mprotect(program_start + first, end - first, PROT_READ) != 0)
            __builtin_trap();
    }
}
