# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the caller sets and reads the variables
# The architectures of `qemu/cluster --arch`. Sourced by lib.sh, whose `build` and `deps` are those of ARCH.

ARCH=${ARCH:-amd64}
NODE_ARCHS=$ARCH

# arch_dir ARCH: where its output is, below that of amd64
arch_dir() { [ "$1" = amd64 ] || echo "/$1"; }

# load_arch NODE: sets what QEMU needs to boot that node
load_arch() {
    node_arch=$(profile_of "$NODE_ARCHS" "$(number_of "$1")")
    node_build=$build kernel=$deps/kernel-$KERNEL/vmlinuz
    if [ "$node_arch" != "$ARCH" ]; then
        node_build=${build%/"$ARCH"}$(arch_dir "$node_arch")
        kernel=${deps%/"$ARCH"}$(arch_dir "$node_arch")/kernel-debian/vmlinuz
    fi
    if [ "$node_arch" = amd64 ]; then
        qemu='qemu-system-x86_64' default_board=q35 tcg_cpu=${TCG_CPU:-max} serial_port=ttyS0
        firmware_code=/usr/share/OVMF/OVMF_CODE_4M.fd firmware_vars=/usr/share/OVMF/OVMF_VARS_4M.fd
    else
        # Newer CPUs have pointer authentication, which is slow to emulate.
        qemu='qemu-system-aarch64' default_board=virt,gic-version=max tcg_cpu=cortex-a72 serial_port=ttyAMA0
        firmware_code=/usr/share/AAVMF/AAVMF_CODE.fd firmware_vars=/usr/share/AAVMF/AAVMF_VARS.fd
    fi
}
