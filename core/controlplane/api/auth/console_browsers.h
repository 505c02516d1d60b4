/*
 * Lists and revokes the browsers that the web console remembers (console_login.h).
 *
 *   GET /console/browsers            {items: [{id, user, userAgent, address, creationTimestamp,
 *                                    expirationTimestamp}]}
 *   DELETE /console/browsers?id=ID   also ends the sessions that came from it
 *
 * Each user may do both with their own browsers, and with those of others if they are authorized
 * for that path.
 */
#ifndef API_AUTH_CONSOLE_BROWSERS_H
#define API_AUTH_CONSOLE_BROWSERS_H

#include "controlplane/api/request.h"

#define CONSOLE_BROWSERS_PATH "/console/browsers"

/* Both methods. */
void console_browsers_serve(struct api_request *r);
/* What the list says about the browser that sends this request. In the request's arena. */
struct json *console_browser_label(struct api_request *r);
/* key: a P-256 point, uncompressed. signature: of `text`, by ES256. Both in base64url. Without a
 * text, only the key is checked. -E_UNAUTHORIZED, -E_NOMEM. */
int console_browser_verify(struct str key, struct str text, struct str signature) MUST_CHECK;

#endif
