/* See config_image.h. */
#include "main/commands/config_image.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "config/config.h"
#include "config/disk_image/esp.h"
#include "main/commands/args.h"
#include "port/disk_dir.h"
#include "port/file.h"

static int put_into(const struct disk *disk, const char *name, struct str yaml, struct err *err)
{
    struct fat_place place = {.disk = disk};
    int rc = disk->ops->open(disk->ctx, name, false, &place.file);
    if (rc == -E_BAD_REQUEST)
        return err_set(err, E_BAD_REQUEST, "is no file: write keelson.yaml into the image first, the image to the disk then");
    if (rc < 0)
        return err_set(err, -rc, "cannot open it for writing: %s", err_text(rc));
    rc = esp_find(&place, err);
    if (rc == 0)
        rc = fat_put(&place, "keelson.yaml", yaml, (int64_t)time(NULL), err);
    disk->ops->close(disk->ctx, place.file);
    return rc;
}

int config_image_put(const char *path, struct str yaml, struct err *err)
{
    char dir[START_PATH];
    const char *slash = strrchr(path, '/');
    struct disk disk;
    int fd = -1;
    if (!str_copy(dir, sizeof dir, slash ? str_make(path, slash == path ? 1 : (size_t)(slash - path)) : STR(".")))
        return err_set(err, E_TOO_LARGE, "%s: path is too long", path);
    int rc = file_open_dir(FILE_HERE, dir, &fd, err);
    if (rc < 0)
        return rc;
    rc = disk_dir_open(fd, &disk);
    close(fd);
    if (rc < 0)
        return err_set(err, -rc, "%s: %s", dir, err_text(rc));
    rc = put_into(&disk, slash ? slash + 1 : path, yaml, err);
    disk.ops->done(disk.ctx);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

static int put_file(const char *image, const char *file, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(CONFIG_FILE_MOST);
    CLEANUP_FREE struct config *check = mem_alloc(sizeof *check);
    size_t n;
    if (!text || !check)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read(FILE_HERE, file, text, CONFIG_FILE_MOST, &n, err);
    if (rc == 0 && !n)
        rc = err_set(err, E_INVALID, "%s is empty", file);
    if (rc == 0)
        rc = config_parse(file, str_make(text, n), check, err);
    if (rc == 0)
        rc = config_image_put(image, str_make(text, n), err);
    mem_wipe(check, sizeof *check);
    mem_wipe(text, CONFIG_FILE_MOST);
    return rc;
}

int config_put_main(int argc, char **argv)
{
    const char *image = NULL, *file = NULL;
    const struct args_option options[] = {{"--image", &image}, {NULL, NULL}};
    struct err err = {0};
    if (!args_parse(argc, argv, options, &file))
        return 2;
    if (!image || !file)
        return args_error("config put wants --image IMAGE and a FILE");
    if (put_file(image, file, &err) < 0) {
        fprintf(stderr, "keelson: %s\n", err.text);
        return 1;
    }
    printf("%s has %s as its keelson.yaml\n", image, file);
    return 0;
}
