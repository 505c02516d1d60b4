# shellcheck shell=sh disable=SC2034
# Sourced by the build scripts: the names of the architecture that ARCH selects, amd64 by default.
#   ARCH         Debian's and Kubernetes' name
#   arch_triplet the prefix of its compiler and binutils, and Debian's multiarch directory
#   arch_cross   the prefix of gcc and binutils; empty if this machine has the same architecture
#   arch_std     the compiler's name for C23
#   arch_efi     UEFI's name in lower case, as in systemd-bootx64.efi
#   arch_loader  the file in /EFI/BOOT that firmware starts
#   arch_uki_mib the limit of a kernel image (core/lib/release/manifest.h)
#   arch_esp_mib the size of the ESP (core/lib/port/disk_layout.h)
#   arch_cmdline its part of the kernel's command line
ARCH=${ARCH:-amd64}
case $ARCH in
amd64)
    arch_triplet=x86_64-linux-gnu arch_efi=x64 arch_loader=BOOTX64.EFI arch_uki_mib=46 arch_esp_mib=50
    # The last console is /dev/console. On one CPU the kernel would rewrite its locked instructions, which takes an
    # emulator a third of a second.
    arch_cmdline='console=tty0 console=ttyS0,115200 noreplace-smp' ;;
arm64)
    arch_triplet=aarch64-linux-gnu arch_efi=aa64 arch_loader=BOOTAA64.EFI arch_uki_mib=60 arch_esp_mib=80
    # Serial ports differ in name and speed. Without console=, the kernel takes the one that the firmware uses.
    arch_cmdline= ;;
*) echo "ARCH=$ARCH is not supported: use amd64 or arm64" >&2; exit 2 ;;
esac
# A cross compiler is Debian's, and that of Debian 12 knows only the draft's name.
arch_cross=$arch_triplet- arch_std=gnu2x
[ "${arch_triplet%%-*}" != "$(uname -m)" ] || arch_cross='' arch_std=gnu23
