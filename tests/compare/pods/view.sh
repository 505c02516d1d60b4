#!/bin/sh
# view PID ARGUMENT...: prints what that process sees, as lines of KEY=VALUE.
process=/proc/$1
echo "pid 1=$(($1 == 1))"
shift
echo "arguments=$# $*"
echo "directory=$PWD"
tr '\0' '\n' <"$process/environ" | sed 's/^/env /'
sed -nE 's/^(Umask|[UG]id|Groups|Cap...|NoNewPrivs|Seccomp):\s*/\1=/p' "$process/status"
grep . /etc/hosts /etc/hostname /etc/resolv.conf /proc/sys/kernel/hostname /proc/sys/net/ipv4/ip_local_port_range | sed 's/:/=/'
awk '$5 !~ "^/sys/fs/cgroup/" { print "mount " $5 "=" substr($6, 1, 2) }' "$process/mountinfo"
stat -L -c 'stat %n=%F %a %u:%g' . / /etc/host* /etc/resolv.conf /data /data/* /empty /new /v /v/* /v/*/* \
    /dev /dev/null /dev/tty /dev/ptmx /dev/shm /dev/mqueue /dev/console "$MESSAGE_PATH" /var/run/secrets/*/*/*
stat -L -c 'stdin=%F' "$process/fd/0"
echo devices=/dev/: /dev/*
mknod /dev/new-zero c 1 5 && true </dev/new-zero
echo "mknod=$?"
for directory in . /data /empty /v /dev/shm; do
    true >"$directory/written"
    echo "write $directory=$?"
done
