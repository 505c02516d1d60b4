/* Files in the container image (image/oci/mkcontainer). */
#ifndef PORT_CONTAINER_IMAGE_H
#define PORT_CONTAINER_IMAGE_H

#define CONTAINER_IMAGE_FILE     "/etc/keelson-container" /* no other system has it */
#define CONTAINER_IMAGE_DATA_DIR "/var/lib/keelson"
#define CONTAINER_IMAGE_STARTED_FILE                            \
    "/run/keelson-started" /* the kubeconfigs are of this start \
                            */
/* A line for each process that has failed since the start, with its last failure. */
#define CONTAINER_IMAGE_FAILURES_FILE "/run/keelson-failures"
enum { CONTAINER_IMAGE_FAILURES_BYTES = 4096 };

#endif
