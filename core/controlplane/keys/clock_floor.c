/* See clock_floor.h. */
#include "controlplane/keys/clock_floor.h"

#include "lib/port/crypto.h"

void clock_floor_report(struct role_env *env, struct str ca_pem)
{
    unsigned char buffer[64];
    struct cert_info info;
    struct imsg_out m;
    if (!env->start.appliance || cert_parse(ca_pem, &info, NULL) < 0 || info.not_before_s < 0)
        return;
    imsg_begin(&m, buffer, sizeof buffer, MSG_CLOCK_FLOOR, 0);
    imsg_put_u64(&m, TAG_VALUE, (uint64_t)info.not_before_s);
    role_env_send(env, &m);
}
