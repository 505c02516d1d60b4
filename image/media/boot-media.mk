# The installer ISO and the network boot image. Both are made from the disk image alone.
.PHONY: media
media:
	@image/prerequisites media
	+@$(call build,all,$(BUILD)/keelson.iso $(BUILD)/keelson-netboot.efi)
$(BUILD)/keelson.efi: image/boot/uki.sh
$(BUILD)/keelson-iso.efi $(BUILD)/keelson-netboot.efi: $(BUILD)/keelson-%.efi: $(BUILD)/keelson.img \
    image/media/mkinstaller image/media/disk-files
	@image/media/mkinstaller $* $< $@
$(BUILD)/keelson.iso: $(BUILD)/keelson.img $(BUILD)/keelson-iso.efi image/media/mkiso
	@image/media/mkiso $< $(BUILD)/keelson-iso.efi $@
