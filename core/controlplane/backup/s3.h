/*
 * Requests to one bucket of S3-compatible storage, signed with AWS Signature Version 4. Redirects
 * are not followed: a signature is valid for one host.
 */
#ifndef BACKUP_S3_H
#define BACKUP_S3_H

#include "lib/codec/json.h"
#include "lib/net/http/url_client.h"
#include "lib/port/crypto.h"
#include "lib/port/md5.h"

struct s3_bucket;

/* spec: a Backup's valid spec.s3; secret: the Secret that it names. Both are copied. -E_INVALID:
 * the Secret lacks a key. No error has any of its values. */
int s3_bucket_new(struct loop *loop, struct url_client *urls, const struct json *spec,
                  const struct json *secret, struct s3_bucket **ret_bucket,
                  struct err *err) MUST_CHECK;
void s3_bucket_free(struct s3_bucket *b); /* wipes the credentials; accepts NULL */

struct s3_request {
    const char *key;            /* needs no escaping; NULL: the bucket itself */
    const char *query;          /* escaped and sorted by name; NULL: none */
    const uint8_t *body_digest; /* SHA-256; NULL: no body */
    const uint8_t *body_md5;    /* a bucket with Object Lock requires it; NULL: no body */
    /* Method, handlers and streaming. URL, headers and TLS settings are filled in. */
    struct url_request_options http;
};
int s3_request_start(struct s3_bucket *b, const struct s3_request *q,
                     struct url_request **ret_request, struct err *err) MUST_CHECK;

/* 0 for a 2xx response. Otherwise err has the server's explanation, without any credentials. */
int s3_result_check(const struct s3_bucket *b, const struct url_result *result,
                    struct err *err) MUST_CHECK;

/* Whether the server has refused a request because of a retention period or a legal hold. */
bool s3_result_is_locked(const struct url_result *result);

/* Appends a value of a query, escaped as the signature requires. */
void s3_query_escape(struct buf *out, struct str value);
/* Appends the query of ListObjectsV2, which ends with the prefix. token: NextContinuationToken as
 * it is in the XML; empty for the first page. */
void s3_list_query(struct buf *out, struct str token, struct str prefix);

#endif
