/*
 * The JSON documents of CNI 1.1 (github.com/containernetworking/cni, SPEC.md), back to version
 * 0.3.0. They are small and self-contained, and are parsed with cJSON.
 *
 * An attachment is one document with all that later calls need: the chain as it was configured at
 * ADD, the arguments, and the last result.
 */
#ifndef CODEC_CNI_H
#define CODEC_CNI_H

#include "lib/base/buf.h"

enum cni_verb { CNI_ADD, CNI_DEL, CNI_CHECK, CNI_GC, CNI_STATUS };
enum { CNI_DOCUMENT_BYTES = 1 << 20 };

struct cni_chain;

const char *cni_verb_name(enum cni_verb verb);

/* A list of plugins, a single one, or what cni_chain_write wrote. -E_SYNTAX, -E_UNSUPPORTED. */
int cni_chain_parse(struct str text, struct cni_chain **ret_chain, struct err *err) MUST_CHECK;
void cni_chain_free(struct cni_chain *c);
void cni_chain_write(const struct cni_chain *c, struct buf *out);

/* The folder beside its file that has more plugins for it; NULL: it wants none. */
const char *cni_chain_folder(const struct cni_chain *c);
int cni_chain_append(struct cni_chain *c, struct str plugin, struct err *err) MUST_CHECK;
int cni_chain_count(const struct cni_chain *c);
const char *cni_chain_type(const struct cni_chain *c, int plugin); /* a plain file name */
/* Its version has the verb, and it is not turned off. */
bool cni_chain_has(const struct cni_chain *c, enum cni_verb verb);

/* args: CNI_ARGS. capabilities: an object, of which each plugin gets what it declares.
 * -E_UNSUPPORTED: there is a bandwidth, and none declares it. */
int cni_chain_bind(struct cni_chain *c, const char *args, struct str capabilities,
                   struct err *err) MUST_CHECK;
const char *cni_chain_args(const struct cni_chain *c);

/* A plugin's input. valid: for GC, the ids that are in use, each followed by a newline. */
void cni_request(const struct cni_chain *c, int plugin, enum cni_verb verb, struct str valid,
                 struct buf *out);
/* What a plugin answered to ADD becomes the result. */
int cni_result_take(struct cni_chain *c, struct str answer, struct err *err) MUST_CHECK;
bool cni_result_given(const struct cni_chain *c);
/* Those of eth0, each with its prefix length and followed by a newline; not checked. */
void cni_result_addresses(const struct cni_chain *c, struct buf *out);
/* Words what a plugin that failed has printed. Returns -E_UNAVAILABLE. */
int cni_failure(struct str answer, struct err *err);

#endif
