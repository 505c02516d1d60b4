/*
 * Random NetworkPolicies for a few pods, and what they allow, worked out the slow way from the
 * documentation's words. Shares no code with the product.
 */
#ifndef TESTS_UNIT_DRIVERS_POLICY_REFERENCE_H
#define TESTS_UNIT_DRIVERS_POLICY_REFERENCE_H

#include "lib/base/buf.h"

enum { REF_PODS = 6, REF_ENDS = REF_PODS + 2, REF_NAMESPACES = 3, REF_POLICIES = 4, REF_MOST = 3 };
enum { REF_PORT = 8000, REF_PORTS = 3 };
enum ref_protocol { REF_TCP, REF_UDP, REF_SCTP, REF_OTHER, REF_PROTOCOLS };

struct ref_selector { /* of the one label that there is, whose values are 1 and 2; 0: not set */
    enum { REF_ABSENT, REF_ALL, REF_IS, REF_NOT_IN, REF_EXISTS, REF_NOT_EXISTS, REF_OPS } op;
    int value;
};
struct ref_block { /* around the address of an end */
    int end, bits;
};
struct ref_peer {
    struct ref_selector pods, namespaces;
    int blocks; /* 0: selectors; else the first is the ipBlock, the others its exceptions */
    bool six;
    struct ref_block block[REF_MOST];
};
struct ref_port {
    enum { REF_ANY, REF_NUMBER, REF_RANGE, REF_NAME, REF_FORMS } form;
    int protocol, number;
};
struct ref_rule {
    int peers, ports;
    struct ref_peer peer[REF_MOST];
    struct ref_port port[REF_MOST];
};
struct ref_policy {
    int namespace, types /* bit 0: ingress, bit 1: egress */, rules[2];
    struct ref_selector pods;
    struct ref_rule rule[2][REF_MOST];
};
struct ref_world {
    int namespace_label[REF_NAMESPACES];
    struct ref_pod {
        int namespace, label, named_protocol, named_port;
    } pod[REF_PODS];
    struct ref_policy policy[REF_POLICIES];
};
struct ref_packet {
    int from, to; /* ends: the pods, then machines outside */
    int protocol, port;
    bool six;
};

const char *ref_address(int end, bool six);
void ref_draw(struct ref_world *w, uint64_t seed);
/* {"namespaces": {NAME: LABELS}, "pods": [], "policies": []}, as the API would have them. */
void ref_write(const struct ref_world *w, struct buf *out);
bool ref_allows(const struct ref_world *w, const struct ref_packet *p);

#endif
