# shellcheck shell=sh disable=SC2034
# Sourced by the build scripts: the names of the architecture that ARCH selects, amd64 by default.
#   ARCH         Debian's and Kubernetes' name
#   arch_triplet the prefix of its compiler and binutils, and Debian's multiarch directory
#   arch_efi     UEFI's name in lower case, as in systemd-bootx64.efi
#   arch_loader  the file in /EFI/BOOT that firmware starts
ARCH=${ARCH:-amd64}
case $ARCH in
amd64) arch_triplet=x86_64-linux-gnu arch_efi=x64 arch_loader=BOOTX64.EFI ;;
arm64) arch_triplet=aarch64-linux-gnu arch_efi=aa64 arch_loader=BOOTAA64.EFI ;;
*) echo "ARCH=$ARCH is not supported: use amd64 or arm64" >&2; exit 2 ;;
esac
