/* What other parts of the server need of WATCH beyond the protocol. */
#ifndef API_VERBS_WATCH_H
#define API_VERBS_WATCH_H

#include <stdbool.h>

struct api_request;

/* Sends a bookmark now, if the request is a watch that allows them and has been sent every event.
 * That may end the request. */
void watch_send_bookmark(struct api_request *r);
/* Whether the request is a Table watch past its first event, the only one with column definitions.
 */
bool watch_omits_columns(const struct api_request *r);

#endif
