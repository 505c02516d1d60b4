/* lib/port/password.h on the C library's crypt. That lacks Apache's variant of MD5 crypt, which is
 * what htpasswd writes by default: its rounds are laid out here, over BearSSL's MD5. */
#include "lib/port/password.h"

#include <bearssl.h>
#include <crypt.h>
#include <stdlib.h>

#include "lib/base/str_buffer.h"
#include "lib/port/crypto.h"

#define APR1 "$apr1$"
#define SHA1 "{SHA}"
enum { MD5_BYTES = 16, APR1_SALT = 8, APR1_ROUNDS = 1000, HASH_TEXT = 64 };

static bool starts(const char *text, const char *with)
{
    return str_starts(str_of(text), str_of(with));
}

unsigned password_cost_ms(const char *hash)
{
    unsigned long ms = 0;
    if (starts(hash, APR1) || starts(hash, SHA1) || starts(hash, "$1$")) {
        ms = 1;
    } else if (starts(hash, "$2a$") || starts(hash, "$2b$") || starts(hash, "$2y$")) {
        unsigned long cost = strtoul(hash + 4, NULL, 10);
        ms = cost < 32 ? (1UL << cost) / 16 : 0;
    } else if (starts(hash, "$5$") || starts(hash, "$6$")) {
        ms = starts(hash + 3, "rounds=") ? strtoul(hash + 10, NULL, 10) / 1000 : 5;
    }
    return ms <= PASSWORD_MOST_MS ? (unsigned)ms : 0;
}

static void feed(br_md5_context *c, struct str s)
{
    br_md5_update(c, s.p, s.n);
}

static void begin(br_md5_context *c, struct str first, struct str second, struct str third)
{
    br_md5_init(c);
    feed(c, first);
    feed(c, second);
    feed(c, third);
}

static void apr1_digest(struct str password, struct str salt, uint8_t digest[MD5_BYTES])
{
    const struct str last = str_make(digest, MD5_BYTES), none = STR("");
    br_md5_context c;
    begin(&c, password, salt, password);
    br_md5_out(&c, digest);
    begin(&c, password, STR(APR1), salt);
    for (size_t i = 0; i < password.n; i++)
        feed(&c, str_make(digest + i % MD5_BYTES, 1));
    for (size_t bits = password.n; bits; bits >>= 1)
        feed(&c, str_make(bits & 1 ? "" : password.p, 1));
    br_md5_out(&c, digest);
    for (int i = 0; i < APR1_ROUNDS; i++) {
        begin(&c, i & 1 ? password : last, i % 3 ? salt : none, i % 7 ? password : none);
        feed(&c, i & 1 ? last : password);
        br_md5_out(&c, digest);
    }
    mem_wipe(&c, sizeof c);
}

static void apr1(const char *hash, const char *password, char text[HASH_TEXT])
{
    static const char digits[] = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    static const uint8_t order[] = {12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11};
    struct str salt = str_make(hash + strlen(APR1), strcspn(hash + strlen(APR1), "$"));
    uint8_t digest[MD5_BYTES] = {0};
    unsigned bits = 0, count = 0;
    salt.n = salt.n < APR1_SALT ? salt.n : APR1_SALT;
    apr1_digest(str_of(password), salt, digest);
    STR_MUST_FORMAT(text, HASH_TEXT, APR1 STR_FMT "$", STR_ARG(salt));
    char *to = text + strlen(text);
    for (size_t i = 0; i < MD5_BYTES; i++) {
        bits |= (unsigned)digest[order[i]] << count;
        for (count += 8; count >= 6; count -= 6, bits >>= 6)
            *to++ = digits[bits & 63];
    }
    *to++ = digits[bits];
    *to = 0;
}

bool password_matches(const char *hash, const char *password)
{
    char text[HASH_TEXT] = SHA1;
    const char *made = text;
    uint8_t digest[20];
    if (!password_cost_ms(hash) || strlen(password) > PASSWORD_BYTES)
        return false;
    if (starts(hash, APR1)) {
        apr1(hash, password, text);
    } else if (starts(hash, SHA1)) {
        sha1_of(str_of(password), digest);
        base64_encode(text + strlen(SHA1), digest, sizeof digest);
    } else {
        made = crypt(password, hash);
    }
    return made && strlen(made) == strlen(hash) && crypto_equal(made, hash, strlen(hash));
}
