/* The ports that the kubelet is linked with: a machine that uses what the test says, and no keys.
 */
#include "fake_world.h"
#include "port/pod_key.h"

struct machine_usage fake_machine;

int machine_usage_read(int dir_fd, struct machine_usage *ret_usage)
{
    (void)dir_fd;
    *ret_usage = fake_machine;
    return 0;
}

int pod_key_new(const char *type, struct pod_key **ret_key)
{
    (void)type, (void)ret_key;
    return -E_UNSUPPORTED;
}

void pod_key_free(struct pod_key *k)
{
    (void)k;
}

int pod_key_make(struct pod_key *k)
{
    (void)k;
    return -E_UNSUPPORTED;
}

struct str pod_key_private(const struct pod_key *k)
{
    (void)k;
    return STR("");
}

struct str pod_key_request(const struct pod_key *k)
{
    return pod_key_private(k);
}
