/*
 * machine.keelson.dev: what the machines of the cluster themselves are told and tell. The resources
 * are lines of core/schema/machine-api.tsv; each has a file of its own here:
 *   address_pool.c     the kind AddressPool; core/ctl/services/load_balancer.c gives its addresses out
 *   backups.c          the kind Backup; backup_content.c: its subresource `content`
 *   key_rotation.c     the kind KeyRotation
 *   certificate_revocation.c  the kind CertificateRevocation
 *   member.c           the kind Member: a replica of the store, that is a control-plane node. Creating one
 *                      is asking to join; the controller of that name (core/ctl/members.c) makes the
 *                      membership follow. Deleting one is leaving, changing spec.address moving.
 *   node_configuration*.c the kind NodeConfiguration, and nodemachines/layers
 *   quorum.c           its subresource `recover`: a survivor goes on without a majority
 *   node_machine.c     the kind NodeMachine; power.c: its subresources `reboot`, `shutdown` and `reset`
 *   cluster_shutdown.c ClusterShutdown, which is a `shutdown` of each appliance
 *   repair.c           the subresources of NodeMachine that are passed to the node
 *   scheduled_scaler.c the kind ScheduledScaler; what it wants is done by core/ctl/scaling/scheduled_scaler.c
 *   replicated_volume.c the kind ReplicatedVolume
 *   volume_restore.c   the kind VolumeRestore
 *   volume_job.c       the kind VolumeJob; volume_job_route.c: nodemachines/volumejob
 *   upgrade.c          the kind Upgrade; its controller is core/ctl/upgrade
 */
#ifndef API_MACHINE_MACHINE_H
#define API_MACHINE_MACHINE_H

#include "controlplane/api/kinds/kinds.h"

#define MACHINE_GROUP "machine.keelson.dev"

/* What is no plain reading or writing of objects; false: it is that. */
bool machine_handle(struct api_request *r);

void backup_content(struct api_request *r);
void cluster_shutdown_handle(struct api_request *r);
void repair_handle(struct api_request *r);

/* For specs that name an outside server: its CA certificates, and the writer's rights. */
void machine_check_ca(struct write *w, const struct field *f, struct str pem);
bool machine_may_get(struct write *w, const char *group, const char *resource,
                     const char *subresource, const char *ns, const char *name);

/* Of a Backup's spec.s3, if it has one. */
void backup_s3_set_defaults(struct write *w);
void backup_s3_validate(struct write *w);
/* Of its spec.volumes, likewise. */
void backup_volumes_validate(struct write *w);
/* Refuses the write unless its user may get the content of that Backup, and that Secret of kube-system, if any. */
void backup_check_rights(struct write *w, const struct field *f, const char *backup, const char *secret);

/* Of a VolumeRestore, or of a VolumeJob's spec.restore; with the writer's rights. */
void volume_restore_validate_spec(struct write *w, const struct field *f, const struct json *spec);
/* nodemachines/volumejob: see kube/volume/volume_job.h. */
void volume_job_serve(struct api_request *r);

#endif
