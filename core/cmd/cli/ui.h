/* The web console's login link. */
#ifndef CLI_UI_H
#define CLI_UI_H

#include "cmd/cli/session.h"

/* Prints it on standard output, after a note on standard error. ns: the namespace to show, or "".
 */
int ui_print_link(struct session *s, const char *ns, struct err *err) MUST_CHECK;

#endif
