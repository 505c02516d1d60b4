# The installer ISO and the network boot image. Both are made from the disk image alone.
.PHONY: media
media:
	@image/prerequisites media
	+@$(call build,all,$(BUILD)/keelson.iso $(BUILD)/keelson-netboot.efi)
$(BUILD)/keelson.efi: image/uki.sh
$(BUILD)/keelson-iso.efi $(BUILD)/keelson-netboot.efi: $(BUILD)/keelson-%.efi: $(BUILD)/keelson.img \
    image/mkinstaller image/disk-files
	@image/mkinstaller $* $< $@
$(BUILD)/keelson.iso: $(BUILD)/keelson.img $(BUILD)/keelson-iso.efi image/mkiso
	@image/mkiso $< $(BUILD)/keelson-iso.efi $@
