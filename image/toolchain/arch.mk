# Included by the makefiles: the compiler for ARCH. image/toolchain/arch.sh has the architecture's names.
export ARCH ?= amd64
arch = $(shell ARCH=$(ARCH) && . image/toolchain/arch.sh && echo "$$arch_$(1)")
TRIPLET := $(or $(call arch,triplet),$(error unknown ARCH))
# As uname -m prints it.
MACHINE := $(firstword $(subst -, ,$(TRIPLET)))
CROSS := $(call arch,cross)
GCC_INCLUDE := $(shell $(CROSS)gcc -print-file-name=include 2>/dev/null)
