/* See keys_role.h. */
#include "cmd/main/keys_role.h"

#include "controlplane/keys/server/keys_server.h"
#include "drivers/tpm/tpm.h"

int keys_run(struct role_env *env, struct err *err)
{
    struct keys_server *server;
    struct tpm tpm = {0};
    int fd = role_env_socket(env, ROLE_SOCKET_TPM);
    int rc = fd >= 0 ? tpm_open(fd, &tpm) : 0;
    if (rc < 0)
        return err_set(err, -rc, "TPM: %s", err_text(rc));
    if ((rc = keys_server_new(env, tpm, &server, err)) < 0)
        return rc;
    rc = role_env_loop(env, err);
    keys_server_free(server);
    return rc;
}
