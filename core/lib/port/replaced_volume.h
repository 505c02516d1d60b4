/*
 * Puts restored files in place and keeps what they replace: three actions of deleted_volume.h.
 *
 * A restore fills NAME+import (repair.h). For a part of the volume, that directory stands for the
 * one that holds the part, and has it as its only entry.
 *
 *   NAME+import  --rename-->  NAME+replaced-N+deleted  <--exchange-->  NAME
 *
 * So what is kept is a deleted volume with the name NAME+replaced-N, which no PersistentVolume can
 * have. It is listed, counted and purged like any other, also by 0.4.0, and goes with its volume.
 * N counts the volume's restores. Only the last one can be undone, by another exchange.
 *
 * The exchange is one durable rename. After a power cut, the next listing or action completes what
 * follows it, or reverts what precedes it. Neither changes the volume.
 */
#ifndef PORT_REPLACED_VOLUME_H
#define PORT_REPLACED_VOLUME_H

#define REPLACED_VOLUME_INFIX "+replaced-"

/* The argument `record` of DELETED_VOLUME_REPLACE and DELETED_VOLUME_UNDO has these fields
 * (lib/base/field.h). */
enum replaced_volume_field {
    REPLACED_VOLUME_REQUEST = 1, /* if the last completed action had the same, nothing is done */
    REPLACED_VOLUME_PART,        /* empty: the whole volume. An undo ignores it */
    REPLACED_VOLUME_SIZE,        /* of the volume, in bytes */
    REPLACED_VOLUME_RECORD,      /* for what is kept */
};

#endif
