# What more than one node needs: a switch, the way out of it, a file for each machine. Sourced by lib.sh.
# With one node, QEMU's user network is that node's own. With more, all are on one switch (qemu/switch)
# with a QEMU without a machine, whose user network is the way to the host (10.0.2.2) and from its
# forwarded ports to each node. None of it needs rights.

number_of() { echo "${1#node}"; }
VIRTUAL_IP=10.0.2.20 # of a cluster with several control plane nodes
address_of() { echo "10.0.2.$((20 + $(number_of "$1")))"; }

# ask_switch DIR WORDS…: what it answers; ends with an error when it refuses
ask_switch() {
    at=$1/switch/control
    shift
    answer=$(echo "$*" | socat -t 5 - "UNIX-CONNECT:$at") || die "the switch does not answer"
    case $answer in
    ok*) echo "${answer#ok}" ;;
    *) die "$answer" ;;
    esac
}

# start_switch DIR: with the way out, unless they run
start_switch() {
    at=$1/switch
    mkdir -p "$at"
    if ! alive "$at/pid"; then
        rm -f "$at/control"
        setsid "$top/qemu/switch" "$at" outside $NODES >>"$at/log" 2>&1 </dev/null &
        echo $! >"$at/pid"
        wait_for_socket "$at/control" "$at/log"
    fi
    if ! alive "$at/outside.pid"; then
        net=user,id=user${USER_NET:+,$USER_NET}${VIRTUAL_IP_PORT:+$(forward "$VIRTUAL_IP_PORT" $VIRTUAL_IP 6443)}
        for name in $NODES; do
            . "$1/$name/ports"
            to=$(address_of "$name")
            net="$net$(forward "$API_PORT" "$to" 6443)$(forward "$((API_PORT + 1))" "$to" 10250)"
            for p in $NODE_PORTS; do net="$net$(forward "${p%%:*}" "$to" "${p##*:}")"; done
        done
        qemu-system-x86_64 -M none -nodefaults -display none -netdev "$net" -netdev hubport,id=in,hubid=0,netdev=user \
            -netdev "stream,id=wire,server=off,addr.type=unix,addr.path=$at/outside" \
            -netdev hubport,id=out,hubid=0,netdev=wire -pidfile "$at/outside.pid" -daemonize >>"$at/log" 2>&1 </dev/null ||
            die "the way out of the switch does not start: $(tail -n 3 "$at/log")"
    fi
}

stop_switch() {
    end_process "$1/switch/outside.pid"
    end_process "$1/switch/pid"
    rm -rf "${1:?}/switch"
}

# machine_file DIR NAME ROLE: DIR/NAME/keelson.yaml of one node of several. ROLE: founder, with the CA of
# DIR/config; alone, a cluster of its own; or what it joins as.
machine_file() {
    own=$1/$2 address=$(address_of "$2")
    {
        case $3 in
        founder) sed "s/^name: .*/name: $2/" "$1/config/keelson.yaml" ;;
        alone) cat "$own/config/keelson.yaml" ;;
        *)
            printf 'name: %s\n' "$2"
            sed -n '/^<<:/,$p' "$1/config/keelson.yaml"
            [ "$3" = worker ] || printf 'endpoint: %s:6443\n' "$(address_of node1)"
            printf 'join:\n  endpoints: [%s]\n  token: "%s"\n  ca_hash: "%s"\n  role: %s\n' "$(control_planes "$2")" \
                "$(cat "$1/config/token")" "$(ca_hash "$1/config/admin.kubeconfig")" "$3" ;;
        esac
        printf 'network:\n  addresses: [%s/24]\n  gateway: 10.0.2.2\n  dns: [10.0.2.3]\n' "$address"
        [ -z "${VIRTUAL_IP_PORT:-}" ] || [ "$3" = worker ] || printf '  virtual_ip: %s\n' $VIRTUAL_IP
        cat "$1/extra.yaml"
    } >"$own/keelson.yaml.new"
    mv "$own/keelson.yaml.new" "$own/keelson.yaml"
    chmod 600 "$own/keelson.yaml"
}

# anew DIR NAME [BACKUP]: the file of a machine whose disk is wiped. The others go on without it, so a control
# plane that founded the cluster joins it now; with a BACKUP it founds one.
anew() {
    control=$CONTROL
    case "$SEPARATE $NODES" in
    "0 "*' '*)
        if [ -n "$3" ]; then machine_file "$1" "$2" founder
        elif [ "$control" -gt 1 ] && [ "$(number_of "$2")" -le "$control" ]; then machine_file "$1" "$2" control-plane
        fi ;;
    esac
    sed -i '/^restore: /d' "$1/$2/keelson.yaml"
    [ -z "$3" ] || echo 'restore: cluster.backup' >>"$1/$2/keelson.yaml"
}

# control_planes NAME: where a node finds its cluster
control_planes() {
    j=1 list=
    while [ $j -le "$control" ]; do
        [ "node$j" = "$1" ] || list="$list${list:+, }\"$(address_of node$j):6443\""
        j=$((j + 1))
    done
    echo "$list"
}

# What a joiner must find as the CA, as kubeadm prints it.
ca_hash() {
    hash=$(sed -n 's/.*certificate-authority-data: *"\{0,1\}\([A-Za-z0-9+/=]*\).*/\1/p' "$1" | base64 -d |
        openssl x509 -pubkey -noout | openssl pkey -pubin -outform DER | openssl dgst -sha256 -r)
    echo "sha256:${hash%% *}"
}

random_hex() { od -An -N"$1" -tx1 /dev/urandom | tr -d ' \n'; }

# admit_joiners DIR: the token of the machines' files, as a Secret of the founder
admit_joiners() {
    token=$(cat "$1/config/token")
    kubectl --kubeconfig "$1/node1/kubeconfig" apply --validate=false -f - >/dev/null 2>"$1/kubectl.err" <<TOKEN || die "the token was not taken: $(cat "$1/kubectl.err")"
apiVersion: v1
kind: Secret
metadata: {name: bootstrap-token-${token%%.*}, namespace: kube-system}
type: bootstrap.kubernetes.io/token
stringData:
  token-id: "${token%%.*}"
  token-secret: "${token##*.}"
  usage-bootstrap-authentication: "true"
  usage-bootstrap-signing: "true"
  auth-extra-groups: "system:bootstrappers:kubeadm:default-node-token,system:bootstrappers:keelson:control-plane"
TOKEN
}

# ask_qemu DIR NAME COMMAND [NAME=VALUE…]: what the node's QEMU answers to a command of its monitor
ask_qemu() {
    at=$1/$2/qmp
    shift 2
    "$top/qemu/monitor" "$at" "$@"
}

# point_at KUBECONFIG PORT: the same administrator, at a forwarded port
point_at() { sed "s|server: .*|server: https://127.0.0.1:$2|" "$1"; }

# prepare_several DIR NAMES…: the files of machines that form one cluster, or with SEPARATE=1 one each
prepare_several() {
    dir=$1
    shift
    if [ "$SEPARATE" = 0 ]; then
        new_config node1 "$(address_of node1):6443" "$dir/config"
        echo "$(random_hex 3).$(random_hex 8)" >"$dir/config/token"
    fi
    for name; do
        . "$dir/$name/ports"
        role=founder
        if [ "$SEPARATE" = 1 ]; then
            role=alone
            new_config "$name" "$(address_of "$name"):6443" "$dir/$name/config"
        elif [ "$(number_of "$name")" -gt "$control" ]; then
            role=worker
        elif [ "$name" != node1 ]; then
            role=control-plane
        fi
        from=$dir/config
        [ "$SEPARATE" = 0 ] || from=$dir/$name/config
        machine_file "$dir" "$name" $role
        [ $role = worker ] || point_at "$from/admin.kubeconfig" "$API_PORT" >"$dir/$name/kubeconfig"
    done
}

# The administrators' files by which a node is to be seen: its own, and if it is in the cluster of
# others, theirs.
seen_by() {
    if [ "$SEPARATE" = 1 ]; then
        echo "$dir/$1/kubeconfig"
        return
    fi
    for other in $NODES; do
        [ ! -e "$dir/$other/kubeconfig" ] || ! alive "$dir/$other/pid" || echo "$dir/$other/kubeconfig"
    done
}

# node_ready NAME [SINCE]: whether a control plane says so; with SINCE (as `date` prints it), whether it has
# heard of the node since then, for what was said of the node before it was off is still there
node_ready() {
    for file in $(seen_by "$1"); do
        state=$(kube_at "$file" get node "$1" --no-headers 2>"$dir/kubectl.err") || continue
        case $state in "$1 "*" Ready "*) ;; *) return 1 ;; esac
        [ -n "${2:-}" ] || return 0
        heard=$(kube_at "$file" get lease "$1" -n kube-node-lease -o 'jsonpath={.spec.renewTime}' \
            2>"$dir/kubectl.err") || continue
        [ "$(printf '%s\n' "$heard" "$2" | sort | head -n 1)" = "$2" ]
        return
    done
    return 1
}

api_ready() { kube_at "$dir/$1/kubeconfig" get --raw /readyz >/dev/null 2>"$dir/kubectl.err"; }

virtual_ip_ready() { kube get --raw /readyz >/dev/null 2>"$dir/kubectl.err"; }
