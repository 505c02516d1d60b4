/* A pod's sandbox: address, namespaces, cgroup (pod_create), and the files that all of its
 * containers share. */
#ifndef NODE_SANDBOX_H
#define NODE_SANDBOX_H

#include "node/kubelet/types.h"

int sandbox_new(struct pod *p) MUST_CHECK; /* the pod's state of this module */
void sandbox_free(struct pod *p);

bool sandbox_is_running(const struct pod *p);
bool sandbox_ever_existed(const struct pod *p);
bool sandbox_is_removed(const struct pod *p); /* with the pod's volumes and logs */
bool sandbox_is_busy(const struct pod *p);    /* being created, stopped or removed */

/* Of a pod in which nothing runs; it is woken afterwards. Both release its addresses, and do nothing while another
 * call or a back-off is pending. Removal ends in POD_EV_REMOVED; a stop in POD_EV_LOST, unless the pod has terminated. */
void sandbox_stop(struct pod *p);
void sandbox_remove(struct pod *p);
void sandbox_lost(struct pod *p); /* it has died */

/* Recovery. A running sandbox that the runtime does not report is lost. */
void sandbox_set_reported(struct pod *p, bool reported);
bool sandbox_is_reported(const struct pod *p);
void sandbox_adopt(struct pod *p, bool alive);
void sandbox_files_exist(struct pod *p);    /* it has come as far as a container */
void sandbox_existed_before(struct pod *p); /* as the pod's status shows */

/* Begins what is missing. True when all is there; otherwise the pod is woken. */
bool sandbox_work(struct step *s);
/* -E_INVALID unless it is a name of the built-in runtime. */
int sandbox_check_handler(const struct node *n, struct str handler, struct err *err) MUST_CHECK;
/* The external runtime of the pod's RuntimeClass, in the arena; NULL: the built-in one. -E_INVALID if
 * the node has neither, or an error of sources_read. */
int sandbox_find_runtime(struct step *s, const char **ret_external, struct err *err) MUST_CHECK;
/* The name that the pod has in its UTS namespace; in the arena. */
const char *sandbox_hostname(struct step *s);

/* podfiles.c: the texts. */
void podfiles_hosts(struct step *s, const char *hostname, struct buf *out);
void podfiles_resolv_conf(struct step *s, struct buf *out);

#endif
