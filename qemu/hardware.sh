# shellcheck shell=sh
# shellcheck disable=SC2034 # the caller reads the variables
# The hardware profiles of `qemu/cluster --hardware`. Sourced by lib.sh.

PROFILES='virtio mini-pc server thin-client vmware proxmox'

# load_profile NAME MAC: sets the variables below; fails for an unknown name.
#   board        QEMU's machine type
#   devices      QEMU options; the disk is the drive disk0, the connected NIC has the netdev net0
#   drive        more options of that drive
#   has_uefi     0 if OVMF has no driver for the disk controller, so the kernel is booted directly
#   has_serial   0 if the machine has only a screen
#   unplugged    the netdev of a NIC without a cable, if there is one
load_profile() {
    board=q35 drive=cache=writeback has_uefi=1 has_serial=1 unplugged=''
    nic="netdev=net0,mac=$2"
    case $1 in
    virtio)
        devices="-device virtio-blk-pci,drive=disk0 -device virtio-net-pci,$nic,romfile= -device virtio-rng-pci" ;;
    mini-pc)
        # QEMU's NVMe controller ignores FUA, with which ext4 commits: a completed write must be durable.
        has_serial=0 unplugged=nocable drive=cache=writethrough
        devices="-device nvme,drive=disk0,serial=keelson -device VGA -uuid 6b65656c-736f-4e00-8000-$(echo "$2" | tr -d :)
            -netdev hubport,id=nocable,hubid=1 -netdev hubport,id=nowhere,hubid=1
            -device e1000e,netdev=nocable,mac=56${2#52},romfile= -device e1000e,$nic,romfile=" ;;
    server)
        # Linux sends a MegaRAID no flushes, because its cache has a battery: a completed write is durable.
        has_uefi=0 drive=cache=writethrough,throttling.bps-total=20000000,throttling.iops-total=200
        devices="-device megasas-gen2,id=raid -device scsi-hd,bus=raid.0,drive=disk0
            -device e1000e,$nic,romfile= -device VGA" ;;
    thin-client)
        # An SD card has no cache to flush: a completed write is durable.
        has_uefi=0 has_serial=0 drive=cache=writethrough
        devices="-device sdhci-pci -device sd-card,drive=disk0
            -device qemu-xhci -device usb-kbd -device usb-net,$nic -device VGA" ;;
    vmware)
        board=pc has_uefi=0
        devices="-device pvscsi,id=scsi -device scsi-hd,bus=scsi.0,drive=disk0
            -device vmxnet3,$nic,romfile= -device vmware-svga" ;;
    proxmox)
        board=pc
        devices="-device virtio-scsi-pci,id=scsi -device scsi-hd,bus=scsi.0,drive=disk0
            -device virtio-net-pci,$nic,romfile= -device virtio-balloon-pci -device VGA" ;;
    *) return 1 ;;
    esac
}

# profile_of LIST NUMBER: the profile of that node in a comma-separated list, which repeats
profile_of() { echo "$1" | awk -F, -v n="$2" '{ print $((n - 1) % NF + 1) }'; }

# esp_guid IMAGE: the GUID of the partition KEELSON-ESP
esp_guid() { sfdisk --dump "$1" 2>/dev/null | sed -n 's/.*uuid=\([0-9A-Fa-f-]*\), name="KEELSON-ESP".*/\1/p' | tr A-F a-f; }
