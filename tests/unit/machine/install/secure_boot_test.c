/* Which kernel images a node expects its firmware to start. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/base/arch.h"
#include "lib/codec/little_endian.h"
#include "machine/install/efi_image.h"
#include "machine/install/secure_boot.h"

#define OWNER    "the certificate of the owner of this machine"
#define STRANGER "the certificate of the owner of another one"

enum { HEADER = 64, TABLE_SIZE_AT = HEADER + 172, PROGRAM_BYTES = 512, FIRST_ENTRY_AT = 44 };

struct bytes {
    uint8_t p[1024];
    size_t n;
};

/* Its digest follows it, and is part of it once it is signed. */
static struct bytes program(const char *certificate)
{
    struct bytes b = {{'M', 'Z', [0x3c] = HEADER, [HEADER] = 'P', 'E'}, PROGRAM_BYTES};
    struct str none;
    le_put(b.p + HEADER + 4, 2, ARCH_PE_MACHINE);
    assert_int_equal(efi_image_digest(str_make(b.p, b.n), b.p + b.n, &none, NULL), 0);
    if (certificate) {
        memcpy(b.p + b.n + SHA256_BYTES, certificate, strlen(certificate) + 1);
        b.n = sizeof b.p;
        le_put(b.p + TABLE_SIZE_AT, 4, b.n - PROGRAM_BYTES);
    }
    return b;
}

static struct bytes with_list(struct bytes b, struct str entry)
{
    le_put(b.p + b.n + 16, 4, FIRST_ENTRY_AT + entry.n);
    le_put(b.p + b.n + 24, 4, 16 + entry.n);
    memcpy(b.p + b.n + FIRST_ENTRY_AT, entry.p, entry.n);
    b.n += FIRST_ENTRY_AT + entry.n;
    return b;
}

static void check(struct bytes file, struct bytes db, struct bytes dbx, const char *refusal)
{
    struct err err = {0};
    int rc = secure_boot_check(str_make(file.p, file.n), str_make(db.p, db.n),
                               str_make(dbx.p, dbx.n), &err);
    assert_int_equal(rc < 0, refusal != NULL);
    assert_true(!refusal || strstr(err.text, refusal));
}

static const struct bytes empty;

static void any_list_of_db_can_have_the_certificate_or_the_digest(void **state)
{
    struct bytes plain = program(NULL), db = with_list(empty, STR(STRANGER));
    (void)state;
    check(plain, db, empty, "is not signed");
    check(program(OWNER), db, empty, "no certificate");
    check(program(OWNER), with_list(db, STR(OWNER)), empty, NULL);
    check(plain, with_list(db, str_make(plain.p + PROGRAM_BYTES, SHA256_BYTES)), empty, NULL);
}

static void dbx_takes_precedence(void **state)
{
    struct bytes file = program(OWNER), db = with_list(empty, STR(OWNER));
    (void)state;
    check(file, db, with_list(empty, STR(STRANGER)), NULL);
    check(file, db, db, "revoked");
    check(file, db, with_list(empty, str_make(file.p + PROGRAM_BYTES, SHA256_BYTES)), "revoked");
}

static void a_changed_or_truncated_image_is_refused(void **state)
{
    struct bytes file = program(OWNER), db = with_list(empty, STR(OWNER));
    (void)state;
    file.p[PROGRAM_BYTES - 1] ^= 1;
    check(file, db, empty, "was changed");
    file.n = PROGRAM_BYTES;
    check(file, db, empty, "truncated");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_list_of_db_can_have_the_certificate_or_the_digest),
        cmocka_unit_test(dbx_takes_precedence),
        cmocka_unit_test(a_changed_or_truncated_image_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
