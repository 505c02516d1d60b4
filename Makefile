# Keelson's build. `make help` lists the targets. Everything made goes to $(BUILD); the libraries and
# the kernel go to $(DEPS), which several build directories can share:  make BUILD=/tmp/mine unit DIR=store
include image/toolchain/arch.mk image/toolchain/hardening/flags.mk
ARCH_DIR := $(addprefix /,$(filter-out amd64,$(ARCH)))
BUILD ?= build$(ARCH_DIR)
DEPS ?= build/deps$(ARCH_DIR)
KERNEL ?= debian
TIME ?= 60
# Functions and lines. Variables and types (-g) take a quarter longer to compile.
DEBUG_INFO ?= -g1
JOBS := $(or $(JOBS),$(shell image/toolchain/cores))
ifneq ($(shell expr '$(JOBS)' : '\([1-9][0-9]*\)'),$(JOBS))
$(error JOBS takes a whole number above 0, not '$(JOBS)')
endif
# All cores, and one job that waits for downloads. A -j of the caller wins.
ifeq ($(MAKELEVEL),0)
ifeq ($(filter -j% --jobs%,$(shell echo "$$MAKEFLAGS")),)
DEFAULT_JOBS := -j$(shell expr $(JOBS) + 1)
MAKEFLAGS += $(DEFAULT_JOBS)
endif
SEVERAL_COMMANDS := $(and $(word 2,$(MAKECMDGOALS)),$(filter-out $(BUILD)/%,$(MAKECMDGOALS)))
endif

# Goals such as clean, image and test must not overlap, so each gets a make of its own.
ifneq ($(SEVERAL_COMMANDS),)
.NOTPARALLEL:
.PHONY: $(MAKECMDGOALS)
$(sort $(MAKECMDGOALS)):
	+@$(MAKE) --no-print-directory $@
else

# No built-in rules. Not by --no-builtin-rules: the makefiles of third parties would inherit it, and lose their suffix rules.
.SUFFIXES:
%:: %,v
%:: RCS/%,v
%:: RCS/%
%:: s.%
%:: SCCS/s.%
export KEELSON_DEPS := $(abspath $(DEPS))
export SOURCE_DATE_EPOCH := $(or $(SOURCE_DATE_EPOCH),$(shell image/version --epoch))
.DEFAULT_GOAL := all
.DELETE_ON_ERROR:

# ---- sources: whatever is there ----
find_c = $(sort $(shell find $(wildcard $(1)) /dev/null -name '*.c' $(2)))
CORE := $(filter-out core/kube/schema/gen/%,$(call find_c,core))
# folder_of PATH: GROUP/NAME for a path from core/ or tests/unit/, or the first part for a path in no group.
folder_of = $(or $(strip $(foreach f,$(FOLDERS),$(if $(filter $(f)/%,$(1)),$(f)))),$(firstword $(subst /, ,$(1))))
FOLDERS := $(sort $(foreach f,$(CORE),$(word 2,$(subst /, ,$(f)))/$(word 3,$(subst /, ,$(f)))))
# core_archives DIR FOLDERS
core_archives = $(patsubst %,$(1)/core_%.a,$(notdir $(2)))
DRIVERS := $(call find_c,drivers,-not -path 'drivers/shim/*')
TLS_DRIVERS := $(filter-out drivers/tls/bearssl/%,$(filter drivers/tls/%,$(DRIVERS)))
FD_DRIVERS := $(patsubst %,drivers/file/%.c,fd message_socket shared_memory device_node)
SHIM := $(call find_c,drivers/shim) $(call find_c,drivers/launch) drivers/runtime/shim_msg.c
GLUE := $(call find_c,kernel-glue)
UNIT := $(call find_c,tests/unit,-name '*_test.c')
UNIT_LIB := $(filter-out $(UNIT),$(call find_c,tests/unit)) # helpers beside the tests
WHOLE := $(call find_c,tests/golden tests/fault,-name '*_test.c')
FUZZ := $(call find_c,tests/fuzz,-name '*_fuzz.c')
BENCH := $(call find_c,tests/bench,-name '*_bench.c')
SIM := $(wildcard tests/sim/store/*.c) $(patsubst %,tests/sim/%.c,world/simulation world/streams peer_tls partition) tests/unit/controlplane/store/sim_disk.c
find_scripts = $(sort $(shell find $(wildcard $(1)) /dev/null -type f \
    \( -name '*_$(2)' -o -name '*_$(2).sh' -o -name '*_$(2).py' \)))
SCRIPTS = $(call find_scripts,$(1:%=tests/%),test)

# ---- flags ----
WARN := -Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wvla \
    -Wpointer-arith -Wwrite-strings -Werror=implicit-function-declaration \
    -Werror=incompatible-pointer-types -Werror=int-conversion -Werror=return-type
CPPFLAGS := -D_GNU_SOURCE -I. -Icore -I$(BUILD)/gen
# char is signed everywhere, so that all nodes hash, sort and parse alike, and as in the fuzzers.
CFLAGS_arm64 := -fsigned-char
CFLAGS := -pipe -std=$(call arch,std) $(WARN) -ffunction-sections -fdata-sections -fno-strict-aliasing $(CFLAGS_$(ARCH))
# binutils before 2.43 cannot do this for arm64.
LDFLAGS_amd64 := -Wl,-z,pack-relative-relocs
M := $(DEPS)/musl
# For the absolute and the relative name of an object, since the next make may spell BUILD the other way.
DEPENDENCIES = -MMD -MP $(addprefix -MT ,$(sort $@ $(abspath $@) $(patsubst $(CURDIR)/%,%,$(abspath $@))))

# Three flavours of the same tree: what ships, what the tests run, what libFuzzer drives.
CC_ship := $(CROSS)gcc -nostdinc -isystem $(M)/include -isystem $(GCC_INCLUDE)
CFLAGS_ship := -O2 $(DEBUG_INFO) $(HARDENING_CFLAGS)
# These folders are on the path of no common API request and no plain pod, so their size matters more than their speed.
COLD := $(addprefix core/,cmd machine kube/health kube/logs kube/maintenance kube/object_restore node/bgp node/oci) \
    $(addprefix core/controlplane/,api/about api/defaults api/machine api/metrics api/notify api/usage) \
    $(addprefix core/controlplane/,backup join manifests quarantine store/backup) \
    $(addprefix core/controlplane/controllers/,scaling upgrade volumes) $(addprefix core/node/kubelet/,csi plugins replicas) \
    $(addprefix drivers/,boot cleanup dev host install repair replica restic standalone)
$(foreach f,$(COLD),$(BUILD)/obj/$(f)/%.o): CFLAGS_ship += -Os
# Not position-independent: relocating the sanitizers' tables would slow the start of every process.
SANITIZED := -O1 -g1 -fno-pie -no-pie -fno-omit-frame-pointer -fsanitize=address,undefined -fno-sanitize-recover=undefined
# ASan reports these accesses too, and UBSan's checks for them take 30 % of the time to compile.
SANITIZED += -fno-sanitize=null,object-size
# Warnings are gcc's and clang-tidy's job.
CLANG := clang-19 -w
CC_asan := gcc -isystem $(DEPS)/glibc/include
# -Og compiles in half the time. ASan keeps every global, so a section for each would only slow the linker.
CFLAGS_asan := $(SANITIZED) -Og -fno-data-sections -Wno-maybe-uninitialized -Wno-format-truncation
# The static runtimes are faster. tests/lib/asan_globals.c has the wrappers.
LDFLAGS_asan := -static-libasan -static-libubsan -Wl,--wrap=__asan_register_globals,--wrap=__asan_unregister_globals
CC_fuzz := $(CLANG) -isystem $(DEPS)/glibc/include
CFLAGS_fuzz := $(SANITIZED) -fsanitize=fuzzer-no-link
DIR_ship := $(BUILD)
DIR_asan := $(BUILD)/asan
DIR_fuzz := $(BUILD)/libfuzzer
# For `make coverage`. The counters live in a mapped file, so confined and killed processes count too.
ifdef COVERAGE
CC_asan := $(CC_fuzz)
LDFLAGS_asan :=
CFLAGS_asan := -fno-pie -no-pie -fsanitize=address -fprofile-instr-generate=$(COVERAGE)/%m%c.profraw -fcoverage-mapping \
    -mllvm -runtime-counter-relocation
endif

THIRD := $(patsubst %,$(M)/lib/lib%.a,bearssl mbedtls lwip cjson yaml z zstd llhttp nghttp2 ssl crypto)
# Objects first: a fake among them takes the place of what an archive has.
group = $(filter %.o,$(1)) -Wl,--start-group $(filter-out %.o,$(1)) -Wl,--end-group
LIBGCC := $(shell $(CROSS)gcc -print-libgcc-file-name 2>/dev/null)
crt = $(shell $(CROSS)gcc -print-file-name=$(1) 2>/dev/null)
# A real static PIE: musl's self-relocating start file and no interpreter. A build ID would cover the debug
# information, which names the build directory.
LINK_ship = $(CROSS)gcc -nostdlib $(HARDENING_LDFLAGS) -Wl,--gc-sections,--build-id=none \
    $(LDFLAGS_$(ARCH)) -o $@ $(M)/lib/rcrt1.o \
    $(M)/lib/crti.o $(call crt,crtbeginS.o) $(call group,$(1) $(THIRD) $(M)/lib/libc.a \
    $(LIBGCC) $(call crt,libgcc_eh.a)) $(call crt,crtendS.o) $(M)/lib/crtn.o
# lld, because there are hundreds of test programs.
HOST_LINK = -no-pie -B/usr/lib/llvm-19/bin -fuse-ld=lld -Wl,--gc-sections,--threads=1,--build-id=none,-O0 -o $@ \
    $(call group,$(1) $(THIRD)) -lcmocka -lcrypt -lpthread -lm
LINK_asan = $(CC_asan) $(CFLAGS_asan) $(LDFLAGS_asan) $(call HOST_LINK,$(1))
LINK_fuzz = $(CLANG) -fsanitize=fuzzer,address,undefined $(call HOST_LINK,$(1))

.PHONY: all image release install deb run test test-system test-long check check-asan check-oom check-sim check-cluster check-controllers check-scenarios check-restores check-aging check-churn check-instructions check-boot check-exhaustive check-replicas check-mutants check-qemu soak soak-power unit asan fuzz bench compare lint \
    sanitizer-packages boot-downloads boot-files system-tools host-programs background-programs hardened-programs coverage goals format size help clean deps kernel FORCE
all: $(BUILD)/keelson $(BUILD)/keelson-pasta

# ---- third-party libraries ----
# Stamps are named by content, so that checkouts can share $(DEPS).
sum = $(shell cat $(1) | sha256sum | cut -c1-12)
LIBRARIES := $(DEPS)/.libraries-$(call sum,image/deps.lock image/libraries/deps.mk image/libraries/linked image/libraries/unlinked image/libraries/config/*.h image/libraries/config/arch/* \
    $(HARDENING_FILES))
make_deps = flock $(DEPS)/.lock $(MAKE) -s -f image/libraries/deps.mk DEPS=$(DEPS)
deps: $(LIBRARIES)
$(LIBRARIES):
	@command -v $(CROSS)gcc >/dev/null || { echo "$(CROSS)gcc is missing. Run: ARCH=$(ARCH) image/prerequisites build" >&2; exit 2; }
	@mkdir -p $(DEPS)
	+@$(make_deps) fetch && $(make_deps) build
	@touch $@

# ---- generated sources; the version header is rewritten only when it changes ----
VERSION := $(shell image/version)
VERSION_LINES := \#define KEELSON_VERSION "$(VERSION)"\n\#define KEELSON_RELEASE "$(firstword $(subst -, ,$(VERSION)))"
ifneq ($(MAKECMDGOALS),clean)
$(shell mkdir -p $(BUILD)/gen; f=$(BUILD)/gen/keelson_version.h; \
    printf '$(VERSION_LINES)\n' | cmp -s - $$f || printf '$(VERSION_LINES)\n' >$$f)
# Sets allowed_FOLDER, the folders that FOLDER may use.
include $(BUILD)/gen/layers.mk
endif
$(BUILD)/gen/layers.mk: core/LAYERS tests/lint/layers.awk
	@mkdir -p $(@D) && awk -v out=make -f tests/lint/layers.awk core/LAYERS >$@

$(BUILD)/gen/syscall_names.h: kernel-glue/abi/syscall_names.sh $(LIBRARIES)
	@$< $(DEPS)/src/uapi/usr/include >$@
lint $(foreach f,ship asan fuzz,$(DIR_$(f))/obj/kernel-glue/abi/syscall_table.o): $(BUILD)/gen/syscall_names.h

SCHEMA_GEN := $(call find_c,core/kube/schema/gen)
ifneq ($(SCHEMA_GEN),)
SCHEMA_TABLES := $(BUILD)/gen/schema_tables.c
endif
$(BUILD)/schema_gen: $(SCHEMA_GEN) $(wildcard core/kube/schema/gen/*.h)
	@echo "  HOSTCC  $@" && gcc -std=gnu23 $(WARN) -O1 -g $(CPPFLAGS) -o $@ $(SCHEMA_GEN)
$(BUILD)/gen/schema_tables.c: $(BUILD)/schema_gen $(wildcard core/kube/schema/*-api.tsv) core/kube/schema/go-fields.tsv core/kube/schema/descriptions.tsv
	@echo "  GEN     $@" && $< $(filter %.tsv,$^) $@
# With the directories, so that a deleted file counts.
$(BUILD)/gen/ui_files.c: image/toolchain/ui image/inputs/npm.py $(wildcard core/ui/*.json) $(shell find core/ui/src -not -name '.*')
	@echo "  GEN     $@" && image/toolchain/ui table $@

# ---- objects and one archive a folder, for each flavour ----
# archive FLAVOUR NAME SOURCES [EXTRA OBJECTS]
define archive
$(DIR_$(1))/$(2).a: $(patsubst %.c,$(DIR_$(1))/obj/%.o,$(3)) $(4)
	@rm -f $$@ && $(CROSS)ar rcs $$@ $$^
endef
define flavour
$(DIR_$(1))/obj/%.o: %.c $(LIBRARIES) | $(if $(filter asan,$(1)),sanitizer-packages)
	@echo "  CC      $$(@:$(BUILD)/%=%)" && mkdir -p $$(@D)
	@$$(CC_$(1)) $$(CPPFLAGS) $$(CFLAGS) $$(CFLAGS_$(1)) $$(DEPENDENCIES) -c $$< -o $$@
$(DIR_$(1))/obj/schema_tables.o $(DIR_$(1))/obj/ui_files.o: $(DIR_$(1))/obj/%.o: $(BUILD)/gen/%.c $(LIBRARIES)
	@echo "  CC      $$(@:$(BUILD)/%=%)" && mkdir -p $$(@D)
	@$$(CC_$(1)) $$(CPPFLAGS) $$(CFLAGS) $$(CFLAGS_$(1)) $$(DEPENDENCIES) -c $$< -o $$@
$(foreach f,$(FOLDERS),$(eval $(call archive,$(1),core_$(notdir $(f)),$(filter core/$(f)/%,$(CORE)),\
    $(if $(filter controlplane/frontend,$(f)),$(DIR_$(1))/obj/ui_files.o) \
    $(if $(filter kube/schema,$(f)),$(SCHEMA_TABLES:%=$(DIR_$(1))/obj/schema_tables.o)))))
$(eval $(call archive,$(1),drivers,$(DRIVERS),$(if $(DRIVERS),$(BUILD)/obj/shim_elf.o)))
$(eval $(call archive,$(1),glue,$(GLUE)))
below_$(1) := $(call core_archives,$(DIR_$(1)),$(filter-out cmd/main,$(FOLDERS))) \
    $(DIR_$(1))/drivers.a $(DIR_$(1))/glue.a
endef
$(foreach f,ship asan fuzz,$(eval $(call flavour,$(f))))
sanitizer-packages:
	@image/prerequisites sanitizers
# Everything spends its time in these.
$(foreach f,base codec,$(BUILD)/asan/obj/core/lib/$(f)/%.o): CFLAGS_asan += $(if $(COVERAGE),,-O1)
# ASan's checks compile a fifth faster as calls, so they are inline only where tests spend their time.
ASAN_CALLS := --param=asan-instrumentation-with-call-threshold=0
HOT := lib/base lib/codec lib/raft lib/net lib/loop kube/schema kube/cel kube/client controlplane/store machine/boot_slots
$(foreach d,$(addprefix core/,$(filter-out $(HOT),$(FOLDERS))) drivers kernel-glue tests/unit tests/fuzz,\
    $(BUILD)/asan/obj/$(d)/%.o): CFLAGS_asan += $(ASAN_CALLS)
# Optimizing a unit test takes longer than running it.
$(BUILD)/asan/obj/tests/unit/%.o: CFLAGS_asan += -O0
# Folders whose steps tests can count (tests/lib/steps.h).
COUNTED := kube/client kube/machine_api controlplane/controllers controlplane/scheduler
$(foreach f,$(COUNTED),$(BUILD)/asan/obj/core/$(f)/%.o): CFLAGS_asan += -fsanitize-coverage=trace-pc
$(BUILD)/asan/core_machine_api.a: $(BUILD)/asan/obj/tests/lib/steps.o
$(BUILD)/asan/core_base.a: $(BUILD)/asan/obj/tests/lib/asan_globals.o
# Without its frame, ASan stores one stack trace for all objects.
$(BUILD)/asan/obj/tests/lib/asan_globals.o: CFLAGS_asan += -fno-sanitize=all -fomit-frame-pointer
-include $(shell find $(wildcard $(BUILD)/obj $(BUILD)/shim $(BUILD)/asan/obj $(BUILD)/libfuzzer/obj) /dev/null -name '*.d')

# ---- the pods' shim: a second, tiny program carried inside the binary ----
$(BUILD)/shim.elf: $(patsubst %.c,$(BUILD)/shim/%.o,$(SHIM)) $(BUILD)/glue.a $(BUILD)/core_codec.a $(BUILD)/core_base.a
	@echo "  LD      $@" && $(call LINK_ship,-s $^)
$(BUILD)/shim/%.o: %.c $(LIBRARIES)
	@echo "  CC      $(@:$(BUILD)/%=%)" && mkdir -p $(@D)
	@$(CC_ship) $(CPPFLAGS) $(CFLAGS) $(HARDENING_CFLAGS) -Os -fno-asynchronous-unwind-tables \
	    $(DEPENDENCIES) -c $< -o $@
$(BUILD)/obj/shim_elf.o: $(BUILD)/shim.elf
	@mkdir -p $(@D) && printf '.section .rodata.shim,"a"\n.balign 16\n.globl shim_elf_start,shim_elf_end\nshim_elf_start:\n.incbin "$<"\nshim_elf_end:\n.section .note.GNU-stack,"",@progbits\n' | $(CROSS)gcc -c -x assembler - -o $@

# ---- the binary ----
$(BUILD)/keelson.debug: $(BUILD)/core_main.a $(below_ship) image/toolchain/unwind.ld
	@echo "  LD      $@" && $(call LINK_ship,$(filter %.a,$^)) -Wl,--no-eh-frame-hdr,-T,image/toolchain/unwind.ld
	@! readelf -lW $@ | grep -q INTERP || { echo "$@ asks for an interpreter" >&2; exit 1; }
# Only debuggers unwind the stack, and they read keelson.debug.
$(BUILD)/keelson: $(BUILD)/keelson.debug
	@$(CROSS)strip -R .eh_frame -o $@ $< && echo "  BIN     $@ $$(stat -c %s $@) bytes"
	@ln -sf keelson $(BUILD)/kubectl-keelson
$(BUILD)/asan/keelson: $(BUILD)/asan/core_main.a $(below_asan)
	@echo "  LD      $@" && $(call LINK_asan,$^)
asan: $(BUILD)/asan/keelson
include tests/cluster/cost/counted.mk
# With planted bugs, for tests/cluster/ctl/crashes_test.py.
PLANTED = $(shell grep -o '__real_[a-z_]*' tests/fault/faulty_controllers.c | sed 's/__real_/-Wl,--wrap=/')
$(BUILD)/faulty/keelson: $(BUILD)/obj/tests/fault/faulty_controllers.o $(BUILD)/core_main.a $(below_ship)
	@mkdir -p $(@D) && $(call LINK_ship,-s $(PLANTED) $^)

# ---- kernel and images ----
KDIR := $(DEPS)/kernel-$(KERNEL)
ifneq ($(words $(KERNEL)) $(filter-out debian backports tuned,$(KERNEL)),1 )
$(error KERNEL takes debian, backports or tuned, not '$(KERNEL)')
endif
BACKPORTS := $(filter backports,$(KERNEL))
KSTAMP := $(KDIR)/.kernel-$(call sum,image/inputs/$(or $(BACKPORTS),kernel) $(if $(filter tuned,$(KERNEL)),kernel-glue/config/tuned.fragment))
kernel: $(KSTAMP)
$(KSTAMP):
	@$(if $(filter tuned,$(KERNEL)),image/prerequisites tuned)
	@mkdir -p $(DEPS) && flock $(DEPS)/.kernel-lock image/inputs/$(or $(BACKPORTS),kernel $(KERNEL)) $(KDIR) && touch $@
ZONES := $(DEPS)/zoneinfo-$(call sum,image/inputs/zones)
$(ZONES):
	@mkdir -p $(DEPS) && flock $(DEPS)/.zones-lock sh -c 'test -d $@ || { image/inputs/zones $@-new && mv $@-new $@; }'
TOOLS := $(DEPS)/tools-$(call sum,image/tools.lock image/libraries/tools.mk $(wildcard image/libraries/config/drbd/*) $(HARDENING_FILES))
$(TOOLS): | $(LIBRARIES)
	+@flock $(DEPS)/.tools-lock sh -c 'test -d $@ || { $(MAKE) -s -f image/libraries/tools.mk DEPS=$(DEPS) OUT=$@-new && mv $@-new $@; }'
PASTA := $(DEPS)/pasta-$(call sum,image/pasta.lock image/libraries/pasta.mk $(wildcard image/libraries/config/pasta/*) $(HARDENING_FILES))
$(PASTA): | $(LIBRARIES)
	@MAKEFLAGS= flock $(DEPS)/.pasta-lock make -s -f image/libraries/pasta.mk DEPS=$(DEPS) OUT=$@
$(BUILD)/keelson-pasta: $(PASTA)
	@mkdir -p $(@D) && cp --remove-destination $< $@
# Intel's Bluetooth firmware is in firmware-iwlwifi.
FIRMWARE_amd64 := firmware-realtek firmware-misc-nonfree firmware-iwlwifi firmware-mediatek firmware-bnx2 firmware-bnx2x firmware-qlogic \
    firmware-intel-misc firmware-intel-graphics firmware-amd-graphics intel-microcode amd64-microcode
FIRMWARE_arm64 := firmware-realtek firmware-misc-nonfree
# A newer kernel asks for newer files.
FIRMWARE_PACKAGES ?= $(patsubst firmware-%,firmware-%$(BACKPORTS:%=/%),$(FIRMWARE_$(ARCH)))
FWDIR := $(DEPS)/firmware-$(shell { cat image/inputs/firmware; echo $(FIRMWARE_PACKAGES); } | sha256sum | cut -c1-12)
kernel: $(FWDIR)
$(FWDIR):
	@mkdir -p $(DEPS) && flock $(DEPS)/.firmware-lock \
	    sh -c 'test -d $@ || { image/inputs/firmware $@-new $(FIRMWARE_PACKAGES) && mv $@-new $@; }'
export MODULES FIRMWARE MICROCODE CMDLINE MODULE_SIGNATURES ESP_MIB
# record FILE TEXT: rewrites the file only when the text has changed
record = mkdir -p $(dir $(1)) && { printf '%s\n' "$(2)" | cmp -s - $(1) || printf '%s\n' "$(2)" >$(1); }
$(BUILD)/kernel-choice: FORCE
	@$(call record,$@,$(KERNEL))
$(BUILD)/image-options: FORCE
	@$(call record,$@,$$MODULES|$$FIRMWARE|$$MICROCODE|$$CMDLINE|$$MODULE_SIGNATURES|$$ESP_MIB|$(FWDIR)|$(TOOLS))
MODULE_INPUTS := $(KSTAMP) $(FWDIR) $(TOOLS) $(BUILD)/kernel-choice $(BUILD)/image-options image/modules \
    kernel-glue/config/modules.txt $(shell find $(wildcard $(FIRMWARE) $(filter %.ko %.ko.xz,$(MODULES))) /dev/null -type f)
image:
	+@$(call build,all,$(BUILD)/keelson.img)
$(BUILD)/system.img: $(MODULE_INPUTS) image/rootfs/mksystem image/rootfs/mkverity kernel-glue/config/dispensable.txt
	@image/rootfs/mksystem $(KDIR) $(FWDIR) $(TOOLS) $(BUILD)/system
$(BUILD)/boot.cpio.zst: $(BUILD)/system.img image/rootfs/mkboot image/rootfs/mkcpio
	@image/rootfs/mkboot $(KDIR) $(FWDIR) $(TOOLS) $(BUILD)/system.verity $(BUILD)/boot
$(BUILD)/microcode.cpio: $(FWDIR) $(BUILD)/image-options image/rootfs/mkmicrocode image/rootfs/mkcpio
	@image/rootfs/mkmicrocode $(FWDIR) $@
# The keys whose releases this image accepts.
$(BUILD)/release-keys.pem: $(BUILD)/keelson FORCE
	@image/release/release-keys $(BUILD)/keelson "$(RELEASE_KEY)" $(TRUSTED_KEYS) >$@.new
	@cmp -s $@.new $@ && rm $@.new || mv $@.new $@
$(BUILD)/keelson.efi: $(BUILD)/keelson $(BUILD)/boot.cpio.zst $(BUILD)/microcode.cpio $(ZONES) image/boot/mkuki \
    $(BUILD)/release-keys.pem image/rootfs/mkinitramfs image/rootfs/root-files kernel-glue/config/cmdline \
    image/boot/mkchainloader image/boot/mkefi $(wildcard image/boot/chainloader/* image/boot/efi/*)
	@image/rootfs/mkinitramfs $(BUILD)/keelson $(KDIR) $(ZONES) $(BUILD)/boot.cpio.zst $(BUILD)/release-keys.pem $(BUILD)/initramfs
	@image/boot/mkuki $(KDIR) $(BUILD)/initramfs.cpio.zst $(BUILD)/microcode.cpio $(VERSION) $@
$(BUILD)/keelson.img: $(BUILD)/keelson.efi image/media/mkdisk image/boot/mkbios image/boot/bios.sh image/boot/grub.cfg
	@image/media/mkdisk $(FWDIR)/systemd-boot$(call arch,efi).efi $(BUILD)/keelson.efi $(BUILD)/system $(VERSION) $@ \
	    $(if $(filter amd64,$(ARCH)),$(FWDIR)/grub)
ifeq ($(ARCH),arm64)
RPI4 := $(DEPS)/rpi4-$(call sum,image/media/rpi4/fetch)
$(RPI4): | $(KSTAMP)
	@flock $(DEPS)/.rpi4-lock sh -c 'test -d $@ || { image/media/rpi4/fetch $@-new && mv $@-new $@; }'
$(BUILD)/keelson-rpi4.img: $(RPI4) $(BUILD)/keelson.efi image/media/mkdisk $(wildcard image/media/rpi4/*)
	@image/media/rpi4/mkdisk $< $(FWDIR)/systemd-bootaa64.efi $(BUILD)/keelson.efi $(BUILD)/system $(VERSION) $@
endif

# ---- building on all cores, with few lines ----
# build GOALS [IMAGE GOALS]
build = image/toolchain/progress $$(MAKEFLAGS= make -n -o $(LIBRARIES) BUILD=$(BUILD) DEPS=$(DEPS) $(1) | grep -c '"  CC ') \
    $(quiet_make) $(if $(2),boot-files) $(1) $(if $(2),&& $(quiet_make) $(2))
quiet_make = $(MAKE) --no-print-directory -s
# In makes of their own: this one would start each step of a chain only after all compilers.
boot-files: $(LIBRARIES) boot-downloads
	+@$(quiet_make) $(BUILD)/boot.cpio.zst $(BUILD)/microcode.cpio
# One at a time, so that the other jobs compile.
boot-downloads:
	+@for goal in $(filter-out $(wildcard $(KSTAMP) $(FWDIR) $(ZONES)),$(KSTAMP) $(FWDIR) $(ZONES)); do $(quiet_make) $$goal || exit 1; done
goals:
	+@$(call build,$(GOALS))

include image/media/boot-media.mk image/release/release.mk

# ---- on an ordinary Linux ----
PREFIX ?= /usr/local
SYSCONFDIR ?= /etc
install:
	@image/prerequisites build
	+@$(call build,all)
	@image/package/install $(BUILD)/keelson $(DEPS) "$(DESTDIR)" $(PREFIX) $(SYSCONFDIR)
deb:
	@image/prerequisites build
	+@$(call build,all)
	@image/mkdeb $(BUILD)/keelson $(DEPS) $(VERSION) $(BUILD)/keelson.deb

run:
	@image/prerequisites run
	+@$(call build,all,$(BUILD)/keelson.img)
	@qemu/run

# ---- tests ----
ifneq ($(and $(ARCH_DIR),$(filter test% check% soak% unit asan fuzz bench compare,$(MAKECMDGOALS))),)
$(error tests start from the amd64 build: leave out ARCH, and run make test-long ONLY="arm64 mixed_arch")
endif
# A unit test sees only the archives of core that its folder may use, so a broken neighbour does not break it.
# Cryptography and open descriptors have no fake: all get the real drivers.
# The folders of WITH_DRIVERS are tested on real files and sockets.
WITH_DRIVERS := agent backup bgp cli config frontend image_store ingress install keys logs main node_ip rescue
tested_by = $(call folder_of,$(1:tests/unit/%=%))
drivers_of = $(if $(filter $(WITH_DRIVERS),$(1)),drivers glue,crypto fd $(if $(filter quarantine controllers scheduler net,$(1)),tls))
$(eval $(call archive,asan,tls,$(TLS_DRIVERS)))
$(eval $(call archive,asan,crypto,$(filter drivers/crypto/%,$(DRIVERS))))
$(eval $(call archive,asan,fd,$(FD_DRIVERS)))
$(eval $(call archive,ship,obj/fd,$(FD_DRIVERS)))
archives_of = $(if $(filter $(call tested_by,$(1)),$(FOLDERS)),\
    $(call core_archives,$(BUILD)/asan,$(allowed_$(call tested_by,$(1)))) \
    $(patsubst %,$(BUILD)/asan/%.a,$(call drivers_of,$(notdir $(call tested_by,$(1))))),$(below_asan))
prog = $(patsubst tests/%.c,$(BUILD)/asan/tests/%,$(1))
obj = $(patsubst %.c,$(BUILD)/asan/obj/%.o,$(1))
SEEDED := $(shell grep -o '__wrap_[A-Za-z_]*' tests/lib/seeded_random.c | sed 's/__wrap_/-Wl,--wrap=/')
# program SOURCE ARCHIVES
define program
$(call prog,$(1)): $(call obj,$(1) tests/lib/seeded_random.c) $(2)
	@mkdir -p $$(@D) && $$(call LINK_asan,$$^) $$(SEEDED) $$(LDFLAGS_$$(@F))
endef
# More sources and linker flags of single unit tests. tests/unit/shipped.mk uses them too.
SOURCES_drbd_model_test := $(wildcard tests/sim/drbd/*.c)
SOURCES_replica_arbiter_test := $(filter-out %/explore.c,$(wildcard tests/sim/drbd/*.c tests/sim/replicas/*.c))
LDFLAGS_tree_usage_test := -Wl,--wrap=readdir
support_of = $(filter tests/unit/$(call tested_by,$(1))/%,$(UNIT_LIB)) $(SOURCES_$(notdir $(1:.c=)))
$(foreach t,$(UNIT),$(eval $(call program,$(t),$(call obj,$(call support_of,$(t))) $(call archives_of,$(t)))))
ifneq ($(filter $(BUILD)/tests/unit/%,$(MAKECMDGOALS)),)
include tests/unit/shipped.mk
endif
$(foreach t,$(WHOLE),$(eval $(call program,$(t),$(below_asan))))
$(call prog,tests/fault/network_test.c tests/fault/deaths_test.c): $(call obj,tests/fault/two_nodes.c)
$(call prog,tests/fault/attach_test.c tests/fault/attach_random_test.c): $(call obj,tests/fault/attach_world.c \
    $(patsubst %,tests/unit/controlplane/api/%.c,api_fixture simulated zone_files))
# The same for a guest, whose kernel has every tunnel and IPVS.
$(BUILD)/deaths_test: $(patsubst %,$(BUILD)/obj/tests/fault/%.o,deaths_test two_nodes) $(below_ship)
	@$(call LINK_ship,-s $^)
# For tests/lib/restic_steps.py.
$(BUILD)/restic_step: $(BUILD)/obj/tests/fault/restic_step.o $(below_ship)
	@$(call LINK_ship,-s $^)
# For tests/boot/replica_driver_long.py.
$(BUILD)/replica_step: $(patsubst %.c,$(BUILD)/obj/%.o,tests/fault/replica_step.c $(wildcard tests/sim/drbd/*.c)) $(below_ship)
	@$(call LINK_ship,-s $^)
# For tests/lib/hardening.py.
hardened-programs: all $(TOOLS) $(BUILD)/planted_errors
$(BUILD)/planted_errors: $(BUILD)/obj/tests/fault/planted_errors.o $(BUILD)/core_base.a
	@$(call LINK_ship,$^)
# Parsers of core/cmd/main too; its main.o is never drawn in, since libFuzzer and the replay have their own main.
include tests/fuzz/fixtures.mk
fakes_of = $(fixtures_$(basename $(notdir $(1))))
$(foreach t,$(FUZZ),$(eval $(call program,$(t),$(call obj,tests/lib/fuzz_replay.c $(call fakes_of,$(t))) \
    $(BUILD)/asan/core_main.a $(below_asan))))
$(foreach t,$(FUZZ),$(eval $(BUILD)/libfuzzer/$(t:.c=): $(patsubst %.c,$(BUILD)/libfuzzer/obj/%.o,$(call fakes_of,$(t)))))
# The planted errors once more, compiled as for libFuzzer.
$(BUILD)/libfuzzer/sanitizers_test: $(BUILD)/libfuzzer/obj/tests/fault/sanitizers_test.o $(BUILD)/libfuzzer/core_base.a
	@$(CLANG) $(CFLAGS_fuzz) $(call HOST_LINK,$^)

RUN := BUILD=$(BUILD) tests/lib/run
# For scripts that need the libraries of tests/requirements.lock, and do not start through $(RUN).
WITH_PYTHON := PATH="$(CURDIR)/build/tools/python/bin:$$PATH"
UNIT_PROGS := $(call prog,$(UNIT))
TEST_PROGS := $(call prog,$(WHOLE)) $(UNIT_PROGS) $(call prog,$(FUZZ))
SANITIZED_SIMULATORS := $(call prog,tests/sim/store/store_sim.c tests/sim/exhaustive.c)
# The longest first.
CHECK_PROGS := $(SANITIZED_SIMULATORS) $(TEST_PROGS)
SIMULATORS := $(patsubst %,$(BUILD)/sim/%,store_sim cluster_sim controllers_sim scenarios_sim restores_sim repository_sim boot_sim aging_sim churn/churn_sim world_test exhaustive replicas mirrors)
LINTS := $(wildcard tests/lint/*_lint)
# DIR is a path below tests/unit, whose group may be left out.
DIR_PROGS := $(filter $(patsubst %,$(BUILD)/asan/tests/unit/%$(DIR:/=)/%,$(sort $(dir $(FOLDERS)))) $(BUILD)/asan/tests/unit/$(DIR:/=)/%,$(UNIT_PROGS))
unit: $(if $(DIR),$(DIR_PROGS),$(UNIT_PROGS))
	@$(if $^,,$(error DIR: tests/unit/$(DIR) has no tests)) image/prerequisites test
	@$(RUN) --isolate -j $(JOBS) $^
check-asan: $(CHECK_PROGS)
	@image/prerequisites test
	@$(RUN) --isolate -j $(JOBS) $^
check: hardened-programs $(CHECK_PROGS)
	@image/prerequisites test && image/prerequisites lint
	@$(RUN) -j $(JOBS) $(LINTS) $(call SCRIPTS,golden) --isolate $(CHECK_PROGS)
TEST_SCRIPTS = tests/docs/tour_test.py tests/sim/seeds_test $(call SCRIPTS,cluster/api)
refuse_only = $(if $(ONLY),$(error make $@ takes no ONLY: use make unit DIR=store, or tests/lib/run PROGRAM))
test:
	@$(refuse_only) image/prerequisites test
	+@$(call build,all asan $(SIMULATORS) $(TEST_PROGS),$(BUILD)/keelson.img)
	@$(RUN) --isolate -j $$((2 * $(JOBS))) -t 3600 $(TEST_SCRIPTS) $(TEST_PROGS)
# All other scripts. Guests start as soon as there is an image, and the rest is built beside them.
system_scripts = $(filter-out $(TEST_SCRIPTS),$(call SCRIPTS,$(1)))
after = --build '$(quiet_make) goals GOALS=$(1)'
GUEST_TESTS = $(call SCRIPTS,boot)
HOST_TESTS = $(call system_scripts,cluster oci docs)
BACKGROUND_TESTS = $(LINTS) $(call system_scripts,sim golden)
SYSTEM_PROGS := $(call prog,tests/sim/store/store_sim.c)
test-system:
	@$(refuse_only) test "$$(id -u)" = 0 || { echo "make $@ starts nodes on this machine, so it needs root" >&2; exit 2; }
	@image/prerequisites system-packages
	+@$(call build,system-tools all $(BUILD)/deaths_test,$(BUILD)/keelson.img)
	@MAKEFLAGS='$(filter-out --jobserver-%,$(MAKEFLAGS))' $(RUN) --cgroups /sys/fs/cgroup \
	    -j $(JOBS) $(GUEST_TESTS) $(call after,host-programs) -j $$((4 * $(JOBS))) $(HOST_TESTS) \
	    $(call after,background-programs) --background -j $(JOBS) -t 3600 $(BACKGROUND_TESTS) $(SYSTEM_PROGS)
system-tools:
	@image/prerequisites test-system
host-programs: asan $(BUILD)/counted/keelson $(BUILD)/faulty/keelson $(call prog,tests/unit/cmd/main/images_test.c)
background-programs: hardened-programs $(SYSTEM_PROGS) $(SIMULATORS) $(BUILD)/sim/instructions_sim
# ONLY: words of which a program's path must contain one.
only = $(foreach p,$(1),$(if $(strip $(foreach w,$(or $(ONLY),/),$(findstring $(w),$(p)))),$(p)))
check_only = $(foreach w,$(ONLY),$(if $(findstring $(w),$(1)),,$(error ONLY: no program's path contains '$(w)')))
check_number = case '$($(1))' in *[!0-9]*) echo "$(1) takes a whole number, not '$($(1))'" >&2; exit 2 ;; esac
LONG = $(call only,$(call find_scripts,tests,long))
# for_long PREFIX PROGRAMS: the programs, if a selected script's path starts so
for_long = $(if $(filter tests/$(1)%,$(LONG)),$(2))
LONG_PROGS = $(strip $(call for_long,sim/,$(SIMULATORS)) $(call for_long,sim/sanitized,$(SANITIZED_SIMULATORS)) \
    $(call for_long,sim/instructions,$(BUILD)/sim/instructions_sim) $(call for_long,fuzz/,$(BUILD)/libfuzzer/sanitizers_test) \
    $(call for_long,unit/sweeps,$(call prog,$(shell grep -l tests/lib/sweep.h $(UNIT)))))
HISTORY ?= $(BUILD)/test-long.jsonl
test-long:
	@$(call check_only,$(LONG)) $(call check_number,MINUTES)
	@image/prerequisites test-system
	+@$(if $(LONG_PROGS),$(call build,$(LONG_PROGS)))
	+@$(if $(filter-out tests/sim/% tests/fuzz/% tests/unit/sweeps%,$(LONG)),$(call build,all $(if $(filter tests/cluster/%,$(LONG)),asan $(BUILD)/counted/keelson $(BUILD)/restic_step) $(BUILD)/deaths_test $(BUILD)/replica_step,$(BUILD)/keelson.img))
	@$(RUN) --cgroups /sys/fs/cgroup --history $(HISTORY) $(if $(AGAIN),--again) $(MINUTES:%=--budget %) -j $(JOBS) -t 7200 $(LONG)
check-oom: $(filter %_oom_test,$(UNIT_PROGS))
	@$(RUN) -j $(JOBS) $^
# Whole replicas in one process; optimised for many seeds, with the sanitizers among the tests.
$(eval $(call program,tests/sim/store/store_sim.c,$(call obj,$(filter-out tests/sim/store/store_sim.c,$(SIM))) \
    $(below_asan)))
# Simulators share the objects of the binary. tests/sim/mutants repeats their commands.
link_simulator = mkdir -p $(@D) && echo '$(CC_ship) $(CPPFLAGS) $(CFLAGS) $(CFLAGS_ship)' >$@.compile && \
    echo '$(call LINK_ship,$^)' >$@.link && $(call LINK_ship,$^)
$(eval $(call archive,ship,obj/crypto,$(filter drivers/crypto/%,$(DRIVERS))))
$(eval $(call archive,ship,obj/tls,$(TLS_DRIVERS)))
SIM_BELOW := $(patsubst %,$(BUILD)/%.a,core_store core_volume core_net core_raft core_loop core_port core_codec core_base obj/crypto obj/fd)
$(BUILD)/sim/store_sim: $(SIM:%.c=$(BUILD)/obj/%.o) $(SIM_BELOW)
	@$(link_simulator)
check-sim: $(BUILD)/sim/store_sim
	@SEED=$(SEED) TRACE=$(TRACE) $<
# Simulated machines (tests/sim/world). They execute sim/keelson, which has a fake runtime.
objects_in = $(patsubst %.c,$(BUILD)/obj/%.o,$(wildcard $(1:%=tests/sim/%/*.c)))
WORLD := $(call objects_in,world)
$(patsubst %,$(BUILD)/sim/%,cluster_sim controllers_sim scenarios_sim restores_sim aging_sim churn/churn_sim instructions_sim world_test): private LDFLAGS_$(ARCH) += $(SEEDED)
wraps_in = $(sort $(shell grep -ho '__wrap_[a-z0-9_]*' $(1:%=tests/sim/%/*.c) | sed 's/__wrap_/-Wl,--wrap=/'))
$(BUILD)/sim/keelson $(BUILD)/sim/churn/keelson: private LDFLAGS_$(ARCH) += -Wl,--allow-multiple-definition $(call wraps_in,world/guest appliance)
$(BUILD)/sim/keelson: $(call objects_in,world/guest runtime appliance) $(BUILD)/core_main.a $(below_ship)
	@$(link_simulator)
$(BUILD)/sim/churn/keelson: private LDFLAGS_$(ARCH) += $(call wraps_in,churn/guest)
$(BUILD)/sim/churn/keelson: $(call objects_in,world/guest churn/guest runtime appliance) $(BUILD)/core_main.a $(below_ship)
	@$(link_simulator)
$(BUILD)/sim/churn/churn_sim: $(WORLD) $(filter-out %/cluster_sim.o,$(call objects_in,churn cluster drbd runtime/host)) \
    $(below_ship) | $(BUILD)/sim/churn/keelson
	@$(link_simulator)
check-churn: $(BUILD)/sim/churn/churn_sim
	@$< seed=$(SEED) seeds=$(SEEDS) rounds=$(ROUNDS) trace=$(TRACE) profile=$(PROFILE) $(CASE)
$(BUILD)/sim/cluster_sim: $(WORLD) $(call objects_in,cluster drbd runtime/host) $(below_ship) | $(BUILD)/sim/keelson
	@$(link_simulator)
check-cluster: $(BUILD)/sim/cluster_sim
	@$< seed=$(SEED) seeds=$(SEEDS) trace=$(TRACE) $(CASE)
$(BUILD)/sim/controllers_sim: $(WORLD) $(filter-out %/cluster_sim.o,$(call objects_in,controllers cluster drbd runtime/host)) \
    $(below_ship) | $(BUILD)/sim/keelson
	@$(link_simulator)
check-controllers: $(BUILD)/sim/controllers_sim
	@$< seed=$(SEED) seeds=$(SEEDS) trace=$(TRACE) $(CASE)
$(BUILD)/sim/scenarios_sim: $(WORLD) $(filter-out %/cluster_sim.o,$(call objects_in,scenarios cluster drbd runtime/host)) \
    $(below_ship) | $(BUILD)/sim/keelson
	@$(link_simulator)
check-scenarios: $(BUILD)/sim/scenarios_sim
	@$< seed=$(SEED) seeds=$(SEEDS) trace=$(TRACE) $(CASE)
$(BUILD)/sim/restores_sim: $(WORLD) $(filter-out %/cluster_sim.o,$(call objects_in,restores cluster drbd runtime/host)) \
    $(below_ship) | $(BUILD)/sim/keelson
	@$(link_simulator)
check-restores: $(BUILD)/sim/restores_sim
	@$< seed=$(SEED) seeds=$(SEEDS) trace=$(TRACE) $(CASE)
$(BUILD)/sim/repository_sim: $(call objects_in,repository) \
    $(patsubst %,$(BUILD)/obj/tests/sim/%.o,cluster/repository world/simulation) $(below_ship)
	@$(link_simulator)
$(BUILD)/sim/world_test: $(WORLD) $(call objects_in,world/test) $(below_ship)
	@$(link_simulator)
$(BUILD)/sim/aging_sim: $(WORLD) $(call objects_in,aging runtime/host) $(below_ship) | $(BUILD)/sim/keelson
	@$(link_simulator)
check-aging: $(BUILD)/sim/aging_sim
	@$< seed=$(SEED) years=$(YEARS) trace=$(TRACE)
$(BUILD)/obj/tests/sim/instructions/%.o: CPPFLAGS += -idirafter /usr/include
$(BUILD)/sim/instructions_sim: $(WORLD) $(call objects_in,instructions runtime/host) $(below_ship) | $(BUILD)/sim/keelson
	@$(link_simulator)
check-instructions:
	@image/prerequisites lint
	+@$(call build,$(BUILD)/sim/instructions_sim)
	@BUILD=$(BUILD) tests/sim/instructions_test.py $(CASE)
# One machine from power-on. Its models come first, and hide the real definitions.
$(BUILD)/sim/boot_sim: private LDFLAGS_$(ARCH) += -Wl,--allow-multiple-definition,--wrap=supervisor_init,--wrap=runtime_serve_new
$(BUILD)/sim/boot_sim: $(call objects_in,boot runtime runtime/host) \
    $(patsubst %,$(BUILD)/obj/tests/sim/world/%.o,simulation coroutine) $(BUILD)/core_main.a $(below_ship)
	@$(link_simulator)
check-boot: $(BUILD)/sim/boot_sim
	@$< case=$(CASE) quick=$(QUICK) seed=$(SEED) trace=$(TRACE)
$(eval $(call program,tests/sim/exhaustive.c,$(below_asan)))
$(BUILD)/sim/exhaustive: $(BUILD)/obj/tests/sim/exhaustive.o $(SIM_BELOW)
	@$(link_simulator)
check-exhaustive: $(BUILD)/sim/exhaustive
	@BUILD=$(BUILD) tests/sim/exhaustive_long.sh
$(BUILD)/sim/replicas: $(call objects_in,replicas drbd) $(BUILD)/core_volume.a $(SIM_BELOW)
	@$(link_simulator)
check-replicas: $(BUILD)/sim/replicas
	@BUILD=$(BUILD) tests/sim/replicas_long.sh
$(BUILD)/sim/mirrors: $(BUILD)/obj/tests/sim/mirrors.o $(BUILD)/obj/core/machine/install/mirror_plan.o $(SIM_BELOW)
	@$(link_simulator)
soak: $(BUILD)/sim/store_sim $(BUILD)/sim/controllers_sim
	@for s in $^; do $$s seed=$$(date +%s)000 seeds=$(or $(SEEDS),1000) || exit 1; done
check-mutants: $(SIMULATORS)
	@BUILD=$(BUILD) tests/sim/mutants $(MUTANT)
soak-power: image
	@CUTS=$(or $(CUTS),200) SEED=$(or $(SEED),$$(date +%s)) BUILD=$(BUILD) tests/boot/cluster_long.py
check-qemu:
	+@$(call build,all $(BUILD)/deaths_test,$(BUILD)/keelson.img)
	@$(RUN) -j $(JOBS) $(call SCRIPTS,boot)
lint: all
	@image/prerequisites lint
	@$(RUN) -j $(JOBS) $(LINTS)

# The C programs and the host tests that take the sanitized binary. Every user must reach the profiles.
PROFILES = /var/tmp/keelson-coverage-$(shell echo $(abspath $(BUILD)) | sha256sum | cut -c1-12)
COVERED = $(patsubst $(BUILD)/%,$(BUILD)/coverage/%,$(call only,$(filter-out %/sanitizers_test,$(CHECK_PROGS))))
COVERED_SCRIPTS = $(call only,$(shell grep -Lx '. binary: shipped' $(call SCRIPTS,cluster oci)))
coverage:
	@$(call check_only,$(CHECK_PROGS) $(COVERED_SCRIPTS))
	@image/prerequisites test-system
	+@$(call build,all)
	+@$(MAKE) --no-print-directory goals BUILD=$(BUILD)/coverage DEPS=$(DEPS) COVERAGE=$(PROFILES) GOALS="host-programs $(COVERED)"
	@tests/lib/coverage $(BUILD)/coverage $(PROFILES) env $(RUN) -j $$((2 * $(JOBS))) \
	    $(COVERED_SCRIPTS) --background -j $(JOBS) -t 3600 $(COVERED)

FUZZERS := $(patsubst %.c,$(BUILD)/libfuzzer/%,$(filter %$(TARGET:%=/%)_fuzz.c,$(FUZZ)))
fuzz:
	@$(call check_number,TIME)
	@test -n "$(FUZZERS)" || { echo "make fuzz [TARGET=NAME] [TIME=60]; targets:" $(notdir $(FUZZ:_fuzz.c=)) >&2; exit 2; }
	@image/prerequisites fuzz
	+@$(call build,$(FUZZERS))
	@BUILD=$(BUILD) JOBS=$(JOBS) tests/fuzz/live $(TIME) $(FUZZERS)
$(FUZZ:%.c=$(BUILD)/libfuzzer/%): $(BUILD)/libfuzzer/tests/fuzz/%: $(BUILD)/libfuzzer/obj/tests/fuzz/%.o $(BUILD)/libfuzzer/core_main.a $(below_fuzz)
	@mkdir -p $(@D) && $(call LINK_fuzz,$(filter %.o,$^) $(filter-out %.o,$^))

BENCH_PROGS := $(BENCH:tests/bench/%.c=$(BUILD)/bench/%)
$(BENCH_PROGS): $(BUILD)/bench/%: $(BUILD)/obj/tests/bench/%.o $(below_ship)
	@mkdir -p $(@D) && $(call LINK_ship,$^)
$(BUILD)/bench/hollow_bench: $(patsubst %.c,$(BUILD)/obj/%.o,$(wildcard tests/bench/hollow/*.c))
bench:
	@image/prerequisites python
	+@$(call build,all $(BENCH_PROGS),$(BUILD)/keelson.img)
	@$(WITH_PYTHON) BUILD=$(BUILD) KEELSON=$(BUILD)/keelson PARTS="$(PARTS)" tests/bench/bench

$(BUILD)/regexp_matcher: $(BUILD)/obj/tests/compare/regexp/matcher.o $(patsubst %,$(BUILD)/core_%.a,cel codec base)
	@$(call LINK_ship,$^)
compare:
	@$(call check_number,SEED); $(call check_number,COUNT)
	@tests/compare/run --check $(PARTS)
	@image/prerequisites test-system && image/prerequisites kubeadm
	+@$(call build,all $(BUILD)/regexp_matcher)
	@$(WITH_PYTHON) BUILD=$(BUILD) KEELSON=$(abspath $(BUILD))/keelson tests/compare/run $(PARTS)

# ---- odds and ends ----
.PHONY: docs pictures
docs:
	@image/prerequisites docs
	@mkdocs build -f image/site/mkdocs.yml -d $(abspath $(BUILD))/docs
pictures:
	@test "$$(id -u)" = 0 || { echo "make $@ starts nodes on this machine, so it needs root" >&2; exit 2; }
	@image/prerequisites test-system
	+@$(call build,all,$(BUILD)/keelson.img)
	@$(WITH_PYTHON):"$(CURDIR)/build/tools" BUILD=$(BUILD) KEELSON=$(abspath $(BUILD))/keelson tests/docs/pictures.py docs/pictures
format:
	@git ls-files -co --exclude-standard '*.c' '*.h' | grep -vxFf tests/lint/unlinted | xargs clang-format-19 -i
	@image/toolchain/ui format
size: all
	@size $(BUILD)/keelson.debug $(wildcard $(BUILD)/shim.elf)
	@ls -l $(wildcard $(BUILD)/keelson $(BUILD)/keelson.efi $(BUILD)/keelson.img) | awk '{ printf "%10d %s\n", $$5, $$NF }'
	@for a in $(filter %.a,$(wildcard $(BUILD)/*.a)); do size -t $$a | awk -v a=$$a 'END { printf "%10d %s\n", $$4, a }'; done | sort -rn
clean:
	rm -rf $(filter-out $(DEPS) $(HISTORY),$(wildcard $(BUILD)/*))
help:
	@sed -n '/^make /p' docs/internals/hacking.md

endif # SEVERAL_COMMANDS
