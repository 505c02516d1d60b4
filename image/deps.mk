# Builds the libraries of image/deps.lock twice: static with musl (what ships) and with the host's
# libc (for the sanitizer builds of the tests). Called by the Makefile:
#   make -f image/deps.mk -j2 fetch && make -f image/deps.mk -j2 build
# The result is $(DEPS)/{musl,glibc}/{include,lib}.
include image/arch.mk
DEPS ?= build/deps
SRC := $(DEPS)/src
CONF := image/config
LIBS := musl bearssl lwip mbedtls cjson libyaml zlib libzstd nghttp2 openssl

.PHONY: fetch build
.DELETE_ON_ERROR:

# ---- sources ----
fetch: $(LIBS:%=$(SRC)/%/.fetched) $(SRC)/uapi/.fetched

$(SRC)/.lists: image/apt
	image/apt update
	@mkdir -p $(@D) && touch $@

$(SRC)/%/.fetched: image/deps.lock image/fetch | $(SRC)/.lists
	@echo "  FETCH   $*"
	@image/fetch $* && touch $@

# The kernel's user-space headers, of the kernel that is shipped.
$(SRC)/uapi/.fetched: | $(SRC)/.lists
	@echo "  FETCH   linux-libc-dev"
	@rm -rf $(@D) && image/apt deb linux-libc-dev $(@D) && touch $@

# ---- which files make which library ----
rec = $(shell test ! -d $(SRC)/$(1) || find $(SRC)/$(1) -name '*.c' | sort)

files_bearssl := $(call rec,bearssl/src)
flags_bearssl := -I$(SRC)/bearssl/src -I$(SRC)/bearssl/inc

files_mbedtls := $(wildcard $(SRC)/mbedtls/library/*.c)
# The CPU's instructions are detected at run time; for AES and GCM that is the default.
mbedtls_arm64 := -DMBEDTLS_SHA256_USE_ARMV8_A_CRYPTO_IF_PRESENT -DMBEDTLS_SHA512_USE_A64_CRYPTO_IF_PRESENT
flags_mbedtls := -I$(SRC)/mbedtls/library $(mbedtls_$(ARCH))

L := $(SRC)/lwip/src
files_lwip := $(wildcard $(L)/core/*.c $(L)/core/ipv4/*.c $(L)/core/ipv6/*.c $(L)/apps/mdns/*.c) \
    $(L)/netif/ethernet.c $(L)/apps/sntp/sntp.c

files_cjson := $(SRC)/cjson/cJSON.c

files_yaml := $(wildcard $(SRC)/libyaml/src/*.c)
flags_yaml := -DYAML_VERSION_MAJOR=0 -DYAML_VERSION_MINOR=2 \
    -DYAML_VERSION_PATCH=5 -DYAML_VERSION_STRING='"0.2.5"' -DYAML_DECLARE_STATIC

# The gz*.c files wrap stdio: not wanted.
files_z := $(filter-out $(SRC)/zlib/gz%,$(wildcard $(SRC)/zlib/*.c))
flags_z := -DHAVE_UNISTD_H -DHAVE_STDARG_H -D_LARGEFILE64_SOURCE=1

Z := $(SRC)/libzstd/lib
files_zstd := $(wildcard $(Z)/common/*.c $(Z)/compress/*.c $(Z)/decompress/*.c)
flags_zstd := -I$(Z) -DZSTD_DISABLE_ASM -DZSTD_LEGACY_SUPPORT=0 -DXXH_NAMESPACE=ZSTD_ \
    -DZSTD_TRACE=0

H := $(SRC)/nghttp2/third-party/llhttp
files_llhttp := $(wildcard $(H)/src/*.c)

files_nghttp2 := $(wildcard $(SRC)/nghttp2/lib/*.c)
flags_nghttp2 := -I$(SRC)/nghttp2/lib -DHAVE_ARPA_INET_H -DHAVE_NETINET_IN_H -DNGHTTP2_STATICLIB

ARCHIVES := bearssl mbedtls lwip cjson yaml z zstd llhttp nghttp2

# ---- two flavours ----
cc_musl = $(CROSS)gcc -nostdinc -isystem $(DEPS)/musl/include -isystem $(GCC_INCLUDE) -O2 -g0
cc_glibc = $(CROSS)gcc -isystem $(DEPS)/glibc/include -g -O1
common := -fPIC -ffunction-sections -fdata-sections -fno-strict-aliasing -w

# $(1) flavour, $(2) archive. Assertions name their file without the build directory.
define archive
objs_$(1)_$(2) := $$(patsubst $(SRC)/%.c,$(DEPS)/obj/$(1)/%.o,$$(files_$(2)))
$$(objs_$(1)_$(2)): $(DEPS)/obj/$(1)/%.o: $(SRC)/%.c $(DEPS)/$(1)/include/.headers
	@mkdir -p $$(@D)
	@$$(cc_$(1)) $$(common) $$(flags_$(2)) -fmacro-prefix-map=$(SRC)/= -c $$< -o $$@
$(DEPS)/$(1)/lib/lib$(2).a: $$(objs_$(1)_$(2))
	@echo "  LIB     $(1) $(2)"
	@mkdir -p $$(@D) && rm -f $$@ && $(CROSS)ar rcs $$@ $$(sort $$^)
build: $(DEPS)/$(1)/lib/lib$(2).a
endef
# musl comes first: it takes longest, and everything else waits only for its headers.
build: $(DEPS)/musl/lib/libc.a
$(foreach f,musl glibc,$(foreach a,$(ARCHIVES),$(eval $(call archive,$(f),$(a)))))

CONFS := $(wildcard $(CONF)/*.h $(CONF)/arch/*)
FETCHED := $(LIBS:%=$(SRC)/%/.fetched) $(SRC)/uapi/.fetched

$(SRC)/musl/config.mak: $(SRC)/musl/.fetched
	@cd $(SRC)/musl && CFLAGS='-O2 -g0 -fPIC -ffunction-sections -fdata-sections -w' ./configure \
	    CROSS_COMPILE=$(CROSS) --disable-shared >configure.log
# musl has a variable ARCH too, which the caller's command line would override.
musl_options := -s -C $(SRC)/musl ARCH=$(MACHINE) prefix=$(abspath $(DEPS))/musl DESTDIR=

$(DEPS)/musl/lib/libc.a: $(SRC)/musl/config.mak $(DEPS)/musl/include/.headers
	@echo "  LIB     musl"
	@+$(MAKE) $(musl_options) install

$(DEPS)/musl/include/.headers: $(SRC)/musl/config.mak $(FETCHED) $(CONFS)
	@$(MAKE) $(musl_options) install-headers
	@$(call install_headers,musl) && touch $@

$(DEPS)/glibc/include/.headers: $(FETCHED) $(CONFS)
	@mkdir -p $(@D) && $(call install_headers,glibc) && touch $@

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

# $(1) flavour
define openssl
$(DEPS)/$(1)/lib/libssl.a: B := $(DEPS)/obj/$(1)/openssl
$(DEPS)/$(1)/lib/libssl.a: $(SRC)/openssl/.fetched image/deps.mk | $(DEPS)/$(1)/include/.headers
	@rm -rf $$B $(DEPS)/$(1)/include/openssl && mkdir -p $$B $$(@D)
	@cd $$B && CC='$(subst $(DEPS),../../..,$(cc_$(1)))' CFLAGS='$(common)' AR=$(CROSS)ar RANLIB=$(CROSS)ranlib \
	    perl ../../../src/openssl/Configure \
	    linux-$(MACHINE) --with-rand-seed=getrandom enable-ec_nistp_64_gcc_128 $(OPENSSL_WITHOUT:%=no-%) >configure.log
	@+SOURCE_DATE_EPOCH=0 $$(MAKE) -s -C $$B build_libs >$$B/build.log 2>&1 || { tail -n 20 $$B/build.log; exit 1; }
	@cp -r $(SRC)/openssl/include/openssl $$B/include/openssl $(DEPS)/$(1)/include/
	@echo "  LIB     $(1) openssl" && cp $$B/libcrypto.a $$B/libssl.a $$(@D)
build: $(DEPS)/$(1)/lib/libssl.a
endef
$(foreach f,musl glibc,$(eval $(call openssl,$(f))))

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
