#!/bin/sh
# The rows {name, {x86-64, i386, x32}} of all system calls, sorted by name; -1: that one lacks it.
#   kernel-glue/abi/syscall_names.sh INCLUDE/asm >syscall_names.h
set -eu

awk '
    FNR == 1 { column++ }
    $2 ~ /^__NR_/ { name = substr($2, 6); names[name]; number[name, column] = $NF + 0 }
    function of(c) { return (name, c) in number ? number[name, c] : -1 }
    END {
        # Newer than the headers may be; such a call has one number on all architectures.
        n = split("setxattrat getxattrat listxattrat removexattrat open_tree_attr file_getattr file_setattr", late)
        for (i = 1; i <= n; i++) {
            names[late[i]]
            for (c = 1; c <= 3; c++) number[late[i], c] = 462 + i
        }
        for (name in names) printf "{\"%s\", {%d, %d, %d}},\n", name, of(1), of(2), of(3)
    }' "$1/unistd_64.h" "$1/unistd_32.h" "$1/unistd_x32.h" | LC_ALL=C sort
