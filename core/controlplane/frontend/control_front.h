/* Control's side, between the link to front and the API: requests in, answers out. Survives
 * restarts of front. */
#ifndef FRONT_CONTROL_FRONT_H
#define FRONT_CONTROL_FRONT_H

#include "controlplane/api/api.h"

struct control_front;

/* `broken` is told once when the role is to end: the link failed although front lives. */
int control_front_new(struct loop *loop, struct net net, struct api *api,
                      void (*broken)(void *ctx, int code, const char *message), void *ctx,
                      struct control_front **ret_front) MUST_CHECK;
void control_front_link(void *ctx, int fd); /* ctx: the control_front. Takes fd over */
/* Client certificates are recorded there from now on. It outlives the front. */
struct certificate_usage;
void control_front_set_usage(struct control_front *f, struct certificate_usage *usage);
void control_front_free(struct control_front *f);

#endif
