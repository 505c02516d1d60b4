/*
 * NetworkPolicies for this node's pods. Which of them a policy selects is decided here, so that a
 * pod is isolated before it has a link; who their peers are is read from AddressGroups
 * (client/address_group.h). Events of each pod say which policies isolate it, and what they allow.
 */
#ifndef NODE_POLICY_POLICIES_H
#define NODE_POLICY_POLICIES_H

#include "node/types.h"

int policies_new(struct node *n, struct policies **ret_policies) MUST_CHECK;
void policies_free(struct policies *w);
void policies_start(struct policies *w); /* the pods' network is made (again) */

/* May the pod, which has its address, get its sandbox? If not, it is woken when it may. */
bool policies_enforced(struct step *s);
void policies_look(struct step *s);  /* after each step of work on a pod */
void policies_forget(struct pod *p); /* the pod is gone */

#endif
