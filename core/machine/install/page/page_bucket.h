/*
 * One request of the setup page to a bucket: lists its backups, or downloads one into memory. The
 * credentials are kept only while it runs.
 *
 * Its settings are {endpoint, bucket, prefix, region, addressing, ca} as in a Backup's spec.s3,
 * {accessKeyId, secretAccessKey, sessionToken}, and for a download {key}.
 */
#ifndef INSTALL_PAGE_PAGE_BUCKET_H
#define INSTALL_PAGE_PAGE_BUCKET_H

#include "lib/codec/json.h"
#include "lib/net/http/url_client.h"

struct page_bucket;

struct page_bucket_result { /* valid during the handler */
    int rc;                 /* never -E_UNAUTHORIZED, which would be about the page's session */
    struct err err;
    const struct json *listing; /* as from bucket_listing_describe; NULL for a download */
};

struct page_bucket_options {
    struct loop *loop;
    struct url_client *urls;
    struct str settings;  /* JSON; borrowed for the call */
    int64_t client_now_s; /* to tell whether a failure may be due to this machine's clock */
    /* For a download: takes its next bytes. NULL: it lists. */
    int (*write)(void *ctx, struct str bytes, struct err *err);
    /* Once, from the loop. It may free the request. */
    void (*done)(void *ctx, const struct page_bucket_result *result);
    void *ctx;
};

/* -E_INVALID: the settings. */
int page_bucket_start(const struct page_bucket_options *o, struct page_bucket **ret_request,
                      struct err *err) MUST_CHECK;
void page_bucket_free(struct page_bucket *b); /* cancels it; accepts NULL */

#endif
