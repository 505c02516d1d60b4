/*
 * NetworkPolicy enforcement for this node's pods. Pod selection is evaluated here, so that a pod
 * is isolated before it has an interface; peers come from AddressGroups
 * (kube/machine_api/address_group.h). Events on each pod say which policies isolate it and what
 * they allow. A policy that cannot be programmed fails closed.
 */
#ifndef NODE_POLICY_POLICIES_H
#define NODE_POLICY_POLICIES_H

#include "node/kubelet/types.h"

int policies_new(struct node *n, struct policies **ret_policies) MUST_CHECK;
void policies_free(struct policies *w);
void policies_start(struct policies *w);   /* the pods' network is made (again) */
void policies_restore(struct policies *w); /* another program has changed the kernel's table */

/* May the pod, which has its address, get its sandbox? If not, it is woken when it may. */
bool policies_enforced(struct step *s);
void policies_sync(struct step *s);  /* after each step of work on a pod */
void policies_forget(struct pod *p); /* the pod is gone */

#endif
