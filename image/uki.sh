# shellcheck shell=sh disable=SC2154
# Sourced after arch.sh: turns a directory with the file `stub` and a file for each section into a unified kernel
# image, and back.
uki_sections='osrel uname cmdline ucode initrd linux'

# uki_join DIR OUT: the sections begin after the stub's last one, each on a page of its own
uki_join() (
    parts=$1 joined=$2 next=0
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
    elif [ "$ARCH" = amd64 ] && [ "$uki_bytes" -gt $((30 << 20)) ]; then
        echo "$0: warning: the kernel image exceeds 30 MiB, so nodes that run 0.2.0 must upgrade to a smaller release first" >&2
    fi
}
