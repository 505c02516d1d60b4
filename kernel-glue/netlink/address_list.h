/* The machine's addresses, except loopback and link-local ones, and their changes (rtnetlink). */
#ifndef KERNEL_GLUE_NETLINK_ADDRESS_LIST_H
#define KERNEL_GLUE_NETLINK_ADDRESS_LIST_H

#include "lib/base/buf.h"
#include "lib/port/host_address.h"

struct address_list {
    struct buf entries; /* in the kernel's order */
};

void address_list_init(struct address_list *list);
void address_list_done(struct address_list *list);
struct host_addresses address_list_get(const struct address_list *list);
/* Replaces the entries with the kernel's. On failure they stay. */
int address_list_read(struct address_list *list, struct err *err) MUST_CHECK;
/* Adds one message of a dump. Addresses must come first, then links, then routes. */
void address_list_take(struct address_list *list, uint16_t type, struct str payload);
/* Could this notification change the list? A renewed lifetime or a pod's interface cannot. */
bool address_list_is_affected(const struct address_list *list, uint16_t type, struct str payload);

/* A socket for netlink_read_events: addresses, links, and no routes but default ones. */
int address_events_open(int *ret_fd, struct err *err) MUST_CHECK;

#endif
