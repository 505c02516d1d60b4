/* A restore in place annotates the pods that it terminates. Until such a pod has stopped, its
 * kubelet starts no other that uses one of its PersistentVolumeClaims or PersistentVolumes. */
#ifndef CLIENT_RESTORE_ANNOTATION_H
#define CLIENT_RESTORE_ANNOTATION_H

#define RESTORE_ANNOTATION "keelson.dev/stopped-by-restore"

#endif
