/* See memory.h. */
#include "machine/rescue/memory.h"

#include "controlplane/keys/secret_buf.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

static int create(struct rescue_memory *m, struct err *err)
{
    CLEANUP_SECRET_BUF struct buf pem;
    struct crypto_key *key = NULL;
    buf_init(&pem, sizeof m->key_pem - 1);
    *m = (struct rescue_memory){0};
    page_access_init(&m->access);
    int rc = crypto_key_generate(&key, err);
    if (rc == 0 && (rc = crypto_key_private_pem(key, &pem)) == 0)
        STR_MUST_COPY(m->key_pem, sizeof m->key_pem, buf_str(&pem));
    crypto_key_free(key);
    return rc;
}

int rescue_memory_load(struct role_env *env, struct rescue_memory *m, struct err *err)
{
    const int fd = role_env_socket(env, ROLE_SOCKET_RESCUE_MEMORY);
    if (fd < 0) {
        const int rc = create(m, err);
        return rc < 0 ? rc : rescue_memory_store(env, m, err);
    }
    const bool whole = fd_size(fd) == sizeof *m && fd_read_at(fd, 0, m, sizeof *m) == sizeof *m;
    fd_close(fd);
    mem_wipe(m->access.token, sizeof m->access.token);
    return whole ? 0 : err_set(err, E_CORRUPT, "cannot read the state of the previous process");
}

int rescue_memory_store(struct role_env *env, const struct rescue_memory *m, struct err *err)
{
    unsigned char buffer[64];
    struct imsg_out message;
    int fd, rc = file_memory("rescue", str_make(m, sizeof *m), &fd, err);
    if (rc < 0)
        return rc;
    imsg_begin(&message, buffer, sizeof buffer, MSG_RESCUE, 0);
    imsg_put_fd(&message, fd);
    rc = imsg_send(env->control_fd, &message);
    fd_close(fd);
    return rc < 0 ? err_set(err, -rc, "cannot reach the supervisor: %s", err_text(rc)) : 0;
}
