/* See esp_secrets.h. */
#include "config/disk_image/esp_secrets.h"

#include <fnmatch.h>

enum { HEAD_BYTES = 64 << 10 };

struct search {
    const struct fat_place *esp;
    bool (*select)(const void *ctx, const char *path, bool secret);
    const void *ctx;
    int count;
    struct err failure;
};

/* With the short names, which are all that a power cut may leave of a long one. */
static bool has_secret_name(const char *path)
{
    static const char *const patterns[] = {
        "*.yam*", "*.yml*", "*kubeconfig*", "*.kub", "*recovery-passphrase*", "recove~?.txt"};
    const char *slash = strrchr(path, '/');
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        if (fnmatch(patterns[i], slash ? slash + 1 : path, FNM_CASEFOLD) == 0)
            return true;
    return false;
}

/* Only in text, because firmware with TLS has such strings too. */
static bool has_credential(struct str head)
{
    static const char *const marks[] = {"PRIVATE KEY-----",
                                        "client-key-data:", "token:", "passphrase:"};
    const struct str text = str_make(head.p, strnlen(head.p, head.n));
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++)
        if (str_find(text, str_of(marks[i])) >= 0)
            return true;
    return false;
}

/* Backups are plain (store/backup) or encrypted (backup/sealed_backups.c). A damaged file is left
 * to its owner. */
static bool has_secret_content(struct search *s, const char *path)
{
    CLEANUP_BUF struct buf head;
    struct err err = {0};
    buf_init(&head, HEAD_BYTES + 1);
    const int rc = fat_get_head(s->esp, path, HEAD_BYTES, &head, &err);
    if (rc < 0 && rc != -E_CORRUPT && rc != -E_EXISTS)
        err_set(&s->failure, -rc, "%s: %s", path, err.text);
    const struct str start = buf_str(&head);
    return start.n && (str_starts(start, STR("KEELBAK")) || str_starts(start, STR("KEELSEA")) ||
                       has_credential(start));
}

static bool visit(const void *search, const char *path)
{
    struct search *s = *(struct search *const *)search;
    if (fnmatch("EFI/Linux/keelso*", path, FNM_CASEFOLD) == 0) /* a version may have any name */
        return false;
    const bool secret = has_secret_name(path) || has_secret_content(s, path);
    const bool selected = s->select(s->ctx, path, secret);
    s->count += selected;
    return selected;
}

static int result_of(const struct search *s, int rc, struct err *err)
{
    return rc == 0 && s->failure.code ? err_set(err, s->failure.code, "%s", s->failure.text) : rc;
}

static bool add_path(const void *out, const char *path, bool secret)
{
    if (secret)
        buf_printf(*(struct buf *const *)out, "%s\n", path);
    return false;
}

int esp_secrets_list(const struct fat_place *esp, struct buf *out, struct err *err)
{
    struct search *s = &(struct search){.esp = esp, .select = add_path, .ctx = &out};
    uint64_t free_bytes;
    const int rc = result_of(s, fat_free_bytes_after_purge(esp, visit, &s, &free_bytes, err), err);
    return rc == 0 && out->failed ? err_set(err, E_TOO_LARGE, "it has too many files") : rc;
}

int esp_secrets_erase(const struct fat_place *esp,
                      bool (*select)(const void *ctx, const char *path, bool secret),
                      const void *ctx, struct err *err)
{
    struct search *s = &(struct search){.esp = esp, .select = select, .ctx = ctx};
    int rc = fat_purge(esp, visit, &s, err);
    if (rc == 0)
        rc = result_of(s, fat_overwrite_free_space(esp, err), err);
    return rc < 0 ? rc : s->count;
}
