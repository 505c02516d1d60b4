#!/bin/sh
# The rows {name, {x86-64, i386, x32, arm64, arm}} of all system calls, sorted by name; -1: that one lacks it.
#   kernel-glue/abi/syscall_names.sh INCLUDE >syscall_names.h      INCLUDE: of Debian's linux-libc-dev
set -eu

x86=$1/x86_64-linux-gnu/asm arm=$1/arm-linux-gnueabihf/asm
rows=$(awk '
    FNR == 1 { column++ }
    column <= 5 && $2 ~ /^__NR_/ { name = substr($2, 6); names[name]; number[name, column] = $NF + 0 }
    # The private calls of arm, from SYSCALL_OWN_FIRST on.
    $2 ~ /^__ARM_NR_[a-z]/ { name = substr($2, 10); names[name]; sub(/.*\+/, ""); number[name, 5] = 512 + $0 }
    function of(c) { return (name, c) in number ? number[name, c] : -1 }
    END {
        names["sync_file_range2"]
        number["sync_file_range2", 5] = number["arm_sync_file_range", 5]
        # Newer than the headers may be; such a call has one number on all architectures.
        n = split("setxattrat getxattrat listxattrat removexattrat open_tree_attr file_getattr file_setattr", late)
        for (i = 1; i <= n; i++) {
            names[late[i]]
            for (c = 1; c <= 5; c++) number[late[i], c] = 462 + i
        }
        for (name in names) printf "{\"%s\", {%d, %d, %d, %d, %d}},\n", name, of(1), of(2), of(3), of(4), of(5)
    }' "$x86/unistd_64.h" "$x86/unistd_32.h" "$x86/unistd_x32.h" "$1/aarch64-linux-gnu/asm/unistd_64.h" \
    "$arm/unistd-eabi.h" "$arm/unistd.h")
echo "$rows" | LC_ALL=C sort
