/* Sealing and key derivation: what the standards print as examples, and nothing else opens. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <string.h>

#include "lib/port/key_wrap.h"

static const uint8_t zeros[32];

static void hex_equal(const void *bytes, size_t n, const char *hex)
{
    char text[200];
    hex_encode(text, bytes, n);
    assert_string_equal(text, hex);
}

/* The GCM specification's test cases 13 and 14. */
static void sealing_gives_the_standards_examples(void **state)
{
    (void)state;
    struct crypto_aead *a;
    struct buf out CLEANUP_BUF;
    buf_init(&out, 1000);
    assert_int_equal(crypto_aead_new(zeros, &a), 0);
    assert_int_equal(crypto_aead_seal(a, zeros, STR(""), STR(""), &out), 0);
    hex_equal(buf_str(&out).p, buf_len(&out), "530f8afbc74536b9a963b4f1c4cb738b");
    buf_clear(&out);
    assert_int_equal(crypto_aead_seal(a, zeros, STR(""), str_make(zeros, 16), &out), 0);
    hex_equal(buf_str(&out).p, buf_len(&out),
              "cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919");
    crypto_aead_free(a);
}

static void only_what_was_sealed_opens(void **state)
{
    (void)state;
    struct crypto_aead *a;
    struct buf sealed CLEANUP_BUF, plain CLEANUP_BUF;
    buf_init(&sealed, 1000);
    buf_init(&plain, 1000);
    assert_int_equal(crypto_aead_new(zeros, &a), 0);
    assert_int_equal(crypto_aead_seal(a, zeros, STR("place"), STR("a secret"), &sealed), 0);
    assert_int_equal(crypto_aead_open(a, zeros, STR("place"), buf_str(&sealed), &plain), 0);
    assert_true(str_is(buf_str(&plain), "a secret"));
    for (size_t i = 0; i < buf_len(&sealed); i++) {
        sealed.data[sealed.head + i] ^= 1;
        assert_int_equal(crypto_aead_open(a, zeros, STR("place"), buf_str(&sealed), &plain), -E_CORRUPT);
        sealed.data[sealed.head + i] ^= 1;
    }
    for (size_t n = 0; n < buf_len(&sealed); n++)
        assert_int_equal(crypto_aead_open(a, zeros, STR("place"), str_make(buf_str(&sealed).p, n), &plain),
                         -E_CORRUPT);
    assert_int_equal(crypto_aead_open(a, zeros, STR("palce"), buf_str(&sealed), &plain), -E_CORRUPT);
    assert_int_equal(buf_len(&plain), 8);
    crypto_aead_free(a);
}

/* Its test case 16, in place; then every bit of what was sealed, of what goes with it, of nonce and tag. */
static void sealing_in_place_is_the_same(void **state)
{
    (void)state;
    static const char key_hex[] = "feffe9928665731c6d6a8f9467308308feffe9928665731c6d6a8f9467308308",
                      nonce_hex[] = "cafebabefacedbaddecaf888",
                      plain_hex[] = "d9313225f88406e5a55909c5aff5269a86a7a9531534f7da2e4c303d8a318a72"
                                    "1c3c0c95956809532fcf0e2449a6b525b16aedf5aa0de657ba637b39";
    uint8_t key[32], part[60 + 20 + 12 + 16], *extra = part + 60, *nonce = extra + 20, *tag = nonce + 12;
    struct crypto_aead *a;
    assert_int_equal(hex_decode(key, 32, str_of(key_hex)), 0);
    assert_int_equal(hex_decode(part, 60, str_of(plain_hex)), 0);
    assert_int_equal(hex_decode(extra, 20, STR("feedfacedeadbeeffeedfacedeadbeefabaddad2")), 0);
    assert_int_equal(hex_decode(nonce, 12, str_of(nonce_hex)), 0);
    assert_int_equal(crypto_aead_new(key, &a), 0);
    crypto_aead_seal_at(a, nonce, str_make(extra, 20), part, 60, tag);
    hex_equal(part, 60, "522dc1f099567d07f47f37a32a84427d643a8cdcbfe5c0c97598a2bd2555d1aa"
                        "8cb08e48590dbb3da7b08b1056828838c5f61e6393ba7a0abcc9f662");
    hex_equal(tag, 16, "76fc6ece0f4e1768cddf8853bb2d551b");
    for (size_t bit = 0; bit <= sizeof part * 8; bit++) { /* the last one: none */
        uint8_t copy[sizeof part];
        bool whole = bit == sizeof part * 8;
        memcpy(copy, part, sizeof part);
        if (!whole)
            copy[bit / 8] ^= (uint8_t)(1 << bit % 8);
        int rc = crypto_aead_open_at(a, copy + 80, str_make(copy + 60, 20), copy, 60, copy + 92);
        assert_int_equal(rc, whole ? 0 : -E_CORRUPT);
        if (whole)
            hex_equal(copy, 60, plain_hex);
        else
            assert_memory_equal(copy, zeros, 32);
    }
    crypto_aead_free(a);
}

/* Whatever the processor's instructions are used for: key wrapping says the same for every length. */
static void another_implementation_agrees(void **state)
{
    (void)state;
    enum { MOST = 700 };
    static uint8_t key[32], extra[MOST], ours[MOST + 1], wrapped[MOST + WRAP_OVERHEAD_BYTES], plain[MOST];
    const uint8_t *nonce = wrapped, *theirs = wrapped + AEAD_NONCE_BYTES;
    for (size_t n = 0; n < MOST; n++) {
        struct crypto_aead *a;
        uint8_t tag[16];
        size_t extra_n = n * 7 % 150;
        crypto_random(key, sizeof key);
        crypto_random(extra, sizeof extra);
        crypto_random(plain, sizeof plain);
        assert_int_equal(crypto_wrap(key, str_make(extra, extra_n), str_make(plain, n), wrapped), 0);
        memcpy(ours + 1, plain, n); /* at odd addresses */
        assert_int_equal(crypto_aead_new(key, &a), 0);
        crypto_aead_seal_at(a, nonce, str_make(extra, extra_n), ours + 1, n, tag);
        assert_memory_equal(tag, theirs + n, 16);
        assert_memory_equal(ours + 1, theirs, n);
        assert_int_equal(crypto_aead_open_at(a, nonce, str_make(extra, extra_n), ours + 1, n, tag), 0);
        assert_memory_equal(ours + 1, plain, n);
        crypto_aead_free(a);
    }
}

static void a_wrapped_key_is_nonce_key_and_tag(void **state)
{
    (void)state;
    uint8_t key[32], back[32], wrapped[KEY_WRAP_BYTES];
    struct crypto_aead *a;
    crypto_random(key, sizeof key);
    assert_int_equal(crypto_key_wrap(zeros, STR("1"), key, wrapped), 0);
    assert_int_equal(crypto_key_unwrap(zeros, STR("2"), wrapped, back), -E_CORRUPT);
    assert_int_equal(crypto_key_unwrap(zeros, STR("1"), wrapped, back), 0);
    assert_memory_equal(back, key, 32);
    assert_int_equal(crypto_aead_new(zeros, &a), 0);
    assert_int_equal(crypto_aead_open_at(a, wrapped, STR("1"), wrapped + 12, 32, wrapped + 44), 0);
    assert_memory_equal(wrapped + 12, key, 32);
    crypto_aead_free(a);
}

static void keys_are_derived_as_the_standards_say(void **state)
{
    (void)state;
    uint8_t key[SHA256_BYTES];
    /* RFC 4231, test case 2; RFC 7914, section 11, in longer form. */
    assert_int_equal(hmac_sha256(STR("Jefe"), STR("what do ya want for nothing?"), key), 0);
    hex_equal(key, 32, "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
    uint8_t long_key[131]; /* RFC 4231, test case 6 */
    memset(long_key, 0xaa, sizeof long_key);
    assert_int_equal(hmac_sha256(str_make(long_key, sizeof long_key), STR("Test Using Larger Than Block-Size Key - Hash Key First"),
                key), 0);
    hex_equal(key, 32, "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54");
    assert_int_equal(crypto_pbkdf2(STR("password"), STR("salt"), 1, key), 0);
    hex_equal(key, 32, "120fb6cffcf8b32c43e7225256c4f837a86548c92ccc35480805987cb70be17b");
    assert_int_equal(crypto_pbkdf2(STR("password"), STR("salt"), 4096, key), 0);
    hex_equal(key, 32, "c5e478d59288c841aa530db6845c4c8d962893a001ce4e11a4963873aa98134a");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sealing_gives_the_standards_examples),
        cmocka_unit_test(only_what_was_sealed_opens),
        cmocka_unit_test(sealing_in_place_is_the_same),
        cmocka_unit_test(another_implementation_agrees),
        cmocka_unit_test(a_wrapped_key_is_nonce_key_and_tag),
        cmocka_unit_test(keys_are_derived_as_the_standards_say),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
