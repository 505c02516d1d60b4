# Builds the static tools of image/tools.lock against musl:
#   make -f image/libraries/tools.mk DEPS=DIR OUT=DIR
# OUT then holds e2fsck, tune2fs, mke2fs, blkid, modprobe and their licences.
include image/toolchain/arch.mk image/toolchain/hardening/flags.mk
SRC := $(abspath $(DEPS))/src
MUSL := $(abspath $(DEPS))/musl
MUSL_CC := $(CROSS)gcc -nostdinc -isystem $(MUSL)/include -isystem $(GCC_INCLUDE) \
    -B$(MUSL)/lib -L$(MUSL)/lib $(HARDENING_CFLAGS) $(HARDENING_LDFLAGS) -w -Os -ffunction-sections -fdata-sections \
    -Wl,--gc-sections,--build-id=none

.PHONY: all
.DELETE_ON_ERROR:
all: $(OUT)/e2fsck $(OUT)/modprobe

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
    -DVERSION='"$(shell awk '$$1 == "kmod" { sub(/-.*/, "", $$2); print $$2; exit }' image/tools.lock)"' \
    -DSYSCONFDIR='"/etc"' -DDISTCONFDIR='"/usr/lib"' -DMODULE_DIRECTORY='"/lib/modules"' -DENABLE_LOGGING=1 \
    $(patsubst %,-DENABLE_%=0,DEBUG ELFDBG OPENSSL XZ ZLIB ZSTD) -DHAVE_DECL_BASENAME=0 \
    $(patsubst %,-DHAVE_%=1,NORETURN SECURE_GETENV STATIC_ASSERT STRUCT_STAT_ST_MTIM) \
    $(foreach op,UADD UMUL,$(foreach size,_ L_ LL_,-DHAVE___BUILTIN_$(op)$(size)OVERFLOW=1))
$(OUT)/modprobe:
	@echo "  TOOL    kmod" && mkdir -p $(@D) && image/inputs/fetch kmod
	@cp $(KMOD)/debian/copyright $(OUT)/kmod.copyright
	@cd $(KMOD) && $(MUSL_CC) $(KMOD_FLAGS) -s -o $(abspath $@) tools/*.c shared/*.c \
	    $$(ls libkmod/*.c | grep -v libkmod-file-)
