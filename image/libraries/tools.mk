# Builds the static tools of image/tools.lock against musl:
#   make -f image/libraries/tools.mk DEPS=DIR OUT=DIR
# OUT then holds e2fsck, tune2fs, mke2fs, blkid, modprobe, drbdsetup-84, drbdmeta and their licences.
include image/toolchain/arch.mk image/toolchain/hardening/flags.mk
SRC := $(abspath $(DEPS))/src
MUSL := $(abspath $(DEPS))/musl
MUSL_CC := $(CROSS)gcc -nostdinc -isystem $(MUSL)/include -isystem $(GCC_INCLUDE) \
    -B$(MUSL)/lib -L$(MUSL)/lib $(HARDENING_CFLAGS) $(HARDENING_LDFLAGS) -w -Os -ffunction-sections -fdata-sections \
    -Wl,--gc-sections,--build-id=none

.PHONY: all
.DELETE_ON_ERROR:
all: $(OUT)/e2fsck $(OUT)/modprobe $(OUT)/drbdmeta
version = $(shell awk '$$1 == "$1" { sub(/-.*/, "", $$2); print $$2; exit }' image/tools.lock)

E2FS := $(SRC)/e2fsprogs
$(OUT)/e2fsck:
	@echo "  TOOL    e2fsprogs" && mkdir -p $(@D) && image/inputs/fetch e2fsprogs
	@cd $(E2FS) && CC='$(MUSL_CC)' BUILD_CC=gcc CFLAGS=-g0 PKG_CONFIG=false ./configure --disable-nls --enable-libuuid \
	    --enable-libblkid --disable-fuse2fs --disable-debugfs --disable-imager --disable-resizer --disable-defrag \
	    --disable-uuidd --disable-testio-debug --disable-tdb --disable-backtrace --disable-bmap-stats \
	    $(if $(CROSS),--host=$(TRIPLET)) --without-libarchive --without-pthread >configure.log 2>&1 || { tail configure.log >&2; exit 1; }
	@+{ $(MAKE) -s -C $(E2FS) subs && for dir in et uuid blkid e2p ext2fs support; do \
	    $(MAKE) -s -C $(E2FS)/lib/$$dir || exit 1; done && \
	    $(MAKE) -s -C $(E2FS)/e2fsck e2fsck && $(MAKE) -s -C $(E2FS)/misc tune2fs mke2fs blkid; } >$(E2FS)/build.log 2>&1 || \
	    { tail $(E2FS)/build.log >&2; exit 1; }
	@cp $(E2FS)/debian/copyright $(OUT)/e2fsprogs.copyright
	@for tool in misc/tune2fs misc/mke2fs misc/blkid e2fsck/e2fsck; do $(CROSS)strip -o $(OUT)/$${tool#*/} $(E2FS)/$$tool || exit 1; done

# Without decompressors: the kernel decompresses modules.
KMOD := $(SRC)/kmod
KMOD_FLAGS := -std=gnu11 -D_GNU_SOURCE -I. -Ilibkmod -DPACKAGE='"kmod"' -DKMOD_FEATURES='""' \
    -DVERSION='"$(call version,kmod)"' \
    -DSYSCONFDIR='"/etc"' -DDISTCONFDIR='"/usr/lib"' -DMODULE_DIRECTORY='"/lib/modules"' -DENABLE_LOGGING=1 \
    $(patsubst %,-DENABLE_%=0,DEBUG ELFDBG OPENSSL XZ ZLIB ZSTD) -DHAVE_DECL_BASENAME=0 \
    $(patsubst %,-DHAVE_%=1,NORETURN SECURE_GETENV STATIC_ASSERT STRUCT_STAT_ST_MTIM) \
    $(foreach op,UADD UMUL,$(foreach size,_ L_ LL_,-DHAVE___BUILTIN_$(op)$(size)OVERFLOW=1))
$(OUT)/modprobe:
	@echo "  TOOL    kmod" && mkdir -p $(@D) && image/inputs/fetch kmod
	@cp $(KMOD)/debian/copyright $(OUT)/kmod.copyright
	@cd $(KMOD) && $(MUSL_CC) $(KMOD_FLAGS) -s -o $(abspath $@) tools/*.c shared/*.c \
	    $$(ls libkmod/*.c | grep -v libkmod-file-)

# The kernel has DRBD 8.4, so drbdsetup is that of user/v84.
DRBD := $(SRC)/drbd-utils
DRBD_CONFIG := $(abspath image/libraries/config/drbd)
DRBD_FLAGS := -std=gnu11 -I$(DRBD_CONFIG) -I. -I../shared -DPACKAGE_VERSION='"$(call version,drbd-utils)"' -s \
    $(DRBD_CONFIG)/substitutes.c drbdtool_common.c $(patsubst %,../shared/%.c,shared_tool shared_linux path_linux)
$(OUT)/drbdmeta:
	@echo "  TOOL    drbd-utils" && mkdir -p $(@D) && image/inputs/fetch drbd-utils
	@cp $(DRBD)/debian/copyright $(OUT)/drbd-utils.copyright
	@cd $(DRBD)/user/v84 && $(MUSL_CC) $(DRBD_FLAGS) -o $(abspath $(OUT))/drbdsetup-84 drbdsetup.c drbdsetup_colors.c \
	    registry.c config_flags.c drbd_nla.c drbd_strings.c $(patsubst %,../shared/%.c,libgenl libnla wrap_printf) \
	    -Dhidden= $(patsubst %,$(SRC)/musl/src/search/%.c,tsearch tfind tdelete)
	@cd $(DRBD)/user/v9 && $(MUSL_CC) -I../../drbd-headers -I.. $(DRBD_FLAGS) -o $(abspath $@) drbdtool_common_linux.c \
	    ../../drbd-headers/drbd_strings.c ../shared/drbdmeta.c ../shared/drbdmeta_linux.c
