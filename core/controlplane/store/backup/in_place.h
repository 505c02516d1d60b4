/*
 * Restore in place: which values of a backup replace the current ones, as ops for
 * controlplane/store/replace.h. The caller gives each list of ops to the store as one command:
 *
 *   in_place_begin -> in_place_stage, for each batch -> in_place_merge, until 0 -> in_place_commit
 *
 * What describes the machines stays as it is: keys, revocations, Members, Nodes, their
 * configuration, Upgrades, Backups and bootstrap tokens. If the store is empty, because the former
 * one was corrupt, the backup's are taken, except the CA set, console sessions and those that would
 * make a machine act. Objects that stand for processes, data or keys are merged from both states
 * (in_place_objects.h).
 *
 * The merge reads one snapshot, so the commit must fail if a pod, for example, was written after it
 * (in_place_unchanged). So that it succeeds in a busy cluster, the API refuses such writes while
 * IN_PLACE_FREEZE_KEY exists. Safety does not depend on that.
 *
 * A batch is records of: u16 key size, u32 value size (little-endian), key, value.
 */
#ifndef STORE_BACKUP_IN_PLACE_H
#define STORE_BACKUP_IN_PLACE_H

#include "controlplane/store/replace.h"
#include "lib/base/map.h"
#include "lib/codec/json.h"

#define IN_PLACE_ATTEMPT_KEY REPLACE_AREA "a" /* in_place_attempt of the area's owner */
#define IN_PLACE_FREEZE_KEY  REPLACE_AREA "f" /* its revision identifies the running merge */
#define IN_PLACE_DONE_KEY    "!restored"      /* the name of the last committed restore */
#define IN_PLACE_BACKUPS     "/machine.keelson.dev/backups/"
#define IN_PLACE_VOLUMES     "/core/persistentvolumes/"

enum {
    IN_PLACE_BATCH_VALUES = 512,
    IN_PLACE_BATCH_BYTES = 256 * 1024, /* and the value that passes this */
    IN_PLACE_RESOURCES_MAX = 24,       /* that are merged */
    IN_PLACE_OPS_MAX = IN_PLACE_BATCH_VALUES + IN_PLACE_RESOURCES_MAX + 1,
};

/* Keys and values are in the arena, or borrowed from the arguments. */
struct in_place_ops {
    size_t count;
    struct store_op at[IN_PLACE_OPS_MAX];
};

void in_place_batch_append(struct buf *batch, struct str key, struct str value);

/* Refuses a backup of another cluster, and a store whose members may not know the command. */
int in_place_check(struct store *s, struct arena *a, struct str cluster,
                   struct err *err) MUST_CHECK;
struct store_op in_place_discard(void); /* of all that is staged */
/* Release 0.3.0 stages values differently and uses the bare name, so neither release continues a
 * restore that the other began. */
struct str in_place_attempt(struct arena *a, struct str name);
/* Discards what an earlier attempt has staged. run: of backup_info_format_run, or empty. Check the
 * arena. */
void in_place_begin(struct store *s, struct arena *a, struct str name, struct str run,
                    struct in_place_ops *ret_ops);
/* Takes the first value off a batch. False: it is incomplete. */
bool in_place_take_record(struct str *rest, struct str *ret_key, struct str *ret_value);
/* -E_BAD_REQUEST: it is no batch; -E_QUOTA; -E_UNSUPPORTED: of a newer release. */
int in_place_stage(struct store *s, struct arena *a, struct str batch, struct in_place_ops *ret_ops,
                   struct err *err) MUST_CHECK;

struct in_place_merge {
    struct store_snapshot *snapshot; /* taken after the last batch; owned */
    int64_t now_s;
    struct arena *report_arena;
    struct json *volumes; /* the report: an array of {name, claim, outcome} */
    struct json *objects; /* and one of {kind, name, outcome} */
    /* The rest starts as zero. */
    struct map needed; /* keys of the namespaces and claims of pods that stay */
    struct map reported;
    struct arena *arena; /* this and the next three are those of one call */
    struct err *err;
    int rc;
    size_t read_bytes;
    unsigned pass;
    size_t next_size;
    char next[STORE_KEY_MAX + 1];
};

/* 1: these ops, and more may follow; 0: there are none. It may be repeated from the start.
 * -E_BAD_REQUEST: no backup is staged. */
int in_place_merge(struct in_place_merge *m, struct arena *a, struct in_place_ops *ret_ops,
                   struct err *err) MUST_CHECK;
void in_place_merge_done(struct in_place_merge *m);
/* The compares for the commit; returns their number. Check the arena. */
size_t in_place_unchanged(const struct in_place_merge *m, struct arena *a,
                          struct store_compare ret_compares[IN_PLACE_RESOURCES_MAX]);
/* Whether a write to the key would make a running commit fail. */
bool in_place_is_frozen(struct store *s, struct str key);
/* revision: the backup's. Check the arena. */
struct store_op in_place_commit(struct arena *a, int64_t revision);

#endif
