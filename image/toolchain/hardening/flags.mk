# One set of flags for all that ships: Keelson, its shim, musl, the libraries and the image's tools. It follows the
# OpenSSF's Compiler Options Hardening Guide, as far as a static program allows.
HARDENING_amd64 := -fcf-protection=full
HARDENING_arm64 := -mbranch-protection=standard
HARDENING_CFLAGS := -fPIE -fstack-protector-strong -fstack-clash-protection -ftrivial-auto-var-init=zero \
    -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3 -fno-delete-null-pointer-checks -fno-strict-overflow -fno-strict-aliasing \
    $(HARDENING_$(ARCH))
# Padding before jump targets, and saving each register only where it is needed, make the code 7% larger.
HARDENING_CFLAGS += -fno-align-jumps -fno-align-labels -fno-shrink-wrap-separate -falign-functions=8
HARDENING_LDFLAGS := -static-pie -Wl,-z,text,-z,relro,-z,now,-z,noexecstack
HARDENING_FILES := $(sort $(wildcard image/toolchain/hardening/*.* image/toolchain/hardening/checked/*))
