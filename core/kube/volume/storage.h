/*
 * Which volume serves which claim, and which nodes reach a volume: rules about decoded objects that
 * the binder, the scheduler and the kubelet share. Nothing here stores or asks anything.
 *
 * Source: kubernetes.io, "Persistent Volumes" and "Storage Classes".
 */
#ifndef STORAGE_STORAGE_H
#define STORAGE_STORAGE_H

#include "lib/codec/json.h"

/* Annotations between whoever binds, schedules and provisions. */
#define STORAGE_BIND_COMPLETED "pv.kubernetes.io/bind-completed"
#define STORAGE_BOUND_BY_CONTROLLER "pv.kubernetes.io/bound-by-controller"
#define STORAGE_PROVISIONED_BY "pv.kubernetes.io/provisioned-by"
#define STORAGE_PROVISIONER "volume.kubernetes.io/storage-provisioner"
#define STORAGE_SELECTED_NODE "volume.kubernetes.io/selected-node"

/* The provisioner of directories on the nodes' own disks. Its volumes carry it as a finalizer until
 * their node has removed the directory, and a label that names the node. */
#define STORAGE_LOCAL "machine.keelson.dev/local"
#define STORAGE_LOCAL_NODE "machine.keelson.dev/node"
/* On a Node: the directory below which it makes them. A node without it makes none. */
#define STORAGE_LOCAL_PATH "machine.keelson.dev/volumes"
/* On a volume, "true" when its directory was made: from then on a missing one is a loss, and no
 * pod starts with an empty one in its place. */
#define STORAGE_LOCAL_MADE "machine.keelson.dev/made"
/* Annotation of a node's Lease, by which its volumes follow it to a new name (ctl/nodes/node_rename.c). */
#define STORAGE_DISK_ID "machine.keelson.dev/disk-id"
/* The API adds this one with it: the renewTimes that other Leases of the disk had when it took this name. */
#define STORAGE_DISK_RENEWALS "machine.keelson.dev/earlier-renewals"

/* "" when there is none. */
struct str storage_annotation(const struct json *object, const char *name);

/* The class of a claim or volume: the old annotation counts before the field. "" is a class too: that
 * of volumes made by hand. */
struct str storage_class_of(const struct json *object);

/* spec.capacity.storage of a volume, spec.resources.requests.storage of a claim. Bytes. */
int64_t storage_volume_size(const struct json *volume);
int64_t storage_claim_size(const struct json *claim);

/* The claim behind an entry of a pod's spec.volumes: named, or made for the pod. "" for other kinds;
 * in the arena. */
struct str storage_claim_name(struct arena *a, const struct json *pod, const struct json *volume);

/* The volume's claimRef names this claim, and no other one that had the name before. */
bool storage_reserved_for(const struct json *volume, const struct json *claim);

/* The volume is reserved for the claim and can serve it. Its class and labels do not matter then. */
bool storage_fits_reserved(const struct json *volume, const struct json *claim);
bool storage_same_mode(const struct json *volume, const struct json *claim);

/* Why a volume cannot serve a claim that asks for it by name, in upstream's words; NULL: it can. */
const char *storage_unfit(const struct json *volume, const struct json *claim);

/* Index function for caches of volumes, under the name "storage": "class:NAME" of what is free,
 * "NAMESPACE/NAME" of the claim that others are for, and "node:NAME" of those on a node's own disk. */
void storage_index_volume(const struct json *volume, void (*emit)(void *arg, const char *value), void *arg);

/* Index function: "NAMESPACE/NAME" of each claim that a pod uses. Under the name "claim" on the cache of
 * pods. */
void storage_index_pod_claims(const struct json *tree, void (*emit)(void *, const char *), void *arg);

bool storage_free(const struct json *volume);
/* A volume that is free and has all the claim asks for, selector included. */
bool storage_serves(const struct json *volume, const struct json *claim);

/* Of two volumes that serve, the one to take: that which can least beyond what was asked, then the
 * smaller, then the first by name. Either may be NULL. */
const struct json *storage_better(const struct json *a, const struct json *b);

/* The volume's node affinity lets pods on this node use it. labels of the Node, or NULL. */
bool storage_reaches(const struct json *volume, const char *node_name, const struct json *labels);

#define STORAGE_NODE_NAME "metadata.name"
#define STORAGE_HOSTNAME "kubernetes.io/hostname"
/* Calls fn with labels (or STORAGE_NODE_NAME), naming hosts where it can. True: each node that reaches the volume
 * has one of them. */
bool storage_places(const struct json *volume, void (*fn)(void *ctx, struct str key, struct str value), void *ctx);

#endif
