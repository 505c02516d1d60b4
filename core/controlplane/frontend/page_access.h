/* Who may use the setup page or the rescue page: the one client that has last exchanged the
 * console's code for a token. A code works once, and is then replaced.
 *
 * After PAGE_PROMPT_GUESSES wrong codes, each one pauses the logins from its IP address. Others
 * wait only while PAGE_PAUSES_MAX addresses are paused, which bounds the rate of all guesses. */
#ifndef FRONT_PAGE_ACCESS_H
#define FRONT_PAGE_ACCESS_H

#include "controlplane/keys/passphrase.h"
#include "lib/port/crypto.h"
#include "lib/port/net.h"

enum { PAGE_CODE_GROUPS = 2, PAGE_PROMPT_GUESSES = 5, PAGE_GUESS_PAUSE_MS = 10000 };
enum { PAGE_PAUSES_MAX = 256 };

struct page_pause {
    struct net_addr client;
    int64_t until_ms;
};

struct page_access {
    char code[PAGE_CODE_GROUPS * PASSPHRASE_GROUP_BYTES];
    char token[SHA256_HEX]; /* "" before the first login */
    unsigned wrong_guesses; /* up to PAGE_PROMPT_GUESSES */
    struct page_pause pauses[PAGE_PAUSES_MAX];
};

void page_access_init(struct page_access *a);
/* Replaces token and code. Case, hyphens and spaces do not count. -E_UNAUTHORIZED; -E_TOO_MANY
 * during a pause, without a look at the guess. now_ms is monotonic. */
int page_access_log_in(struct page_access *a, const struct net_addr *client, struct str guess,
                       int64_t now_ms, struct err *err) MUST_CHECK;
/* -E_UNAUTHORIZED. */
int page_access_check(const struct page_access *a, struct str token, struct err *err) MUST_CHECK;

#endif
