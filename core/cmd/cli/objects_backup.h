/* The backup that `keelson objects` reads: a file, or the newest file of a Backup object. */
#ifndef CLI_OBJECTS_BACKUP_H
#define CLI_OBJECTS_BACKUP_H

#include "cmd/cli/session.h"
#include "controlplane/store/backup/backup.h"

struct objects_backup {
    const char *file, *from;              /* exactly one is set */
    const char *config, *passphrase_file; /* with neither, a passphrase is read from the terminal */
    const struct backup_visitor *first; /* NULL, or who reads all of it before the other visitor */
};

/* All but `file`. */
static inline struct objects_backup objects_backup_of_flags(const struct args *a)
{
    return (struct objects_backup){.from = a->flags[FLAG_FROM],
                                   .config = a->flags[FLAG_CONFIG],
                                   .passphrase_file = a->flags[FLAG_PASSPHRASE_FILE]};
}

/* Reads all of it with backup_read. The session must be open if `from` is set. */
int objects_backup_read(struct session *s, const struct objects_backup *b,
                        const struct backup_visitor *visitor, struct backup_info *ret_info,
                        struct err *err) MUST_CHECK;
/* That of `config` or `passphrase_file`; empty without both. */
int objects_backup_passphrase(struct arena *a, const struct objects_backup *b,
                              struct str *ret_passphrase, struct err *err) MUST_CHECK;
/* Reads it from the terminal, or names the flags if there is none. */
int objects_backup_ask(struct arena *a, const char *name, struct str *ret_passphrase,
                       struct err *err) MUST_CHECK;

#endif
