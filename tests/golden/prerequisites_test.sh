#!/bin/sh
# image/prerequisites refuses a compiler or an interpreter that is too old, before it installs anything.
set -u
top=$(cd "$(dirname "$0")/../.." && pwd)
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
status=0

# refuses PROGRAM OUTPUT FOUND REMEDY
refuses() {
    mkdir "$tmp/$1-$3"
    printf '#!/bin/sh\necho %s\n' "$2" >"$tmp/$1-$3/$1"
    chmod +x "$tmp/$1-$3/$1"
    if ! PATH=$tmp/$1-$3:$PATH "$top/image/prerequisites" build >"$tmp/out" 2>&1 &&
        grep -q "$1 is $3.* Install $4 or later" "$tmp/out"; then
        echo "ok $1 is refused with ${2:-no version}"
    else
        sed 's/^/# /' "$tmp/out"
        echo "not ok $1 is refused with ${2:-no version}"
        status=1
    fi
}

refuses gcc 15.2.0 version 'GCC 16'
refuses python3 'Python 3.9.18' version 'Python 3.15'
refuses node v24.1.0 version 'Node.js 26'
refuses node '' missing 'Node.js 26'
exit $status
