/* What the setup page will install: the user's keelson.yaml, completed with a CA and passphrases,
 * and the credentials that go with it. It performs no I/O.
 *
 * A generated backup passphrase is installed only if it was downloaded. A client that does not know
 * that file would otherwise get backups that nobody can open. */
#ifndef INSTALL_PAGE_PAGE_PLAN_H
#define INSTALL_PAGE_PAGE_PLAN_H

#include "controlplane/store/backup/backup.h"
#include "lib/codec/json.h"
#include "lib/ipc/start_msg.h"

enum page_purpose { PAGE_CREATE, PAGE_JOIN, PAGE_RESTORE };
enum page_file { PAGE_KUBECONFIG, PAGE_PASSPHRASE, PAGE_BACKUP_PASSPHRASE, PAGE_FILE__COUNT };

extern const char *const page_file_names[PAGE_FILE__COUNT];

struct page_plan_input {
    enum page_purpose purpose;
    struct str config;
    struct str host; /* by which the client has reached the machine: the Host header */
    const struct machine_net *net;
    const struct json *machine;         /* as from /setup/machine; NULL: not known */
    uint16_t port;                      /* of the API */
    const struct backup_source *backup; /* or NULL */
    struct str replaces;                /* the name of one of its nodes, or empty */
    int64_t now_s;
    int64_t client_now_s; /* for the login link: NTP may yet correct the machine's clock */
};

struct page_plan {
    struct arena arena;
    enum page_purpose purpose;
    struct json *config; /* NULL: there is no plan */
    /* {files, server, caFingerprint, console, protectedByTpm, encryptsVolumes,
     *  lacksBackupPassphrase, name, replaces,
     *  backup: {time, objects, hasKeys, nodes, volumes, omittedVolumes}}; the flags only if they
     * are true. backup_nodes.h and backup_volumes.h describe the lists. */
    struct json *summary;
    struct str files[PAGE_FILE__COUNT]; /* empty: it has none */
    bool downloaded[PAGE_FILE__COUNT];  /* set by the caller */
};

/* Replaces the plan, which starts as all zeros. After a failure there is none. */
int page_plan_make(struct page_plan *p, const struct page_plan_input *in,
                   struct err *err) MUST_CHECK;
void page_plan_done(struct page_plan *p);
/* Whether it has generated a backup passphrase that will not be installed. */
bool page_plan_drops_backup_passphrase(const struct page_plan *p);

/* For the query of /setup/install and the disks of selection_describe: appends the installer's
 * keelson.yaml, and its `install` as JSON. That selects the disk by all that the user has seen of
 * it, so another one that gets its name is not written. */
int page_plan_install(const struct page_plan *p, const struct json *disks, struct str query,
                      struct buf *out_config, struct buf *out_install, struct err *err) MUST_CHECK;

#endif
