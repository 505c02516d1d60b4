/*
 * A container as an OCI runtime specification (config.json without root.path). Agreements with the
 * runtime, beyond port/runtime.h:
 *
 *   - process.user.username, when it is there, is "user[:group]" by name or number, as an image
 *     spells it: the runtime resolves it by the image's /etc/passwd and /etc/group. uid and gid,
 *     where they are there too, win. additionalGids are added to what it finds.
 *   - linux.namespaces holds what the container has for itself (mount, cgroup, pid); "pid" is
 *     missing with hostPID. Network, IPC and UTS namespace are always the pod's. With the
 *     annotation "dev.keelson.share-pid" = "true" the PID namespace is the pod's too.
 *   - linux.seccomp is never written: the annotation "dev.keelson.seccomp" says "RuntimeDefault",
 *     "Unconfined" or "Localhost:<path>".
 *   - the annotation "dev.keelson.groups" = "Strict" leaves out the groups that the image's
 *     /etc/group names for the user; "dev.keelson.target" is the id of the container whose PID
 *     namespace is joined.
 *   - JSON holds only text. The annotations "dev.keelson.bytes.args.<index>" and
 *     "dev.keelson.bytes.env.<index>" have the exact bytes of any other string, in base64.
 *   - with the annotation "dev.keelson.start-error", the start fails with that message.
 *   - mounts of type "bind" have the sources that port/runtime.h names.
 */
#ifndef NODE_CONTAINERS_SPEC_H
#define NODE_CONTAINERS_SPEC_H

#include "node/kubelet/types.h"
#include "lib/port/container_names.h"

/* image: the image's configuration. Text in the step's arena. -E_AGAIN: a source is still being
 * fetched; any other failure is a configuration that cannot run. */
int spec_build(struct step *s, struct container *c, const struct json *image, struct str *ret_text,
               struct err *err) MUST_CHECK;
/* lifecycle.stopSignal or the image's StopSignal; SIGTERM when neither is known. */
int spec_stop_signal(const struct json *image, const struct json *container);
/* Of the name in the status, which keeps it over a restart of this role. */
int spec_signal_number(struct str name);

/* ---- the parts (security.c, mounts.c) ---- */
int security_user(struct step *s, const struct json *container, const struct json *image,
                  struct json *process, struct err *err) MUST_CHECK;
int security_apparmor(struct step *s, const struct json *container, struct json *process, struct err *err) MUST_CHECK;
/* A Warning event for the first name in `add`, and in `drop`, that is not a capability. */
void security_report_unknown_capabilities(struct step *s, const struct container *c, const struct json *container);
void security_capabilities(struct arena *a, const struct json *container, struct json *process);
const char *security_seccomp(struct arena *a, const struct json *spec, const struct json *container);
bool security_privileged(const struct json *container);
/* The user id that all containers of the pod run as by their specification, or -1. */
int64_t security_one_user(const struct json *spec);
void security_paths(struct arena *a, const struct json *container, struct json *section);

int mounts_add_devices(struct step *s, const struct json *container, struct json *root, struct err *err) MUST_CHECK;
struct env;
int mounts_build(struct step *s, const struct container *c, const struct json *container, const struct json *image,
                 const struct env *env, struct json *ret_array, struct err *err) MUST_CHECK;

#endif
