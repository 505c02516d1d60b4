/* What the files of the model share. */
#ifndef SIM_DRBD_MODEL_INT_H
#define SIM_DRBD_MODEL_INT_H

#include "drbd_model.h"

static inline bool has_disk(const struct drbd_model_node *node)
{
    return node->device.disk != DRBD_DISKLESS;
}

static inline bool has_connection(const struct drbd_model_device *device)
{
    return device->link >= DRBD_CONNECTED;
}

/* Applies what follows from the changes of node->device since it was `old`. */
void drbd_state_changed(struct drbd_model_node *node, struct drbd_model_node *peer,
                        const struct drbd_model_device *old);
/* Tells a live peer the node's role and disk. */
void drbd_state_send(struct drbd_model_node *node, struct drbd_model_node *peer);
/* `link` is DRBD_STANDALONE or DRBD_CONNECTING. */
void drbd_state_disconnect(struct drbd_model_node *node, struct drbd_model_node *peer,
                           enum drbd_link link);
void drbd_state_detach(struct drbd_model_node *node, struct drbd_model_node *peer);
void drbd_state_new_generation(struct drbd_model_node *node);
/* Ends the writes in flight, and marks all that the peer may lack as out of sync. */
void drbd_state_clear_log(struct drbd_model_node *node);
void drbd_state_flush(struct drbd_model_node *node);

#endif
