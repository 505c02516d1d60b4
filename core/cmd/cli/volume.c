/* `keelson volume export` and `import`. */
#include <unistd.h>

#include "cmd/cli/commands.h"
#include "cmd/cli/input.h"
#include "cmd/cli/repair.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"
#include "kube/volume/volume_encryption.h"
#include "lib/codec/archive/decompress.h"
#include "lib/codec/quantity.h"
#include "lib/port/volume_import.h"

enum { READ_BYTES = 64 * 1024, BIND_TIMEOUT_MS = 2 * 60 * 1000 };

/* NULL: the word names a PersistentVolume. */
static const char *claim_name(const char *word)
{
    return str_starts(str_of(word), STR("pv/"))    ? NULL
           : str_starts(str_of(word), STR("pvc/")) ? word + strlen("pvc/")
                                                   : word;
}

static const char *claims_path(struct session *s, const char *ns, const char *suffix)
{
    return session_path(s, "/api/v1/namespaces/", session_namespace(s, ns), suffix);
}

static const char *claim_path(struct session *s, const char *ns, const char *name)
{
    const char *prefix = claims_path(s, ns, "/persistentvolumeclaims/");
    return prefix ? session_path(s, prefix, name, "") : NULL;
}

int volume_find(struct session *s, const char *word, const char *ns, struct volume_place *ret_place,
                struct err *err)
{
    const char *claim = claim_name(word);
    struct json *o = NULL;
    int rc = claim ? session_get(s, claim_path(s, ns, claim), &o, err) : 0;
    if (rc < 0)
        return rc;
    const char *name = claim ? json_path_cstr(o, "spec.volumeName") : word + strlen("pv/");
    if (!name[0])
        return err_set(err, E_NOT_FOUND, "%s has no volume", word);
    if ((rc = session_get(s, session_path(s, "/api/v1/persistentvolumes/", name, ""), &o, err)) < 0)
        return rc;
    const char *node = json_cstr(json_get(json_path(o, "metadata.labels"), STORAGE_LOCAL_NODE));
    if (!node[0] || !json_path_str(o, "spec.local.path").n)
        return err_set(err, E_INVALID, "%s is not a volume of the provisioner " STORAGE_LOCAL,
                       word);
    *ret_place = (struct volume_place){name, node, json_path_cstr(o, "spec.local.path"),
                                       storage_is_replicated(o)};
    return 0;
}

int volume_export_main(const struct args *a)
{
    const char *const *words = a->words, *ns = a->flags[FLAG_NAMESPACE];
    const bool consistent = a->flags[FLAG_CONSISTENT];
    struct volume_place volume;
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    int rc = session_open(&s, &err);
    if (rc == 0 && (rc = volume_find(&s, words[0], ns, &volume, &err)) == 0)
        rc = repair_download(&s, volume.node, volume.path, words[1],
                             consistent ? DOWNLOAD_CONSISTENT_VOLUME : DOWNLOAD_VOLUME, &err);
    return session_finish(&s, rc, &err);
}

/* ---- import ---- */

struct import {
    const char *words[2]; /* the claim and the file */
    const char *ns, *node, *size, *class_name, *strip;
    bool yes, allow_incomplete, encrypted;
    struct session_upload archive;
    const char *claim_path;
};

static int check_plain(void *ctx, struct str bytes, struct err *err)
{
    return volume_import_feed(ctx, bytes, err);
}

static int skip_entry(void *ctx, const struct tar_entry *e, struct err *err)
{
    (void)ctx, (void)e, (void)err;
    return 0;
}

static int skip_data(void *ctx, uint64_t offset, struct str bytes, struct err *err)
{
    (void)ctx, (void)offset, (void)bytes, (void)err;
    return 0;
}

static int skip_end(void *ctx, struct err *err)
{
    (void)ctx, (void)err;
    return 0;
}

/* The node checks it too, but only after a new claim has been bound. A pipe cannot be read twice.
 */
static int check_file(const struct import *i, struct err *err)
{
    static const struct tar_sink skip = {skip_entry, skip_data, skip_end};
    struct volume_import check;
    struct decompress *d = NULL;
    struct tar *tar = NULL;
    char bytes[READ_BYTES];
    if (i->archive.size_bytes < 0)
        return 0;
    int rc = 0;
    if (tar_new(&skip, NULL, &tar) < 0 || decompress_new(UINT64_MAX, check_plain, &check, &d) < 0)
        rc = err_set(err, E_NOMEM, "out of memory");
    volume_import_init(&check, tar, i->allow_incomplete);
    off_t at = lseek(i->archive.fd, 0, SEEK_CUR);
    for (ssize_t n = 1; rc == 0 && n > 0; at += n) {
        n = pread(i->archive.fd, bytes, sizeof bytes, at);
        rc = n < 0 ? err_set_errno(err, "cannot read")
             : n   ? decompress_feed(d, str_make(bytes, (size_t)n), err)
                   : decompress_finish(d, err);
    }
    decompress_free(d);
    if (rc == 0)
        rc = volume_import_finish(&check, err);
    tar_free(tar);
    return rc < 0 ? err_wrap(err, rc, "%s", i->words[1]) : 0;
}

static int check_bound(struct session *s, void *ctx, struct err *err)
{
    const struct import *i = ctx;
    struct json *claim;
    const int rc = session_get(s, i->claim_path, &claim, err);
    if (rc < 0 || str_is(json_path_str(claim, "status.phase"), "Bound"))
        return rc < 0 ? rc : 1;
    const char *ns = json_path_cstr(claim, "metadata.namespace");
    if (!storage_annotation(claim, STORAGE_SELECTED_NODE).n)
        return err_set(
            err, E_CONFLICT,
            "node %s cannot provide the volume: kubectl describe pvc %s --namespace %s says why",
            i->node, claim_name(i->words[0]), ns);
    progress_update(&s->progress,
                    "waiting for a volume on %s (see kubectl describe pvc %s --namespace %s)",
                    i->node, claim_name(i->words[0]), ns);
    return 0;
}

static void describe_claim(struct arena *a, const struct import *i, struct json *claim)
{
    struct json *spec = json_object_at(a, claim, "spec");
    json_set_cstr(a, claim, "apiVersion", "v1");
    json_set_cstr(a, claim, "kind", "PersistentVolumeClaim");
    json_set_cstr(a, json_get(claim, "metadata"), "name", claim_name(i->words[0]));
    json_append(a, json_array_at(a, spec, "accessModes"), json_new_cstr(a, "ReadWriteOnce"));
    json_set_path(a, spec, "resources.requests.storage", json_new_cstr(a, i->size));
    if (i->class_name)
        json_set_cstr(a, spec, "storageClassName", i->class_name);
}

/* Selects the node as the scheduler would for the claim's first pod. */
static int provision(struct session *s, struct import *i, bool exists, struct err *err)
{
    struct arena *a = s->arena;
    struct json *claim = json_new(a, JSON_OBJECT);
    const struct json *nodes = NULL;
    int rc = i->node ? session_get(s, session_path(s, "/api/v1/nodes/", i->node, ""), NULL, err)
                     : session_get_nodes(s, &nodes, err);
    if (rc == 0 && json_count(nodes) > 1)
        rc = err_set(err, E_INVALID, "%s has no volume yet: choose its node with --node",
                     i->words[0]);
    if (rc < 0 || (rc = check_file(i, err)) < 0)
        return rc;
    i->node = i->node ? i->node : json_path_cstr(json_first(nodes), "metadata.name");
    json_set_cstr(a, json_object_at(a, json_object_at(a, claim, "metadata"), "annotations"),
                  STORAGE_SELECTED_NODE, i->node);
    if (i->encrypted)
        json_set_cstr(a, json_path(claim, "metadata.annotations"), STORAGE_ENCRYPTED, "true");
    if (!exists)
        describe_claim(a, i, claim);
    const struct session_request r = {
        .method = exists ? "PATCH" : "POST",
        .path = exists ? i->claim_path : claims_path(s, i->ns, "/persistentvolumeclaims"),
        .object = claim};
    rc = session_request(s, &r, NULL, err);
    return rc < 0 ? rc : session_wait(s, BIND_TIMEOUT_MS, check_bound, i, err);
}

int volume_check_same_size(const struct json *claim, const char *size, struct err *err)
{
    const char *request = json_path_cstr(claim, "spec.resources.requests.storage");
    if (!size || quantity_text_value(str_of(size)) == quantity_text_value(str_of(request)))
        return 0;
    return err_set(err, E_CONFLICT,
                   "the claim %s exists and requests %s: delete it first, or omit --size",
                   json_path_cstr(claim, "metadata.name"), request);
}

/* 1: the claim has got a new volume. */
static int provision_if_needed(struct session *s, struct import *i, struct err *err)
{
    const char *name = claim_name(i->words[0]);
    struct json *claim = NULL;
    if (!name)
        return 0;
    i->claim_path = claim_path(s, i->ns, name);
    int rc = session_get(s, i->claim_path, &claim, err);
    if (rc == -E_NOT_FOUND && !i->size)
        return err_wrap(err, rc, "give --size to create the claim");
    if (rc == 0)
        rc = volume_check_same_size(claim, i->size, err);
    if ((rc < 0 && rc != -E_NOT_FOUND) || json_path_str(claim, "spec.volumeName").n)
        return rc;
    rc = provision(s, i, rc == 0, err);
    return rc < 0 ? rc : 1;
}

int volume_provision(struct session *s, const char *claim, const struct volume_claim_options *o,
                     struct err *err)
{
    struct import i = {.words = {claim},
                       .ns = o->ns,
                       .node = o->node,
                       .size = o->size,
                       .class_name = o->class_name,
                       .encrypted = o->encrypted,
                       .archive.size_bytes = -1};
    const int rc = provision_if_needed(s, &i, err);
    return rc < 0 ? rc : 0;
}

static int import_archive(struct session *s, struct import *i, struct err *err)
{
    struct volume_place volume;
    const int is_new = provision_if_needed(s, i, err);
    int rc = is_new < 0 ? is_new : volume_find(s, i->words[0], i->ns, &volume, err);
    if (rc < 0)
        return rc;
    if (i->node && !cstr_eq(i->node, volume.node))
        return err_set(err, E_CONFLICT,
                       "%s is on node %s: to move it, export it, delete the claim, and import it "
                       "with --size",
                       i->words[0], volume.node);
    if (!is_new && (rc = terminal_confirm(i->yes, NULL, err,
                                          "This replaces all files of %s on node %s, for good.",
                                          i->words[0], volume.node)) < 0)
        return rc;
    const char *const parameters[] = {"volume",
                                      volume.name,
                                      "allowIncomplete",
                                      i->allow_incomplete ? "true" : NULL,
                                      "stripComponents",
                                      i->strip,
                                      NULL};
    const struct session_request r = {.path =
                                          repair_path(s, volume.node, "importvolume", parameters),
                                      .upload = &i->archive,
                                      .progress = volume.node};
    if ((rc = repair_send(s, volume.node, r, err)) == 0)
        terminal_line(stdout, "Imported %s on %s.", i->words[0], volume.node);
    return rc;
}

int volume_import_main(const struct args *a)
{
    struct import i = {.words = {a->words[0], a->words[1]},
                       .ns = a->flags[FLAG_NAMESPACE],
                       .node = a->flags[FLAG_NODE],
                       .size = a->flags[FLAG_SIZE],
                       .class_name = a->flags[FLAG_STORAGE_CLASS],
                       .strip = a->flags[FLAG_STRIP_COMPONENTS],
                       .yes = a->flags[FLAG_YES],
                       .allow_incomplete = a->flags[FLAG_ALLOW_INCOMPLETE]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (i.strip && volume_import_parse_strip(str_of(i.strip), &(unsigned){0}, &err) < 0)
        return args_error(a, "%s", err.text);
    int rc = session_open(&s, &err);
    if (rc == 0 && (rc = input_open(i.words[1], &i.archive.fd, &i.archive.size_bytes, &err)) == 0) {
        rc = import_archive(&s, &i, &err);
        close(i.archive.fd);
    }
    return session_finish(&s, rc, &err);
}
