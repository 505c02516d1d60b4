/* See join_token.h. */
#include "cmd/main/control/join_token.h"

#include <unistd.h>

#include "lib/port/file.h"

int join_token_read(struct role_env *env, char ret_token[JOIN_TOKEN], struct err *err)
{
    size_t n;
    const int fd = role_env_socket(env, ROLE_SOCKET_TOKEN);
    if (fd < 0)
        return err_set(err, E_NOT_FOUND, "joining as a control plane node requires join.token");
    const int rc = file_read_fd(fd, ret_token, JOIN_TOKEN, &n, err);
    close(fd);
    return rc;
}
