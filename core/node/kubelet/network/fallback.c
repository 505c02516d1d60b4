/* See fallback.h. */
#include "node/kubelet/network/fallback.h"

enum { OPEN_ROUNDS = 2, REPAIR_ROUNDS = 3, RETURN_ROUNDS = 6, CLOSE_ROUNDS = 3 };
enum { URGENT_ROUNDS = 20 }; /* of waiting for the peer to open its end */

static bool has(unsigned set, int probe)
{
    return set >> probe & 1;
}

static bool repeats(uint8_t *rounds, bool evidence, int needed)
{
    const bool enough = evidence && *rounds + 1 >= needed;
    *rounds = evidence && !enough ? *rounds + 1 : 0;
    return enough;
}

unsigned fallback_probes(const struct fallback *f)
{
    if (f->standby)
        return (1u << FALLBACK_PROBES) - 1;
    return 1u << FALLBACK_DIRECT4 | 1u << FALLBACK_DIRECT6 |
           (f->failures ? 1u << FALLBACK_NODE_IP : 0);
}

struct fallback fallback_step(struct fallback f, unsigned sent, unsigned responded)
{
    const bool vxlan = has(responded, FALLBACK_VXLAN);
    bool failing = false;
    for (int i = 0; i < 2; i++) {
        const bool direct = has(responded, FALLBACK_DIRECT4 + i);
        const bool silent = has(sent, FALLBACK_DIRECT4 + i) && !direct;
        f.tunneled[i] ^= repeats(&f.route_rounds[i], f.tunneled[i] ? direct : silent && vxlan,
                                 f.tunneled[i] && vxlan ? RETURN_ROUNDS : REPAIR_ROUNDS);
        failing |= silent && !f.tunneled[i];
    }
    const bool suspect = failing && responded;
    const bool needed =
        suspect || f.tunneled[0] || f.tunneled[1] || has(responded, FALLBACK_PEER_TUNNELS);
    const bool first_failure = failing && !f.failures;
    f.failures = suspect ? f.failures + (f.failures < URGENT_ROUNDS) : failing;
    f.standby ^=
        repeats(&f.standby_rounds, needed != f.standby, f.standby ? CLOSE_ROUNDS : OPEN_ROUNDS);
    f.urgent = first_failure || (suspect && f.failures < URGENT_ROUNDS) || f.route_rounds[0] ||
               f.route_rounds[1];
    return f;
}
