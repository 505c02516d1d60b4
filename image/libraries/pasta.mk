# Builds the pasta of image/pasta.lock, static and against musl, for development clusters:
#   make -f image/libraries/pasta.mk DEPS=DIR OUT=FILE
# The program also stays beside its licence, as DEPS/src/passt/passt, for image/package/install.
include image/toolchain/arch.mk image/toolchain/hardening/flags.mk
SRC := $(abspath $(DEPS))/src/passt
MUSL := $(abspath $(DEPS))/musl
MUSL_CC := $(CROSS)gcc -nostdinc -isystem $(MUSL)/include -isystem $(GCC_INCLUDE) -B$(MUSL)/lib -L$(MUSL)/lib \
    $(HARDENING_CFLAGS) -w
PASTA_VERSION := $(shell awk '$$1 == "passt" { print $$2; exit }' image/pasta.lock)
# Its makefile chooses -std=c11, and would take the page size of the build machine.
PASTA_CFLAGS := -UPAGE_SIZE -DPAGE_SIZE=4096
# There is no second program for CPUs with AVX2, so it must not look for one.
PASTA_CFLAGS += '-D__builtin_cpu_supports(x)=0'
PASTA_LDFLAGS := $(HARDENING_LDFLAGS) -s -Wl,--build-id=none,--wrap=socket,--wrap=getsockopt

$(OUT):
	@echo "  TOOL    passt" && image/inputs/fetch passt
	@cp image/libraries/config/pasta/send_window.c $(SRC)
	@MAKEFLAGS= make -s -C $(SRC) passt CC='$(MUSL_CC)' TARGET=$(TRIPLET) VERSION='$(PASTA_VERSION)' CFLAGS="$(PASTA_CFLAGS)" CPPFLAGS= \
	    LDFLAGS='send_window.c $(PASTA_LDFLAGS)' </dev/null >$(SRC)/build.log 2>&1 || { tail $(SRC)/build.log >&2; exit 1; }
	@cp $(SRC)/passt $@-new && mv $@-new $@
