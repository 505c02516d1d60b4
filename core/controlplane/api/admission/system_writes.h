/*
 * The writes that start-up, joining, certificate renewal, upgrades and repair depend on.
 *
 * Some are exempt from webhooks and policies. These come from a client inside this process, which
 * no credential or impersonation can claim to be, and no user chooses what they change. The others
 * are admitted as upstream admits them, and a rejection is reported (controlplane/api/problems.h).
 * docs/security/admission.md lists both.
 */
#ifndef API_ADMISSION_SYSTEM_WRITES_H
#define API_ADMISSION_SYSTEM_WRITES_H

#include "controlplane/api/admission/match.h"

bool system_write_is_exempt(const struct hook_request *q);

/* These two accept any request: before its error response, and when it ends. */
void system_write_failed(struct api_request *r, int http, const char *message);
void system_write_ended(struct api_request *r);

/* Withdraws the warnings about writes that are no longer attempted at this member. */
void system_writes_tick(struct api *api);
/* After a policy or webhook was deleted. What is still rejected is reported at its next attempt. */
void system_writes_withdraw_all(struct api *api);
void system_writes_free(struct api *api);

#endif
