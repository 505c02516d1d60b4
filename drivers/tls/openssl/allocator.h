/* For a process that serves TLS: OpenSSL's memory comes from lib/base/mem.h. A handshake makes
 * thousands of small allocations, for which musl's malloc takes more time and space. Another thread
 * that uses OpenSSL must call mem_cache_release before it exits. */
#ifndef DRIVERS_TLS_OPENSSL_ALLOCATOR_H
#define DRIVERS_TLS_OPENSSL_ALLOCATOR_H

/* Call it before any other use of OpenSSL. It neither allocates nor initialises the library. */
void openssl_set_allocator(void);

#endif
