/*
 * The user, capabilities, system calls and paths of each process. docs/security/confinement.md has
 * the same table, and tests/lib/confinement.py compares it with running processes.
 */
#ifndef LINK_ROLE_RIGHTS_H
#define LINK_ROLE_RIGHTS_H

#include "lib/ipc/role.h"
#include "lib/port/confinement.h"

/* NULL for init, setup and runtime, which are root and not confined. */
const struct confine *role_rights(enum role_id id);

/* What a `setup` child keeps before it parses bytes from outside: a configuration; a log or a
 * certificate; a configuration from a URL; a backup, for the
 * directory of this role. */
extern const struct confine setup_parser_rights, setup_reader_rights, setup_download_rights;
struct confine setup_restore_rights(enum role_id id);
/* The same before it reads or removes files of a volume or a hostPath. */
extern const struct confine setup_file_reader_rights, setup_file_remover_rights;
/* And before it applies drivers/restic/supplement.h, whose xattrs need SYS_ADMIN. */
extern const struct confine setup_attribute_rights;

#endif
