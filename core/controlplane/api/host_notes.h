/* Reports the files that a control plane lacks on its host (lib/port/host_feature.h) as warnings of
 * problems.h. This is for a machine without a kubelet, which would report them in its Node. */
#ifndef API_HOST_NOTES_H
#define API_HOST_NOTES_H

#include "controlplane/api/problems.h"
#include "lib/loop/loop.h"

struct host_notes { /* starts zeroed */
    struct api *api;
    struct loop *loop;
    struct loop_timer timer;
};

void host_notes_start(struct host_notes *h, struct api *api, struct loop *loop);
void host_notes_stop(struct host_notes *h);

#endif
