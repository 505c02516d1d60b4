/*
 * As much XML as the responses of S3 need: the text of elements that have neither attributes nor
 * children, wherever they are in the document.
 */
#ifndef BACKUP_S3_XML_H
#define BACKUP_S3_XML_H

#include "lib/base/buf.h"
#include "lib/base/str.h"

/* Finds the next <name>text</name> and moves *rest behind it. The text is still escaped. */
bool s3_xml_next(struct str *rest, const char *name, struct str *ret_text);
/* Of the first such element; empty if there is none. */
struct str s3_xml_first(struct str document, const char *name);
/* Appends the text with XML's five entities and references to ASCII characters replaced. Control
 * characters become spaces. */
void s3_xml_unescape(struct buf *out, struct str text);

#endif
