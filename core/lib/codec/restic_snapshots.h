/*
 * What the snapshots of a volume repository mean: their tags, the points to which a claim can be
 * restored, and what to forget. No I/O. A call takes, until it returns, about half as much memory
 * as the listing. NULL results mean out of memory.
 *
 * A run is one file of a Backup: its cluster, name and time. An attempt is one copy, for a run, of
 * the volumes that share a pod. It has a snapshot for each, whose own time is that of its data.
 *
 * 1. A snapshot is first tagged `unfinished`. Once all of the attempt are written, and their source
 *    was intact to the end, the commit changes their tags one by one. For each, restic writes a
 *    snapshot with a new ID, whose `original` is the old ID, and then removes the old one.
 * 2. So an attempt is committed as soon as any of its snapshots is, and then all of them count.
 * 3. Of a run's committed attempts that have a claim, the one with the most claims is its point,
 * and of those the earliest. The volumes of a pod therefore choose the same attempt.
 *
 * Release 0.4.0 reads and writes the same tags, except for `attempt` and `commits`. Its snapshots
 * of one cluster and one snapshot time are taken for an attempt.
 */
#ifndef CODEC_RESTIC_SNAPSHOTS_H
#define CODEC_RESTIC_SNAPSHOTS_H

#include "lib/codec/restic_listing.h"

/* These return arrays of tags. `job` has the arguments of machine/init/operations/restic.h. */
struct json *restic_backup_tags(struct arena *a, const struct json *job);
struct json *restic_commit_added_tags(struct arena *a, const struct json *job);
struct json *restic_commit_removed_tags(struct arena *a);

/* The path that a claim's files have in its snapshots. */
const char *restic_claim_path(struct arena *a, struct str namespace, struct str claim);

/* The points of that path, of all clusters and Backups, with the newest run first. Each is
 * {snapshot, original, cluster, backupName, time, readTime, volumeName, incomplete, retry, claims},
 * without members that are false or empty. original is the ID that the commit has replaced.
 * readTime is the latest of its attempt, in UTC and whole seconds.
 *
 * If the attempt has several claims of the path's namespace, `claims` maps their names to their
 * snapshots. Only the newest points have it, until they name RESTIC_POINTS_MAX_CLAIMS in all. */
enum { RESTIC_POINTS_MAX_CLAIMS = 2048 };
struct json *restic_points(struct arena *a, const struct restic_listing *l, struct str path);

/* Those of the job's `stored` backups, each {namespace, name, time}, whose claim has no point of
 * the job's cluster and Backup of that run or a later one. */
struct json *restic_backups_lost(struct arena *a, const struct restic_listing *l,
                                 const struct json *job);

/* The snapshot of that path with that ID. If a commit has replaced it since it was listed, its
 * replacement, which has the same files. NULL if it is gone. */
const struct restic_snapshot *restic_snapshots_get(const struct restic_listing *l, struct str path,
                                                   struct str id);

/*
 * The IDs to forget next, only of the job's cluster. Forget them, and call this again with the rest
 * until the array is empty. Forgetting any part of it changes no point that stays. No attempt of
 * the cluster may be in progress.
 *
 * Attempts that are not committed go. So do the Backup's snapshots, except those of the newest
 * `keep` points of each claim and volume (0: all) and of its newest complete point. A snapshot
 * stays longer if another claim's point depends on it, or if it is a key of `restoring`.
 *
 * `time` is the Backup's present run. A point of a later run neither counts nor expires, because a
 * clock is or was wrong: it may be the stale one, or, if the clock is behind now, the good one.
 */
struct json *restic_snapshots_expired(struct arena *a, const struct restic_listing *l,
                                      const struct json *job);

#endif
