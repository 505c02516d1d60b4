/* What a TPM answers: the input is a row of answers, each behind its length in two bytes. */
#include "lib/base/assert.h"
#include "drivers/tpm/tpm.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct input {
    const uint8_t *p;
    size_t n;
};

static int exchange(void *ctx, struct str command, uint8_t answer[TPM_MESSAGE_MOST], size_t *ret_n, struct err *err)
{
    struct input *in = ctx;
    ASSERT(command.n >= 10 && command.n < TPM_MESSAGE_MOST && (size_t)(uint8_t)command.p[4] * 256 + (uint8_t)command.p[5] == command.n);
    if (in->n < 2)
        return err_set(err, E_EOF, "no more answers");
    size_t n = (size_t)in->p[0] << 8 | in->p[1];
    n = n > in->n - 2 ? in->n - 2 : n;
    n = n > TPM_MESSAGE_MOST ? TPM_MESSAGE_MOST : n;
    memcpy(answer, in->p + 2, n);
    in->p += 2 + n;
    in->n -= 2 + n;
    *ret_n = n;
    return 0;
}

static void done(void *ctx)
{
    (void)ctx;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char sealed[] = "\0\1x\0\1y";
    for (int opening = 0; opening < 2; opening++) {
        struct input in = {data, size};
        const struct tpm_wire wire = {exchange, done, &in};
        struct err err = {0};
        struct tpm tpm;
        struct buf out;
        if (tpm_new(&wire, &tpm) < 0)
            return 0;
        buf_init(&out, TPM_SEALED_MOST);
        int rc = opening ? tpm.ops->unseal(tpm.ctx, str_make(sealed, sizeof sealed - 1), &out, &err)
                         : tpm.ops->seal(tpm.ctx, STR("secret"), &out, &err);
        ASSERT(rc == 0 ? buf_len(&out) <= (opening ? TPM_SECRET_MOST : TPM_SEALED_MOST) : err.code && !buf_len(&out));
        buf_done(&out);
        tpm.ops->done(tpm.ctx);
    }
    return 0;
}
