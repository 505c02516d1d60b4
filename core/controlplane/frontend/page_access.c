/* See page_access.h. */
#include "controlplane/frontend/page_access.h"

#include <ctype.h>

enum { CODE_BYTES = sizeof((struct page_access *)0)->code };

void page_access_init(struct page_access *a)
{
    *a = (struct page_access){0};
    passphrase_generate(a->code, PAGE_CODE_GROUPS);
}

/* Returns the length. A text that is too long has more characters than any code. */
static size_t normalize(struct str text, char ret_text[CODE_BYTES])
{
    size_t n = 0;
    for (size_t i = 0; i < text.n && n < CODE_BYTES; i++)
        if (text.p[i] != '-' && text.p[i] != ' ')
            ret_text[n++] = (char)tolower((unsigned char)text.p[i]);
    return n;
}

/* The client's own, or else the one that ends first. */
static struct page_pause *find_pause(struct page_access *a, const struct net_addr *client)
{
    struct page_pause *first = a->pauses;
    for (struct page_pause *p = a->pauses; p < a->pauses + PAGE_PAUSES_MAX; p++) {
        if (net_addr_same_ip(&p->client, client))
            return p;
        if (p->until_ms < first->until_ms)
            first = p;
    }
    return first;
}

int page_access_log_in(struct page_access *a, const struct net_addr *client, struct str guess,
                       int64_t now_ms, struct err *err)
{
    char given[CODE_BYTES], code[CODE_BYTES];
    uint8_t random[SHA256_BYTES];
    struct page_pause *pause = find_pause(a, client);
    if (now_ms < pause->until_ms)
        return err_set(err, E_TOO_MANY, "too many wrong codes: try again in %lld s",
                       (long long)(pause->until_ms - now_ms + 999) / 1000);
    const size_t n = normalize(str_of(a->code), code);
    if (normalize(guess, given) != n || !crypto_equal(given, code, n)) {
        a->wrong_guesses += a->wrong_guesses < PAGE_PROMPT_GUESSES;
        if (a->wrong_guesses == PAGE_PROMPT_GUESSES)
            *pause = (struct page_pause){*client, now_ms + PAGE_GUESS_PAUSE_MS};
        return err_set(err, E_UNAUTHORIZED,
                       "wrong code: enter the one that the machine's screen shows now");
    }
    page_access_init(a);
    crypto_random(random, sizeof random);
    hex_encode(a->token, random, sizeof random);
    return 0;
}

int page_access_check(const struct page_access *a, struct str token, struct err *err)
{
    if (token.n && token.n == strlen(a->token) && crypto_equal(token.p, a->token, token.n))
        return 0;
    return err_set(err, E_UNAUTHORIZED, "log in with the code on the machine's screen");
}
