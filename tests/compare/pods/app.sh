#!/bin/sh
# The program of every container, and its exec hooks and probes. It appends what happens to it to /out/journal.
# NAME is the container's; cases.py describes the other variables.
PATH=/bin
note() { echo "$NAME $*" >>/out/journal; }

if [ "$1" = handler ]; then
    until [ -s /tmp/run ]; do sleep 0.2; done
    read -r run </tmp/run
    case $2 in postStart | preStop) note "$2" ;; esac
    [ "$run.$2" != "1.$FAILURE" ]
    exit
fi

finish() {
    [ -z "$MESSAGE_BYTES" ] || seq 9999 | head -c "$MESSAGE_BYTES" >"$MESSAGE_PATH"
    # shellcheck disable=SC2059
    [ -z "$MESSAGE" ] || printf "$MESSAGE" >"$MESSAGE_PATH"
    note exit
    exit "$1"
}

signalled() {
    note "$1"
    case $ON_SIGNAL in
    ignore) return ;;
    slow) sleep 1 ;;
    esac
    [ -z "$AWAIT" ] || [ ! -e /out/ending ] || until grep -q "$AWAIT" /out/journal; do sleep 0.3; done
    finish "${SIGNAL_CODE:-0}"
}

trap 'signalled TERM' TERM
trap 'signalled USR1' USR1
trap 'signalled HUP' HUP
run=1
while [ -e "/out/$NAME.$run" ]; do run=$((run + 1)); done
: >"/out/$NAME.$run"
[ -z "$VIEW" ] || view "$$" "$@" >"/out/$NAME.view" 2>/dev/null
echo "run $run"
case $OUTPUT in
lines) seq 100 ;;
long) seq -s ' ' 9000 && echo end ;;
unfinished) printf 'one\n\nno newline' ;;
crlf) printf 'DOS\r\n' ;;
binary) printf 'b\rc\n\033[1m\303\244\t\n' ;;
esac
note start
[ -n "$VIEW" ] || echo "$run" >/tmp/run
[ "$run.$FAILURE" != 1.exit ] || finish "${CODE:-0}"
[ "$KIND" != init ] || finish 0
read -r _ <"/out/$NAME.release" &
until wait $!; do :; done
finish "${CODE:-0}"
