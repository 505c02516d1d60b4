/* Between discovery.c and openapi.c, which tell clients what there is. */
#ifndef API_ABOUT_DISCOVERY_H
#define API_ABOUT_DISCOVERY_H

#include "controlplane/api/catalog.h"
#include "controlplane/api/crd/crd.h"
#include "controlplane/api/request.h"

/* A whole document, or 304 when the client has it: its ETag is its hash. */
void reply_hashed(struct api_request *r, const char *content_type, const struct buf *out);
/* False: no document of /openapi/. */
bool openapi_handle(struct api_request *r, struct str path);

static inline void sha256_hex_of(struct str bytes, char ret[SHA256_HEX])
{
    uint8_t digest[SHA256_BYTES];
    sha256_of(bytes, digest);
    hex_encode(ret, digest, sizeof digest);
}

#endif
