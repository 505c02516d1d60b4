/* What the files of `keelson upgrade` share. */
#ifndef CLI_UPGRADE_H
#define CLI_UPGRADE_H

#include "cmd/cli/session.h"
#include "kube/health/cluster.h"
#include "lib/release/manifest.h"

#define UPGRADES MACHINE_API "/upgrades"

/* Shows progress until it has succeeded, or fails with its message. */
int upgrade_follow(struct session *s, const char *name, int64_t timeout_ms,
                   struct err *err) MUST_CHECK;

/* Prints a short form of `upgrade check` if the version brings its changes to one of the
 * NodeMachines. */
void upgrade_report_changes(struct session *s, const struct json *machines, const char *version);

enum { RELEASE_FILES_MAX = 4 }; /* of one command, and images in one file */

struct release_signed {
    struct release_manifest manifest;
    struct str text, signature; /* of the manifest; an empty signature: there is none */
};

struct release_claims {
    char version[VERSION_TEXT_BYTES];
    char architectures[RELEASE_FILES_MAX][16];
    size_t architecture_count;
    struct release_signed manifests[RELEASE_FILES_MAX]; /* of the uncompressed layers */
    size_t manifest_count;
};

/* Reads a release archive to its end, and returns what it claims to be. The nodes verify it. */
int release_file_read(struct arena *a, int fd, struct release_claims *ret_file,
                      struct err *err) MUST_CHECK;
/* Fails if the node would refuse the release for its signature, size or version. */
int release_check_node(const struct release_signed *r, const struct json *machine,
                       struct err *err) MUST_CHECK;

#endif
