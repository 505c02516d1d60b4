/*
 * Login to the web console, for users whose credential a browser cannot present.
 *
 *   POST /console/code        with a certificate or a token   a code, and a link with it
 *   POST /console/session     with the code as bearer token   a session token; the code is used up
 *   DELETE /console/session   with the session token          logout
 *
 * A browser can be remembered, by a key that it cannot export (see also console_browsers.h):
 *
 *   POST /console/browsers?key=        with a session from a link,   the browser's secret; the
 *                                      in its first minutes          session ends
 *   POST /console/challenge            with that secret              a code
 *   POST /console/session?signature=   with that code, signed        a session token
 *
 * So a stolen session cannot be extended, a stolen secret opens nothing, and no signature can be
 * made in advance.
 *
 * All stand for the original credential, which their record (console_record.h) holds and each
 * request checks again. They grant nothing more, so these paths need no authorization. TokenReview
 * does not know them: they are valid only at API servers. The setup page makes its code without
 * the API (signed_code.h).
 */
#ifndef API_AUTH_CONSOLE_LOGIN_H
#define API_AUTH_CONSOLE_LOGIN_H

#include "controlplane/api/request.h"

#define CONSOLE_CODE_PATH      "/console/code"
#define CONSOLE_SESSION_PATH   "/console/session"
#define CONSOLE_CHALLENGE_PATH "/console/challenge"
#define CONSOLE_CODE_PREFIX    "keelson-code."

enum { CONSOLE_CODE_MINUTES = 5, CONSOLE_REMEMBER_MINUTES = 15 };

/* Whether a bearer token has the form of a code, a session token or a browser's secret. */
bool console_login_owns(struct str token);
/* A step (request.h) that sets the user of such a token. */
int console_login_authenticate(struct api_request *r, struct str token,
                               void (*resume)(struct api_request *r));
/* Steps after any other authentication. A request for a code keeps its credential. */
int console_login_keep_certificate(struct api_request *r, int64_t not_after_s);
int console_login_keep_token(struct api_request *r, struct str token);
/* A step that refuses a session that has ended since its authentication. */
int console_login_check(struct api_request *r);
/* false: another path. */
bool console_login_handle(struct api_request *r);
/* Closes the watches and streams of sessions that have ended, and deletes expired records. */
void console_login_tick(struct api *api);

#endif
