/* See esp_secrets.h. */
#include "machine/config/disk_image/esp_secrets.h"

#include <fnmatch.h>

struct erasure {
    bool (*select)(const void *ctx, const char *path, bool secret);
    const void *ctx;
    int count;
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

/* A version may have any name. */
static bool is_kernel_image(const char *path)
{
    return fnmatch("EFI/Linux/keelso*", path, FNM_CASEFOLD) == 0;
}

/* Backups are plain (store/backup) or encrypted (controlplane/backup/sealed_backups.c). */
static bool is_secret(const char *path, struct str head)
{
    return has_secret_name(path) || str_starts(head, STR("KEELBAK")) ||
           str_starts(head, STR("KEELSEA")) || has_credential(head);
}

static bool add_path(void *out, const char *path, struct str head)
{
    if (!is_kernel_image(path) && is_secret(path, head))
        buf_printf(out, "%s\n", path);
    return false;
}

int esp_secrets_list(const struct fat_place *esp, struct buf *out, struct err *err)
{
    const int rc = fat_scan(esp, add_path, out, false, err);
    return rc == 0 && out->failed ? err_set(err, E_TOO_LARGE, "it has too many files") : rc;
}

static bool is_erased(void *erasure, const char *path, struct str head)
{
    struct erasure *e = erasure;
    const bool selected = !is_kernel_image(path) && e->select(e->ctx, path, is_secret(path, head));
    e->count += selected;
    return selected;
}

int esp_secrets_erase(const struct fat_place *esp,
                      bool (*select)(const void *ctx, const char *path, bool secret),
                      const void *ctx, struct err *err)
{
    struct erasure e = {.select = select, .ctx = ctx};
    int rc = fat_scan(esp, is_erased, &e, true, err);
    if (rc == 0)
        rc = fat_overwrite_free_space(esp, err);
    return rc < 0 ? rc : e.count;
}
