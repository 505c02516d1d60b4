/* Certificate requests that OpenSSL has parsed, for csr_issue.c. */
#ifndef DRIVERS_CRYPTO_CSR_H
#define DRIVERS_CRYPTO_CSR_H

#include <openssl/x509v3.h>

#include "lib/port/crypto.h"

struct csr {
    X509_REQ *request;
    GENERAL_NAMES *names; /* NULL: none */
    struct csr_info info;
};

/* As csr_parse. */
int csr_new(struct str text, struct csr **ret_csr, struct err *err) MUST_CHECK;
void csr_free(struct csr *csr); /* accepts NULL */

#endif
