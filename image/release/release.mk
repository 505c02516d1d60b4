# Included by the Makefile: the targets of docs/operate/releases.md. image/release/release runs release-architecture in a
# copy of the tree, once for each of ARCHS.
ARCHS ?= $(if $(and $(filter file,$(origin ARCH)),$(filter debian,$(KERNEL))),amd64 arm64,$(ARCH))
RELEASE_DIR := $(BUILD)/release
.PHONY: archive container release release-unsigned refresh-release rebuild release-architecture update-lock
RELEASE_MODE := build
ifeq ($(MAKECMDGOALS),refresh-release)
RELEASE_MODE := refresh
VERSION := $(shell image/version --refresh)
endif

# A node identifies a release by its version, so two different trees must never share one.
define build_release
@test "$(origin VERSION)" != file || image/version --distinct >/dev/null
@image/release/mkrelease --check "$(VERSION)"
@for arch in $(or $(ARCHS),$(error ARCHS is empty)); do ARCH=$$arch image/prerequisites release || exit 1; done
@VERSION=$(VERSION) ARCHS="$(ARCHS)" JOBS=$(or $(patsubst -j%,%,$(filter-out $(DEFAULT_JOBS),$(filter -j%,$(MAKEFLAGS)))),$(JOBS)) \
    image/release/release $(RELEASE_MODE) $(RELEASE_DIR)
endef
release-unsigned:
	@test -n "$(TRUSTED_KEYS)" || { echo "make $@ TRUSTED_KEYS=key.pub; see docs/operate/releases.md" >&2; exit 2; }
	$(build_release)
release refresh-release:
	@test -n "$(RELEASE_KEY)" || { echo "make $@ RELEASE_KEY=key.pem; see docs/operate/releases.md" >&2; exit 2; }
	$(build_release)
	@image/sign-release "$(RELEASE_KEY)" $(RELEASE_DIR)
	@cp $(RELEASE_DIR)/keelson-$(VERSION)-$(firstword $(sort $(ARCHS))).tar $(BUILD)/keelson-$(VERSION).tar
# Only the upgrade archive, from the build directory.
archive:
	@test -n "$(RELEASE_KEY)" || { echo "make $@ RELEASE_KEY=release-key.pem; see docs/operate/releases.md" >&2; exit 2; }
	@test "$(origin VERSION)" != file || image/version --distinct >/dev/null
	@image/release/mkrelease --check "$(VERSION)"
	@image/prerequisites build
	+@$(call build,all,$(BUILD)/keelson.efi)
	@image/release/mkrelease $(BUILD)/keelson.efi $(BUILD)/system $(VERSION) "$(RELEASE_KEY)" $(BUILD)/keelson-$(VERSION).tar
container:
	@image/prerequisites build
	+@$(call build,all $(BUILD)/keelson-container.tar)
	@echo "  NAME    localhost/keelson:$(VERSION)"
$(BUILD)/keelson-container.tar: $(BUILD)/keelson $(KSTAMP) $(ZONES) image/oci/mkcontainer image/oci/mkoci
	@image/oci/mkcontainer $< $(DEPS) $(KDIR)/ca-certificates.crt $(ZONES) $(VERSION) $@
rebuild:
	@image/release/release rebuild $(RELEASE_DIR)
update-lock:
	@image/inputs/update-lock $(ONLY)

ARTIFACT := build/release/keelson-$(VERSION)-$(ARCH)
IMAGES := $(ARTIFACT).img.xz $(if $(RPI4),$(ARTIFACT)-rpi4.img.xz)
ARTIFACTS := $(ARTIFACT) $(IMAGES) $(addprefix $(ARTIFACT),-pasta .qcow2 .iso -netboot.efi -container.tar .tar .deb)
release-architecture:
	@image/inputs/fetch --npm
	+@$(call build,all,$(ARTIFACTS))
	@image/release/mksbom "$$KEELSON_RECORD" $(VERSION) "$$($(CROSS)gcc -dumpfullversion)" $(ARTIFACT) $(ARTIFACTS)

# The limit is for the standard image; an owner may add any drivers.
IMAGE_MAX_BYTES := $(if $(MODULES)$(FIRMWARE)$(MICROCODE)$(filter-out $(FIRMWARE_$(ARCH)),$(FIRMWARE_PACKAGES)),,\
    $(if $(filter amd64,$(ARCH)),110000000))
# Nearly all of the content is compressed already, so a higher level gains little.
$(IMAGES): $(ARTIFACT)%.xz: $(BUILD)/keelson%
	@xz -1 -T1 <$< >$@
	@for limit in $(IMAGE_MAX_BYTES); do test $$(stat -c %s $@) -lt $$limit || \
	    { echo "$@ has $$(stat -c %s $@) bytes; it must stay under $$limit" >&2; exit 1; }; done
$(ARTIFACT).qcow2: $(BUILD)/keelson.img
	@qemu-img convert -c -f raw -O qcow2 $< $@ && qemu-img resize -q $@ 16G
$(ARTIFACT).tar: $(BUILD)/keelson.efi
	@image/release/mkrelease $< $(BUILD)/system $(VERSION) "" $@
$(ARTIFACT).deb: $(BUILD)/keelson $(BUILD)/keelson-pasta
	@image/mkdeb $< $(DEPS) $(VERSION) $@
$(ARTIFACT): $(BUILD)/keelson
	@cp $< $@
$(ARTIFACT)-pasta $(ARTIFACT).iso $(ARTIFACT)-netboot.efi $(ARTIFACT)-container.tar: $(ARTIFACT)%: $(BUILD)/keelson%
	@cp $< $@
