/*
 * The identity region, and when the node counts as having an address. The two depend on each other:
 * DHCP is sent the node's name, and a new node without one takes the name that DHCP offers.
 *
 *   RESOLVING ------------------------------> FINAL
 *       `--> PROVISIONAL --BOOT_HAS_ADDRESS-----^
 *
 * The cluster issues certificates as soon as it has an address, so that also waits for the clock.
 */
#include "lib/ipc/role.h"
#include "machine/boot/boot_int.h"

enum {
    ADDRESS_WAIT_MS = 15000, /* then the cluster starts without one: DHCP may come later */
    SAVE_TIME_MS = 3600 * 1000,
    SAVE_TIME_SOON_MS = 100,
};

struct boot_next boot_network_identified(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0 || r->name.n >= START_NAME) {
        boot_notify(b, BOOT_NOTICE_IDENTITY, LOG_ERR, "waiting for the node's identity: %s",
                    r->rc < 0 ? r->message : "its name is too long");
        return boot_retry_from(b->states[REGION_IDENTITY]);
    }
    boot_show(b, BOOT_NOTICE_IDENTITY, "");
    if (r->problem.n)
        boot_notify(b, BOOT_NOTICE_HOST_PATHS, LOG_ERR,
                    "some hostPath directories are read-only until the next boot: " STR_FMT,
                    STR_ARG(r->problem));
    boot_act_text(b, BOOT_ACTION_SET_NAME, STR_FMT, STR_ARG(r->name));
    b->conditions |= BOOT_HAS_NAME | (r->provisional ? 0 : BOOT_HAS_IDENTITY);
    return boot_go(r->provisional ? BOOT_IDENTITY_PROVISIONAL : BOOT_IDENTITY_FINAL);
}

void boot_network_await_address(struct boot *b)
{
    if (boot_has(b, BOOT_HAS_NETWORK_CONFIG | BOOT_HAS_STATE))
        boot_set_timer(b, BOOT_TIMER_ADDRESS, ADDRESS_WAIT_MS);
}

void boot_network_forget(struct boot *b)
{
    b->conditions &= ~(unsigned)(BOOT_HAS_LEASE | BOOT_HAS_ADDRESS);
    b->dhcp_name[0] = 0;
    boot_act(b, BOOT_ACTION_FORGET_ADDRESSES);
    boot_network_await_address(b);
}

/* The cluster must not start on an address that only the rescue's settings gave the node. */
static void configure(struct boot *b)
{
    if (b->rescue_network) {
        b->rescue_network = false;
        boot_network_forget(b);
        boot_act(b, BOOT_ACTION_RESTART_PROCESSES)->roles = 1U << ROLE_LEASE | 1U << ROLE_RESCUE;
    }
    b->conditions |= BOOT_HAS_NETWORK_CONFIG;
    boot_network_await_address(b);
}

void boot_network_update(struct boot *b)
{
    /* With a name in keelson.yaml, `lease` need not wait for the state partition. */
    if (!boot_has(b, BOOT_HAS_NETWORK_CONFIG) &&
        (b->config.name[0] || boot_has(b, BOOT_HAS_NAME | BOOT_HAS_LAYERS)))
        configure(b);
    if (boot_has(b, BOOT_HAS_NETWORK_CONFIG | BOOT_HAS_LEASE | BOOT_HAS_CLOCK))
        b->conditions |= BOOT_HAS_ADDRESS;
}

void boot_network_lease(struct boot *b, const struct boot_event *e)
{
    STR_MUST_COPY(b->dhcp_name, sizeof b->dhcp_name, e->dhcp_name);
    if (e->has_address)
        b->conditions |= BOOT_HAS_LEASE;
    else
        b->conditions &= ~(unsigned)BOOT_HAS_LEASE;
}

/* The time of the random seed's file is the last known time. */
void boot_network_seed_saved(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_act_text(b, BOOT_ACTION_ERROR, "%s", r->message);
    else if (r->seconds && !boot_has(b, BOOT_HAS_CLOCK))
        boot_act(b, BOOT_ACTION_ADVANCE_CLOCK)->seconds = (int64_t)r->seconds;
    boot_request(b, STEP_SEED, SAVE_TIME_MS);
}

void boot_network_clock_stepped(struct boot *b, const struct boot_event *e)
{
    (void)e;
    boot_request(b, STEP_SEED, SAVE_TIME_SOON_MS);
}
