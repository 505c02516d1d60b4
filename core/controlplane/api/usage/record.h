/*
 * The stored form of a usage table, version 1. Integers are little-endian.
 *
 *    0  4  "KUH1"
 *    4  4  size of the rows, in bytes
 *    8  4  start, in minutes since 1970
 *   12  4  sequence number of the file (files.h)
 *   16  1  length of the period in minutes: 1 or 60
 *   17  1  how many of these minutes were sampled
 *   18  4  CRC-32C of the rows
 *   22  4  CRC-32C of the bytes above
 *   26     rows: the size of the key in one byte, the key, and the values of table.h
 *
 * A value is an IEEE 754 double with its bytes reversed, as a protobuf varint, which makes zeros
 * and integers short.
 */
#ifndef API_USAGE_RECORD_H
#define API_USAGE_RECORD_H

#include "controlplane/api/usage/table.h"
#include "lib/base/buf.h"

enum {
    USAGE_RECORD_ROWS = 500, /* of each scope, besides USAGE_OTHER */
    USAGE_RECORD_HEAD_BYTES = 26,
    USAGE_RECORD_MAX_BYTES = 384 * 1024,
};

struct usage_record {
    uint32_t minute, sequence;
    uint8_t minutes, sampled;
    struct str rows;
};

/* Writes the most expensive rows of each scope, and the sum of the rest. Returns the size of that
 * rest. A lack of memory, also in the table, fails `out`. */
size_t usage_rows_write(struct buf *out, const struct usage_table *t);
/* Takes a row from the front; its key is a view. False at the end, or at a malformed row. */
bool usage_rows_next(struct str *rest, struct usage_row *ret_row);

void usage_record_write(struct buf *out, const struct usage_record *r);
/* Checks only the head at the front of `bytes`: the rows may reach beyond them. */
bool usage_record_head(struct str bytes, struct usage_record *ret_record);
/* Takes the next intact record, and sets *damaged if it has to skip anything. False: none. */
bool usage_record_next(struct str *rest, bool *damaged, struct usage_record *ret_record);

#endif
