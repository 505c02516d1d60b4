# Builds the libraries of image/deps.lock, static and with musl. Called by the Makefile:
#   make -f image/libraries/deps.mk -j2 fetch && make -f image/libraries/deps.mk -j2 build
# The result is $(DEPS)/musl/{include,lib}. The sanitized builds link the same archives with the host's
# libc; $(DEPS)/glibc/include has the headers for them, without musl's.
include image/toolchain/arch.mk image/toolchain/hardening/flags.mk
DEPS ?= build/deps
SRC := $(DEPS)/src
CONF := image/libraries/config
LIBS := musl bearssl lwip mbedtls cjson libyaml zlib libzstd nghttp2 openssl

.PHONY: fetch build FORCE
.DELETE_ON_ERROR:

# ---- sources ----
FETCHED := $(LIBS:%=$(SRC)/%/.fetched) $(SRC)/uapi/.fetched
# musl is compiled while the others download.
fetch: $(DEPS)/musl/lib/libc.a $(FETCHED)
$(filter-out $(SRC)/musl/%,$(FETCHED)): | $(SRC)/musl/config.mak

# Other flags start from clean sources.
$(SRC)/%/.fetched: image/deps.lock image/inputs/fetch $(HARDENING_FILES)
	@echo "  FETCH   $*"
	@image/inputs/fetch $* && touch $@

# The kernel's user-space headers, of the kernel that is shipped.
$(SRC)/uapi/.fetched:
	@echo "  FETCH   linux-libc-dev"
	@rm -rf $(@D) && image/inputs/apt deb linux-libc-dev $(@D) && touch $@

# ---- which files make which library, apart from those of image/libraries/unlinked ----
files_bearssl := $(wildcard $(SRC)/bearssl/src/*.c $(SRC)/bearssl/src/*/*.c)
flags_bearssl := -I$(SRC)/bearssl/src -I$(SRC)/bearssl/inc

files_mbedtls := $(wildcard $(SRC)/mbedtls/library/*.c)
# The CPU's instructions are detected at run time; for AES and GCM that is the default.
mbedtls_arm64 := -DMBEDTLS_SHA256_USE_ARMV8_A_CRYPTO_IF_PRESENT -DMBEDTLS_SHA512_USE_A64_CRYPTO_IF_PRESENT
flags_mbedtls = -I$(SRC)/mbedtls/library $(mbedtls_$(ARCH)) $(mbedtls_$(ARCH)_$(@F))
# Its loops that reverse bytes are most of GCM unless they are vectorized. A CPU with AES-NI has SSSE3.
mbedtls_amd64_aesni.o := -O3 -mssse3

L := $(SRC)/lwip/src
files_lwip := $(wildcard $(L)/core/*.c $(L)/core/ipv4/*.c $(L)/core/ipv6/*.c) $(L)/netif/ethernet.c

files_cjson := $(SRC)/cjson/cJSON.c

files_yaml := $(wildcard $(SRC)/libyaml/src/*.c)
flags_yaml := -DYAML_VERSION_MAJOR=0 -DYAML_VERSION_MINOR=2 \
    -DYAML_VERSION_PATCH=5 -DYAML_VERSION_STRING='"0.2.5"' -DYAML_DECLARE_STATIC

files_z := $(wildcard $(SRC)/zlib/*.c)
flags_z := -DHAVE_UNISTD_H -DHAVE_STDARG_H -D_LARGEFILE64_SOURCE=1

Z := $(SRC)/libzstd/lib
files_zstd := $(wildcard $(Z)/common/*.c $(Z)/decompress/*.c $(Z)/compress/*.c)
# The strategies of the levels above 4.
ZSTD_WITHOUT := GREEDY LAZY LAZY2 BTLAZY2 BTOPT BTULTRA
flags_zstd := -I$(Z) -DZSTD_DISABLE_ASM -DZSTD_LEGACY_SUPPORT=0 -DXXH_NAMESPACE=ZSTD_ \
    -DZSTD_TRACE=0 $(ZSTD_WITHOUT:%=-DZSTD_EXCLUDE_%_BLOCK_COMPRESSOR)

H := $(SRC)/nghttp2/third-party/llhttp
files_llhttp := $(wildcard $(H)/src/*.c)

files_nghttp2 := $(wildcard $(SRC)/nghttp2/lib/*.c)
flags_nghttp2 := -I$(SRC)/nghttp2/lib -DHAVE_ARPA_INET_H -DHAVE_NETINET_IN_H -DNGHTTP2_STATICLIB

ARCHIVES := bearssl mbedtls lwip cjson yaml z zstd llhttp nghttp2

# ---- archives ----
cc_musl = $(CROSS)gcc -nostdinc -isystem $(DEPS)/musl/include -isystem $(GCC_INCLUDE) -O2 -g0
common := -pipe $(HARDENING_CFLAGS) -ffunction-sections -fdata-sections -w

# $(1) archive. Assertions name their file without the build directory.
define archive
objs_$(1) := $$(patsubst $(SRC)/%.c,$(DEPS)/obj/musl/%.o,$$(shell image/libraries/linked $(1) $$(files_$(1))))
$$(objs_$(1)): $(DEPS)/obj/musl/%.o: $(SRC)/%.c $(DEPS)/musl/include/.headers
	@mkdir -p $$(@D)
	@$$(cc_musl) $$(common) $$(flags_$(1)) -fmacro-prefix-map=$(SRC)/= -c $$< -o $$@
$(DEPS)/musl/lib/lib$(1).a: $$(objs_$(1)) image/libraries/unlinked
	@echo "  LIB     $(1)"
	@mkdir -p $$(@D) && rm -f $$@ && $(CROSS)ar rcs $$@ $$(sort $$(objs_$(1)))
build: $(DEPS)/musl/lib/lib$(1).a
endef
# OpenSSL comes first: it takes longest.
build: $(DEPS)/musl/lib/libssl.a $(DEPS)/glibc/include/.headers
$(foreach a,$(ARCHIVES),$(eval $(call archive,$(a))))

CONFS := $(wildcard $(CONF)/*.h $(CONF)/arch/*)

$(SRC)/musl/config.mak: $(SRC)/musl/.fetched
	@cd $(SRC)/musl && CFLAGS='-O2 -g0 $(common)' ./configure \
	    CROSS_COMPILE=$(CROSS) --disable-shared >configure.log
# musl has a variable ARCH too, which the caller's command line would override.
musl_options := -s -C $(SRC)/musl ARCH=$(MACHINE) prefix=$(abspath $(DEPS))/musl DESTDIR=

$(DEPS)/musl/lib/libc.a: $(SRC)/musl/config.mak image/libraries/unlinked
	@echo "  LIB     musl" && rm -f $(SRC)/musl/lib/libc.a
	@+objects=$$($(MAKE) $(musl_options) --no-print-directory --eval 'list: ; @echo $$(AOBJS)' list) && \
	    $(MAKE) $(musl_options) --eval "override AOBJS := $$(image/libraries/linked musl $$objects | xargs)" INSTALL=install install
	@cp -r image/toolchain/hardening/checked $(DEPS)/musl/include/ && for h in string stdio unistd sys/socket; do \
	    printf '#if _FORTIFY_SOURCE && __OPTIMIZE__\n#include <checked/%s.h>\n#endif\n' $${h#*/} | \
	    cat $(SRC)/musl/include/$$h.h - >$(DEPS)/musl/include/$$h.h || exit 1; done
	@$(cc_musl) $(common) -nostdlib -r -o $(@D)/rcrt1.o $(SRC)/musl/lib/rcrt1.o image/toolchain/hardening/relro.c

$(DEPS)/musl/include/.headers: $(FETCHED) $(CONFS) | $(DEPS)/musl/lib/libc.a
	@$(call install_headers,musl) && touch $@

$(DEPS)/glibc/include/.headers: $(FETCHED) $(CONFS) $(DEPS)/musl/lib/libssl.a
	@mkdir -p $(@D) && cp -r $(DEPS)/musl/include/openssl $(@D)/ && $(call install_headers,glibc) && touch $@

# ---- OpenSSL, by its own build system ----
# It reads no file, opens no socket and loads no module. Protocols and algorithms that Go's crypto/tls
# lacks or disables are left out, so that no setting can enable them. Its error strings would cost every
# process relocated memory, and the drivers word their own.
OPENSSL_WITHOUT := shared module dso engine legacy apps tests docs makedepend autoload-config atexit async \
    stdio posix-io sock dgram http ui-console secure-memory thread-pool filenames ssl-trace err \
    ssl3 tls1 tls1_1 tls1-method tls1_1-method dtls quic comp psk srp srtp nextprotoneg multiblock \
    integrity-only-ciphers tls-deprecated-ec cmp cms ct ocsp ts rfc3779 \
    dh dsa ec2m gost sm2 sm3 sm4 ml-dsa slh-dsa aria bf camellia cast des idea rc2 rc4 seed ocb siv \
    md4 mdc2 rmd160 whirlpool blake2 argon2 scrypt cmac siphash

B := $(DEPS)/obj/musl/openssl
openssl_options := linux-$(MACHINE) --with-rand-seed=getrandom enable-ec_nistp_64_gcc_128 $(OPENSSL_WITHOUT:%=no-%)
# It takes minutes, so it is built again only if its options have changed.
openssl_changed := $(shell perl $B/configdata.pm --command-line 2>/dev/null | grep -q 'Configure $(openssl_options)$$' || echo FORCE)
$B/.configured: $(SRC)/openssl/.fetched $(openssl_changed) | $(DEPS)/musl/include/.headers
	@rm -rf $B $(DEPS)/*/include/openssl && mkdir -p $B
	@cd $B && CC='$(subst $(DEPS),../../..,$(cc_musl))' CFLAGS='$(common)' AR=$(CROSS)ar RANLIB=$(CROSS)ranlib \
	    perl ../../../src/openssl/Configure $(openssl_options) >configure.log
	@+$(call make_openssl,build_generated)
	@cp -r $(SRC)/openssl/include/openssl $B/include/openssl $(DEPS)/musl/include/ && touch $@
make_openssl = SOURCE_DATE_EPOCH=0 $(MAKE) -s -C $B $(1) >$B/build.log 2>&1 || { tail -n 20 $B/build.log; exit 1; }
$(DEPS)/musl/lib/libssl.a: $B/.configured image/libraries/unlinked
	@for a in ssl crypto; do \
	    image/libraries/linked openssl $$(sed -n "/^lib$$a.a:/,/o$$/p" $B/Makefile | grep -o '[^ ]*\.o\b') >$B/$$a.objects || exit 1; done
	@+$(call make_openssl,$$(cat $B/ssl.objects $B/crypto.objects))
	@echo "  LIB     openssl" && cd $B && for a in crypto ssl; do \
	    rm -f ../../../musl/lib/lib$$a.a && $(CROSS)ar qcs ../../../musl/lib/lib$$a.a @$$a.objects || exit 1; done

# mbedTLS's configuration is installed with ours appended: users need no -D to see the right one.
define install_headers
i=$(DEPS)/$(1)/include && u=$(SRC)/uapi/usr/include && \
cp -rL $$u/linux $$u/asm-generic $$u/$(TRIPLET)/asm $$i/ && \
cp $(SRC)/bearssl/inc/*.h $$i/ && \
cp -r $(SRC)/mbedtls/include/mbedtls $(SRC)/mbedtls/include/psa $$i/ && \
cat $(CONF)/mbedtls_config_tail.h >>$$i/mbedtls/mbedtls_config.h && \
cp -r $(L)/include/lwip $(L)/include/netif $$i/ && cp -r $(CONF)/lwipopts.h $(CONF)/arch $$i/ && \
cp $(SRC)/cjson/cJSON.h $(SRC)/libyaml/include/yaml.h $(SRC)/zlib/zlib.h $(SRC)/zlib/zconf.h $$i/ && \
cp $(Z)/zstd.h $(Z)/zstd_errors.h $(H)/include/llhttp.h $$i/ && \
mkdir -p $$i/nghttp2 && cp $(SRC)/nghttp2/lib/includes/nghttp2/nghttp2.h $$i/nghttp2/ && \
sed 's/@PACKAGE_VERSION@/1.64.0/; s/@PACKAGE_VERSION_NUM@/0x014000/' \
    $(SRC)/nghttp2/lib/includes/nghttp2/nghttp2ver.h.in >$$i/nghttp2/nghttp2ver.h
endef
