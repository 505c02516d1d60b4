/*
 * Checks of the attach/detach controller's writes against the stored state, in the same command as
 * the write. The controller decides from caches, and a write of a former leader may still arrive;
 * neither may attach a volume to a second node, or detach one that is mounted.
 *
 * An exclusive VolumeAttachment (kube/volume/attachment.h) holds a key of the store:
 *
 *   /alloc/attachments/SHA256(volume name)       the VolumeAttachment's name
 *
 * Release 0.1.0 ignores these keys and does not delete them, so a key counts only while the
 * VolumeAttachment that it names exists.
 */
#ifndef API_KINDS_STORAGE_ATTACHMENT_GUARD_H
#define API_KINDS_STORAGE_ATTACHMENT_GUARD_H

#include "controlplane/api/write.h"

/* The hooks commit, before_delete and deleted of struct kind. They refuse with 409 Conflict. */
int attachment_guard_commit(struct write *w);
int attachment_guard_delete(struct write *w);
void attachment_guard_release(struct write *w);

#endif
