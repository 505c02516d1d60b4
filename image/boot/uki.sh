# shellcheck shell=sh disable=SC2154
# Sourced after arch.sh: turns a directory with the file `stub` and a file for each section into a unified kernel
# image, and back.
uki_sections='bios osrel uname cmdline ucode initrd linux'

# GRUB cannot read a UKI's section table. So the section .bios, which always spans this offset, has a GRUB environment
# block there, with the command line and the sectors of the kernel and the initrd (core/machine/boot_slots/bios.c).
uki_bios_at=262144

# uki_describe DIR UKI
uki_describe() (
    bios='' ucode='' initrd='' linux=''
    "$arch_triplet-objdump" -hw "$2" | awk '$1 ~ /^[0-9]+$/ { print $2, $3, $6 }' >"$1/extents"
    while read -r name size offset; do
        first=$((0x$offset / 512)) count=$(((0x$size + 511) / 512))
        [ $((0x$offset % 512)) = 0 ] || { echo "$0: the section $name is not aligned to a sector" >&2; exit 1; }
        case $name in
        .bios) bios=$((0x$offset)) ;;
        .ucode) ucode=$first ;;
        .initrd) initrd=${ucode:-$first}+$((first + count - ${ucode:-$first})) ;; # with the microcode before it
        .linux) linux=$first+$count ;;
        esac
    done <"$1/extents"
    if [ "$bios" -lt 4096 ] || [ "$bios" -gt $uki_bios_at ]; then
        echo "$0: the section .bios begins at $bios, so it does not span the offset $uki_bios_at" >&2
        exit 1
    fi
    printf '# GRUB Environment Block\nlinux=%s\ninitrd=%s\ncmdline=%s\n' "$linux" "$initrd" "$(cat "$1/cmdline")" |
        dd of="$2" bs=512 seek=$((uki_bios_at / 512)) conv=notrunc status=none
)

# uki_join DIR OUT: the sections begin after the stub's last one, each on a page of its own
uki_join() (
    parts=$1 joined=$2 next=0
    [ "$ARCH" != amd64 ] || [ ! -e "$parts/initrd" ] || head -c $uki_bios_at /dev/zero >"$parts/bios"
    "$arch_triplet-objdump" -hw "$parts/stub" | awk '$1 ~ /^[0-9]+$/ { print $3, $4 }' >"$parts/extents"
    while read -r size address; do
        [ $((0x$address + 0x$size)) -le "$next" ] || next=$((0x$address + 0x$size))
    done <"$parts/extents"
    set --
    for name in $uki_sections; do
        [ -e "$parts/$name" ] || continue
        next=$(((next + 4095) / 4096 * 4096))
        set -- "$@" --add-section ".$name=$parts/$name" --change-section-vma ".$name=$next" \
            --set-section-flags ".$name=data,readonly"
        next=$((next + $(stat -Lc %s "$parts/$name")))
    done
    "$arch_triplet-objcopy" --preserve-dates "$@" "$parts/stub" "$joined" # or the header has the current time
    [ ! -e "$parts/bios" ] || uki_describe "$parts" "$joined"
    touch "$joined"
)

# efi_remove_signatures FILE
efi_remove_signatures() {
    while "$arch_triplet-objdump" -p "$1" | grep -Eq '^Entry 4 0*[1-9a-f]'; do
        sbattach --remove "$1" >/dev/null 2>&1 || { echo "sbattach cannot remove the signature of $1" >&2; exit 1; }
    done
}

# uki_split UKI DIR
uki_split() (
    parts=$2
    mkdir "$parts"
    cp "$1" "$parts/stub"
    efi_remove_signatures "$parts/stub"
    set --
    for name in $uki_sections; do
        "$arch_triplet-objdump" -hw "$parts/stub" | grep -qF " .$name " || continue
        set -- "$@" --dump-section ".$name=$parts/$name" --remove-section ".$name"
    done
    "$arch_triplet-objcopy" --preserve-dates "$@" "$parts/stub"
)

# uki_check_size UKI: installed nodes are upgraded in place, and their partitions cannot grow
uki_check_size() {
    uki_bytes=$(stat -c %s "$1")
    if [ "$uki_bytes" -gt $((arch_uki_mib << 20)) ]; then
        echo "$0: the kernel image has $uki_bytes bytes, and installed nodes accept $arch_uki_mib MiB. Use fewer MODULES or MICROCODE" >&2
        exit 1
    fi
}
