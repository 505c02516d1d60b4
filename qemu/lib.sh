# What qemu/cluster and qemu/run share. Sourced; `top` is the checkout.
. "$top/qemu/arch.sh"
build=${BUILD:-$top/build$(arch_dir "$ARCH")}
case $build in /*) ;; *) build=$top/$build ;; esac
deps=${KEELSON_DEPS:-$top/build/deps$(arch_dir "$ARCH")}
KERNEL=${KERNEL:-$(cat "$build/kernel-choice" 2>/dev/null || echo debian)}
PATH=$PATH:/usr/sbin:/sbin:$top/build/tools
me=${0##*/}
. "$top/qemu/net.sh"
. "$top/qemu/hardware.sh"

die() { echo "qemu/$me: $*" >&2; exit 1; }
usage_error() { echo "qemu/$me: $* (see qemu/$me help)" >&2; exit 2; }
keelson() { "$top/image/toolchain/run-target" "$build/keelson" "$@"; }
# A zombie without other threads does not count: a container's PID 1 may never reap it.
running() { kill -0 "$1" 2>/dev/null && [ "$(grep -Ecs '^(State:.Z|Threads:.1$)' "/proc/$1/status")" != 2 ]; }
alive() { [ -s "$1" ] && running "$(cat "$1")"; }

# Prints kvm or tcg. /dev/kvm that opens proves nothing: on some hosts a guest hangs in it. So a
# kernel without any root must get as far as missing it within seconds, in a guest like a node's.
# The answer is kept in build/accelerator.
accelerator() {
    answer=$top/build/accelerator
    [ "$qemu" = "qemu-system-$(uname -m)" ] || { echo tcg; return; }
    [ -z "${ACCEL:-}" ] || { echo "$ACCEL"; return; }
    if [ ! -s "$answer" ]; then
        mkdir -p "$top/build"
        result=tcg
        if [ -w /dev/kvm ] && [ -e "$kernel" ]; then
            # In braces: the shell itself would tell that QEMU was killed.
            last=$({ timeout -s KILL 6 "$qemu" $(guest_like kvm) -m 512 -no-reboot -serial stdio \
                -kernel "$kernel" -append "console=$serial_port panic=-1" </dev/null |
                grep -a 'VFS: Unable to mount root' || true; } 2>/dev/null)
            [ -z "$last" ] || result=kvm
        fi
        echo $result >"$answer"
    fi
    cat "$answer"
}

# guest_like ACCEL: the options that decide whether an accelerator works
guest_like() {
    case $1 in kvm) cpu=host ;; *) cpu=$tcg_cpu ;; esac
    echo "-accel $1 -cpu $cpu -M ${board:-$default_board} -smp ${SMP:-2} -nodefaults -display none"
    # Without KVM, waking another thread for each request costs more than handling it.
    [ "$1" = kvm ] || echo "-global virtio-blk-pci.ioeventfd=off -global virtio-net-pci.ioeventfd=off"
}

port_free() { ! (ss -Htln "sport = :$1" 2>/dev/null | grep -q .); }

# free_base NODES: the first of a block of ports. Each node has NODE_BLOCK of them: its API's and its
# kubelet's, which are free, and its node ports, of which those are forwarded that are free.
NODE_BLOCK=20
VIRTUAL_IP_OFFSET=9 # in the first block: the API at the virtual IP address
free_base() {
    first=${PORT:-16443}
    base=$first last=$((first + 10000))
    block=$((($1 * NODE_BLOCK + 99) / 100 * 100))
    while [ "$base" -lt "$last" ]; do
        ok=1 p=$base
        port_free $((base + VIRTUAL_IP_OFFSET)) || ok=
        while [ "$p" -lt $((base + $1 * NODE_BLOCK)) ]; do
            port_free "$p" && port_free $((p + 1)) || ok=
            p=$((p + NODE_BLOCK))
        done
        [ -z "$ok" ] || { echo "$base"; return; }
        base=$((base + block))
    done
    die "no free port for the API between $first and $last"
}

# forward PORT GUEST GUESTPORT: hostfwd option; GUEST may be empty where there is but one
forward() { printf ',hostfwd=tcp:127.0.0.1:%s-%s:%s' "$1" "$2" "$3"; }

# start_node DIR NAME [FOREGROUND]: boots the node whose disk is DIR/NAME/disk.img
start_node() {
    node=$1/$2
    . "$1/env"
    load_arch "$2"
    board=
    accel=$(accelerator)
    mac=52:54:00:12:34:56
    if [ "$NODES" = "$2" ]; then
        net="user,id=net0${USER_NET:+,$USER_NET}$(forward "$API_PORT" '' 6443)$(forward "$((API_PORT + 1))" '' 10250)"
        for p in $NODE_PORTS; do net="$net$(forward "${p%%:*}" '' "${p##*:}")"; done
    else
        start_switch "$1"
        net="stream,id=net0,server=off,addr.type=unix,addr.path=$1/switch/$2"
        mac=$(printf '52:54:00:4b:00:%02x' "$(number_of "$2")")
    fi
    [ "$POWER_LOSS" = 0 ] || start_disk "$node"
    load_profile "$(profile_of "${HARDWARE:-virtio}" "$(number_of "$2")")" "$mac"
    [ "$node_arch" = amd64 ] || board=$default_board
    append=
    [ "$has_uefi" = 1 ] || append="keelson.disk=PARTUUID=$(esp_guid "$node/disk.img")"
    # Without a serial port console.log comes from a virtio console.
    [ "$has_serial" = 1 ] || append="$append console=hvc0"
    # Linux panics if timer interrupts are late in its first moments, as on a busy host. Under KVM it skips that check.
    [ "$accel:$node_arch" != tcg:amd64 ] || append="$append no_timer_check"
    append="$append ${APPEND:-}"
    set -- $(guest_like "$accel") -name "keelson-$2" -m "$MEMORY" \
        -drive "id=disk0,$(disk_of "$node"),format=raw,if=none,$drive,discard=unmap" -netdev "$net" $devices \
        -qmp "unix:$node/qmp,server=on,wait=off" -pidfile "$node/pid"
    [ "${WATCHDOG:-1}" = 0 ] || set -- "$@" -device i6300esb -action watchdog=reset
    if [ "${NUMA:-0}" = 1 ]; then
        for half in 0 1; do
            set -- "$@" -object "memory-backend-ram,id=ram$half,size=$((MEMORY / 2))M" -numa "node,cpus=$half,memdev=ram$half"
        done
    fi
    [ -z "${NO_REBOOT:-}" ] || set -- "$@" -no-reboot
    if [ "${TPM:-0}" = 1 ]; then
        start_tpm "$node"
        set -- "$@" -chardev "socket,id=tpm0,path=$node/tpm/socket" -tpmdev emulator,id=tpm0,chardev=tpm0 \
            -device tpm-crb,tpmdev=tpm0
    fi
    if [ "$DIRECT" = 1 ] || [ "$has_uefi" = 0 ]; then
        set -- "$@" -kernel "${DIRECT_KERNEL:-$kernel}" -initrd "${DIRECT_INITRD:-$node_build/initramfs.cpio.zst}" \
            -append "$(cat "$node_build/cmdline") $append"
    else
        [ -e "$node/vars.fd" ] || cp --sparse=always "$firmware_vars" "$node/vars.fd"
        set -- "$@" -drive "if=pflash,format=raw,unit=0,readonly=on,file=$firmware_code" \
            -drive "if=pflash,format=raw,unit=1,file=$node/vars.fd"
        [ "$append" = ' ' ] ||
            set -- "$@" -smbios "type=11,value=io.systemd.stub.kernel-cmdline-extra=$(echo "$append" | sed 's/,/,,/g')"
    fi
    [ -z "${GDB:-}" ] || set -- "$@" -gdb "tcp:127.0.0.1:$GDB"
    if [ "$has_serial" = 1 ]; then
        set -- "$@" -serial chardev:serial0
    else
        set -- "$@" -device virtio-serial-pci,max_ports=1 -device virtconsole,chardev=serial0
    fi
    serial="id=serial0,logfile=$node/console.log,logappend=on"
    if [ -n "${FOREGROUND:-}" ]; then
        "$qemu" "$@" -chardev "stdio,mux=off,signal=off,$serial"
    else
        "$qemu" "$@" -chardev "socket,path=$node/console,server=on,wait=off,$serial" \
            ${unplugged:+-S} -daemonize </dev/null || die "QEMU did not start"
        if [ -n "$unplugged" ]; then
            "$top/qemu/monitor" "$node/qmp" set_link "name=$unplugged" up=false >/dev/null
            "$top/qemu/monitor" "$node/qmp" cont >/dev/null
        fi
    fi
}

# prepare DIR NAMES…: disks, ports and credentials, unless the cluster is there already
prepare() {
    dir=$1
    shift
    if [ -e "$dir/env" ]; then return; fi
    for name; do
        load_arch "$name"
        [ -e "$node_build/keelson.img" ] || die "$node_build/keelson.img is missing: make image ARCH=$node_arch"
        command -v "$qemu" >/dev/null || die "$qemu is missing: ARCH=$node_arch image/prerequisites run"
        [ "$node_arch${TPM:-0}" != arm641 ] || die "--tpm needs amd64: Debian's arm64 kernel has no driver for QEMU's TPM"
    done
    mkdir -p "$dir"
    port=$(free_base $#)
    VIRTUAL_IP_PORT=
    [ "${control:-1}" = 1 ] || [ "${SEPARATE:-0}" = 1 ] || VIRTUAL_IP_PORT=$((port + VIRTUAL_IP_OFFSET))
    rm -rf "$dir/config"
    cat ${EXTRA_CONFIG:+"$EXTRA_CONFIG"} </dev/null >"$dir/extra.yaml"
    i=0
    for name; do
        mkdir -p "$dir/$name"
        write_ports "$dir/$name/ports" $((port + i * NODE_BLOCK))
        i=$((i + 1))
    done
    if [ -n "${flashed:-}" ]; then
        ln -sf "$(realpath "$flashed")" "$dir/node1/disk.img"
        cp "$flashed_kubeconfig" "$dir/node1/kubeconfig"
    elif [ $# = 1 ]; then
        new_config "${CLUSTER_NAME:-node1}" "127.0.0.1:$port" "$dir/config"
        cat "$dir/config/keelson.yaml" "$dir/extra.yaml" >"$dir/node1/keelson.yaml"
        cp "$dir/config/admin.kubeconfig" "$dir/node1/kubeconfig"
    else
        prepare_several "$dir" "$@"
    fi
    cp "$dir/node1/kubeconfig" "$dir/kubeconfig"
    [ -z "$VIRTUAL_IP_PORT" ] || point_at "$dir/node1/kubeconfig" "$VIRTUAL_IP_PORT" >"$dir/kubeconfig"
    chmod 600 "$dir/kubeconfig" "$dir"/*/kubeconfig
    [ -n "${flashed:-}" ] || for name; do blank_disk "$dir" "$name"; done
    {
        cat "$dir/node1/ports"
        echo "MEMORY=$MEMORY"
        echo "DIRECT=$DIRECT"
        echo "HARDWARE=${hardware:-virtio}"
        echo "NODE_ARCHS=$NODE_ARCHS"
        echo "POWER_LOSS=${POWER_LOSS:-0}"
        echo "TPM=${TPM:-0}"
        echo "SEPARATE=${SEPARATE:-0}"
        echo "CONTROL=${control:-1}"
        echo "VIRTUAL_IP_PORT=$VIRTUAL_IP_PORT"
        echo "NODES='$*'"
    } >"$dir/env.new"
    mv "$dir/env.new" "$dir/env"
}

# write_ports FILE BASE
write_ports() {
    node_ports=
    n=0
    for guest in ${GUEST_PORTS:-30080 30443 30000 30001 80 443}; do
        n=$((n + 1))
        host=$(($2 + 10 + n))
        [ $n -lt 10 ] || die "more than 9 GUEST_PORTS"
        if port_free "$host"; then
            node_ports="$node_ports $host:$guest"
        else
            echo "warning: local port $host is taken, so port $guest is not forwarded; PORT=N moves all ports" >&2
        fi
    done
    printf "API_PORT=%s\nNODE_PORTS='%s'\n" "$2" "${node_ports# }" >"$1"
}

# new_config NAME ENDPOINT DIR: by the binary beside DISK_IMAGE, if any, since an older release knows fewer keys
new_config() {
    config_binary=$(dirname "${DISK_IMAGE:-$build/keelson.img}")/keelson
    [ -f "$config_binary" ] || config_binary=$build/keelson
    "$top/image/toolchain/run-target" "$config_binary" config new --name "$1" --endpoint "$2" --out "$3" >"$dir/config.log" 2>&1 ||
        { cat "$dir/config.log" >&2; die "keelson config new failed"; }
}

# blank_disk DIR NAME: as the node finds it when it boots for the first time
blank_disk() {
    rm -f "$1/$2/vars.fd"
    load_arch "$2"
    cp --sparse=always "${DISK_IMAGE:-$node_build/keelson.img}" "$1/$2/disk.img"
    # The state partition is grown by the node itself on first boot.
    truncate -s "${DISK:-4G}" "$1/$2/disk.img"
    keelson config put --image "$1/$2/disk.img" "$1/$2/keelson.yaml" >/dev/null
}

# Names the web console, unless the first node's keelson.yaml turns it off.
show_web_console() {
    ! grep -qsiE '^[^#]*web_console"?: *false' "$dir/node1/keelson.yaml" || return 0
    echo "Web console:            $(sed -n 's/^ *server: *//p' "$dir/kubeconfig" | tr -d '"')/ui/"
    echo "Get a login link with:  $build/keelson ui --kubeconfig $dir/kubeconfig"
}

# kube_at KUBECONFIG WORDS…: a request to a booting guest may be lost, so its timeout is short. For a
# slow machine, it grows by a second with every 20 s of wait_until.
kube_at() { kubectl --request-timeout=$((5 + ${took:-0} / 2000))s --kubeconfig "$@"; }
kube() { kube_at "$dir/kubeconfig" "$@"; }

# wait_until DIR SECONDS CONDITION WORDS…: until the condition holds, or says why not
wait_until() {
    dir=$1 limit=$2
    shift 2
    . "$dir/env"
    began=$(date +%s%N)
    while :; do
        if "$@"; then holds=1; else holds=; fi
        took=$((($(date +%s%N) - began) / 10000000))
        [ -z "$holds" ] || return 0
        for name in ${waited_for:-$NODES}; do
            alive "$dir/$name/pid" || explain "node $name is not running any more"
        done
        [ $took -lt $((limit * 100)) ] || explain "not Ready after $limit s: $(tail -n 1 "$dir/kubectl.err")"
        sleep $((1 + took / 6000)) # each try starts kubectl, and costs the booting guest a TLS handshake
    done
}

wait_ready() {
    wait_until "$1" "$2" all_ready
    printf 'Ready after %d.%02d s\n' $((took / 100)) $((took % 100))
}

all_ready() {
    case $NODES in
    *' '*) for name in $NODES; do node_ready "$name" || return 1; done ;;
    *) kube get nodes --no-headers 2>"$dir/kubectl.err" | awk '$2 ~ /^Ready/ { n++ } END { exit !n }' ;;
    esac
}

explain() {
    for name in $NODES; do
        echo "--- last lines of $dir/$name/console.log" >&2
        tail -n 30 "$dir/$name/console.log" 2>/dev/null | tr -d '\r' >&2
    done
    die "$*"
}

# quit_node DIR NAME: ends QEMU at once, as if the plug were pulled
quit_node() {
    end_process "$1/$2/pid"
    tries=0
    while alive "$1/$2/disk.pid"; do # it settles what is lost
        tries=$((tries + 1))
        [ $tries -lt 200 ] || end_process "$1/$2/disk.pid"
        sleep 0.1
    done
    rm -f "$1/$2/disk.pid"
}

# disk_of NODE: where its QEMU finds its disk
disk_of() {
    if [ "$POWER_LOSS" = 0 ]; then echo "file=$1/disk.img"; else echo "file=nbd+unix:///?socket=$1/disk"; fi
}

# start_disk NODE: a disk that forgets what was not flushed
start_disk() {
    rm -f "$1/disk"
    setsid "$top/qemu/disk" "$1/disk.img" "$1/disk" ${POWER_LOSS_SEED:-} >>"$1/disk.log" 2>&1 </dev/null &
    echo $! >"$1/disk.pid"
    wait_for_socket "$1/disk" "$1/disk.log"
}

# start_tpm NODE: a chip of its own, which ends with its QEMU and remembers in NODE/tpm
start_tpm() {
    mkdir -p "$1/tpm"
    rm -f "$1/tpm/socket"
    swtpm socket --tpm2 --tpmstate "dir=$1/tpm" --ctrl "type=unixio,path=$1/tpm/socket" --terminate --daemon \
        --log "file=$1/tpm/log" || die "swtpm does not start: $(tail -n 3 "$1/tpm/log")"
    wait_for_socket "$1/tpm/socket" "$1/tpm/log"
}

# wait_for_socket PATH LOG
wait_for_socket() {
    tries=0
    until [ -S "$1" ]; do
        tries=$((tries + 1))
        [ $tries -lt 1200 ] || die "$1 is not served: $(tail -n 3 "$2")"
        sleep 0.1
    done
}

end_process() {
    alive "$1" || { rm -f "$1"; return 0; }
    pid=$(cat "$1")
    kill -KILL "$pid" 2>/dev/null || true
    while running "$pid"; do sleep 0.05; done
    rm -f "$1"
}
