/* Bootstrap tokens, for commands that add nodes themselves. */
#ifndef CLI_TOKEN_H
#define CLI_TOKEN_H

#include "cmd/cli/session.h"
#include "lib/ipc/start_msg.h"

void token_generate(char token[JOIN_TOKEN]);
/* Creates the Secret of a generated token. */
int token_admit_workers(struct session *s, const char *token, int64_t ttl_ms,
                        struct err *err) MUST_CHECK;

#endif
