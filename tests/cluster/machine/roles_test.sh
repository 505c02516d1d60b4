#!/bin/sh
# Each role of a control plane on this host is killed: it is back, the API answers
# again, what was written is still there, nobody else has restarted. Then everything ends in order.
# By hand: tests/cluster/machine/roles_test.sh (with build/keelson made).
set -u
top=$(cd "$(dirname "$0")/../../.." && pwd)
keelson=${KEELSON:-$top/build/keelson}
case $keelson in /*) ;; *) keelson=$top/$keelson ;; esac
PATH=$PATH:${BUILD:-$top/build}/tools
dir=$(mktemp -d)
port=$((10000 + $$ % 8000)) # below the ports of guests and of free_port
supervisor=

end() {
    if [ -n "$supervisor" ]; then kill -TERM "$supervisor" 2>/dev/null; wait "$supervisor" 2>/dev/null; fi
    rm -rf "$dir"
}
trap end EXIT
kube() { kubectl --kubeconfig "$dir/data/admin.kubeconfig" --request-timeout=120s "$@" 2>>"$dir/kubectl.log"; }
answers() { kube get --raw /readyz >/dev/null; }
# role_pid NAME: the child of our supervisor with that title
role_pid() {
    for pid in $(cat "/proc/$supervisor/task/$supervisor/children"); do
        [ "$({ tr '\0' ' ' <"/proc/$pid/cmdline"; } 2>/dev/null)" = "keelson: $1 " ] && echo "$pid"
    done
}
# soon COMMAND...: until it succeeds, with the deadline of waiting.py
soon() {
    limit=$(($(date +%s%N) + 120 * 1000000000))
    while ! "$@"; do
        [ "$(date +%s%N)" -lt $limit ] || return 1
        sleep 0.1
    done
}
another_pid() { now=$(role_pid "$1"); [ -n "$now" ] && [ "$now" != "$2" ]; }
# incidents PATTERN TIMES: the log has no others than these
incidents() {
    PYTHONPATH=$top/tests/lib python3 -c 'import incidents, sys
incidents.expect(sys.argv[1], int(sys.argv[2]))
incidents.scan(sys.stdin.read(), "the log")' "$@" <"$dir/log"
}
fail() {
    echo "not ok $*"
    sed 's/^/# /' "$dir/log" | tail -n 20
    exit 1
}

"$keelson" run --data "$dir/data" --role control --listen 127.0.0.1:$port 2>"$dir/log" &
supervisor=$!
soon test -s "$dir/data/admin.kubeconfig" || fail "starts: no admin.kubeconfig"
soon answers || fail "starts: the API does not answer"
echo "ok starts"
kube create namespace kept >/dev/null || fail "writes: $(tail -n 1 "$dir/kubectl.log")"

for role in front control keys; do
    before=$(role_pid $role)
    others=$(for other in front control keys; do [ $other = $role ] || role_pid $other; done)
    [ -n "$before" ] || fail "$role killed: it has no process"
    kill -KILL "$before"
    soon another_pid $role "$before" || fail "$role killed: no new process"
    soon answers || fail "$role killed: the API does not answer again: $(tail -n 1 "$dir/kubectl.log")"
    kube get namespace kept >/dev/null || fail "$role killed: what was written is gone"
    kube create namespace "after-$role" >/dev/null || fail "$role killed: no writes: $(tail -n 1 "$dir/kubectl.log")"
    [ "$others" = "$(for other in front control keys; do [ $other = $role ] || role_pid $other; done)" ] ||
        fail "$role killed: another role has restarted too"
    echo "ok $role killed: back"
done

# A certificate of the cluster's CA still opens the door after keys has restarted: same CA.
kube get namespaces >/dev/null || fail "same CA"
children=$(for role in front control keys; do role_pid $role; done)
kill -TERM "$supervisor"
wait "$supervisor"
status=$?
supervisor=
[ $status = 0 ] || fail "ends in order: exit status $status"
for pid in $children; do [ ! -e "/proc/$pid" ] || fail "ends in order: process $pid is left"; done
echo "ok ends in order"
incidents 'was killed by signal 9' 3 || fail "nothing failed but the three that were killed"

"$keelson" run --data "$dir/data" --role control --listen 127.0.0.1:$port 2>"$dir/log" &
supervisor=$!
soon answers || fail "starts again: the API does not answer"
kube get namespace kept after-front after-control after-keys >/dev/null || fail "starts again: something is gone"
echo "ok starts again with all that was written"

# The supervisor dies: its roles go with it.
children=$(for role in front control keys; do role_pid $role; done)
kill -KILL "$supervisor"
wait "$supervisor" 2>/dev/null
supervisor=
gone() { for pid in $children; do [ ! -e "/proc/$pid" ] || return 1; done; }
soon gone || fail "supervisor killed: roles are left"
incidents none 0 || fail "nothing failed after the second start"
echo "ok supervisor killed: no role is left"

# Wrong words: one line, exit status 2.
for words in bogus "run" "run --bogus" "run --data $dir/x --role king" "config old" "run --data $dir/x --listen nonsense"; do
    lines=$("$keelson" $words 2>&1 >/dev/null)
    status=$?
    [ $status = 2 ] || fail "keelson $words: exit status $status"
    [ "$(echo "$lines" | wc -l)" = 1 ] || fail "keelson $words: more than one line: $lines"
done
echo "ok wrong words and options: one line, exit status 2"
