/* Code and constants without pointers, so nothing needs relocating. */
ENTRY(efi_main)
SECTIONS {
    .text 0x1000 : { *(.text*) }
    .rodata ALIGN(0x1000) : { *(.rodata*) }
    /* Firmware moves only an image that has relocations: one block of two that do nothing. */
    .reloc ALIGN(0x1000) : { LONG(0x1000) LONG(12) LONG(0) }
    .data : { *(.data* .bss* .got*) }
    /DISCARD/ : { *(.comment .note*) }
}
ASSERT(SIZEOF(.data) == 0, "an EFI program cannot have static variables or pointers")
