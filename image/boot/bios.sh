# shellcheck shell=sh
# Sourced by the scripts that place image/boot/mkbios's grub.img: GRUB's boot sector, followed by its core image.

# bios_put_number FILE OFFSET NUMBER: in 32 bits
bios_put_number() {
    for bios_shift in 0 8 16 24; do
        printf %b "\\0$(printf %o $(($3 >> bios_shift & 255)))"
    done | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

# bios_install GRUB.IMG DISK SECTOR: writes the core image there, and keeps the disk's partition table.
# The boot sector points to the core image's first sector, and that one to the rest.
bios_install() {
    dd if="$1" of="$2" bs=440 count=1 conv=notrunc status=none
    dd if="$1" of="$2" bs=512 skip=1 seek="$3" conv=notrunc status=none
    bios_put_number "$2" $((0x5c)) "$3"
    bios_put_number "$2" $(($3 * 512 + 0x1f4)) $(($3 + 1))
}
