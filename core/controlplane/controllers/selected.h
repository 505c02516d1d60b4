/* Runs a few controllers, where `disable` would leave those of the machines running. */
#ifndef CTL_SELECTED_H
#define CTL_SELECTED_H

#include "controlplane/controllers/ctl.h"

/* As ctl_new. names: rows of the table in ctl.c, ended by NULL; NULL: all. */
int ctl_new_selected(const struct ctl_options *o, const char *const *names, struct ctl **ret_ctl,
                     struct err *err) MUST_CHECK;

#endif
