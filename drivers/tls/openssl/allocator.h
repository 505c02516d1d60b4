/* For a process with one thread and many handshakes: OpenSSL's memory comes from base/mem.h. A
 * handshake makes thousands of small allocations, and musl's malloc would take much of its time. */
#ifndef DRIVERS_TLS_OPENSSL_ALLOCATOR_H
#define DRIVERS_TLS_OPENSSL_ALLOCATOR_H

/* Call it before any other use of OpenSSL. It neither allocates nor initialises the library. */
void openssl_set_allocator(void);

#endif
