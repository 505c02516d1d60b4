/*
 * The lenient mode of http1.c. It rewrites the lines of a message into the form that the strict
 * parser accepts, which still checks all headers and decides the framing. Trailers are dropped.
 *
 * Accepted: any method token, non-ASCII bytes and the absolute form in a target, later HTTP/1
 * versions, trailing whitespace, loosely written chunk extensions, and a bare LF in a head. A
 * response may also repeat its Content-Length, and have a bare LF around chunks.
 */
#ifndef WIRE_HTTP_HTTP1_NORMALIZER_H
#define WIRE_HTTP_HTTP1_NORMALIZER_H

#include "lib/base/buf.h"

enum http1_part {
    HTTP1_START_LINE,
    HTTP1_HEADERS,
    HTTP1_BODY, /* that is not chunked */
    HTTP1_CHUNK_SIZE,
    HTTP1_CHUNK_DATA,
    HTTP1_TRAILERS,
};

struct http1_normalizer {
    enum http1_part part;
    bool requests;
    bool bare_lf, crlf; /* have ended lines of heads */
    struct buf line;    /* one that is incomplete or rewritten */
    size_t part_bytes;  /* of lines since http1_normalizer_expect */
    uint64_t chunk_left, content_length;
    bool has_length;
};

struct http1_line {  /* valid until the next line is read, or http1_normalizer_trim */
    struct str text; /* for the parser, with CRLF; may be empty */
    /* Of a request line, whose `text` has placeholders. With an authority, the target is what
     * follows that, and may lack the path. */
    struct str method, authority, target;
};

void http1_normalizer_init(struct http1_normalizer *n, bool requests);
void http1_normalizer_done(struct http1_normalizer *n);
/* Frees the last line, unless it is incomplete. */
void http1_normalizer_trim(struct http1_normalizer *n);
/* What comes next, according to the parser. */
void http1_normalizer_expect(struct http1_normalizer *n, enum http1_part part, uint64_t chunk_size);
/* How many of the next bytes go to the parser as they are. 0: a line comes first. */
size_t http1_normalizer_take_data(struct http1_normalizer *n, size_t available);
/* Advances `input` by up to one line. -E_SYNTAX, -E_UNSUPPORTED, -E_TOO_LARGE, -E_NOMEM. */
int http1_normalizer_take_line(struct http1_normalizer *n, struct str *input,
                               struct http1_line *ret_line, struct err *err) MUST_CHECK;

#endif
