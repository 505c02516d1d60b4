/* What differs between the CPU architectures. image/toolchain/arch.sh has the same for the build
 * scripts. */
#ifndef BASE_ARCH_H
#define BASE_ARCH_H

#include <stdbool.h>

/*
 * ARCH_NAME            in Kubernetes, OCI images and releases
 * ARCH_IMAGE_NAMES     what images call it, and the variants that every such CPU runs
 * ARCH_EFI_LOADER      the file in EFI/BOOT that firmware starts
 * ARCH_PE_MACHINE      in the header of an EFI program
 */
#if defined(__x86_64__)
#define ARCH_NAME           "amd64"
#define ARCH_IMAGE_NAMES    "amd64", "x86_64", "x86-64"
#define ARCH_IMAGE_VARIANTS "v1"
#define ARCH_EFI_LOADER     "BOOTX64.EFI"
enum { ARCH_IS_ARM64 = 0, ARCH_PE_MACHINE = 0x8664 };
#elif defined(__aarch64__)
#define ARCH_NAME           "arm64"
#define ARCH_IMAGE_NAMES    "arm64", "aarch64"
#define ARCH_IMAGE_VARIANTS "v8", "v8.0", "8"
#define ARCH_EFI_LOADER     "BOOTAA64.EFI"
enum { ARCH_IS_ARM64 = 1, ARCH_PE_MACHINE = 0xaa64 };
#else
#error "Keelson runs on amd64 and arm64"
#endif

/* Whether this CPU has the instructions. */
bool arch_has_aes(void);
bool arch_has_crc32c(void);

#endif
