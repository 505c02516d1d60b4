/* Directories that a layer does not list are as the layers below have them, whatever came first. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "drivers/image/tree.h"
#include "drivers/image/unpack.h"
#include "drivers/runtime/overlay.h"
#include "node/image_store/archive.h"
#include "kernel-glue/abi/path.h"
#include "lib/port/image_store.h"
#include "tests/lib/tar_make.h"
#include "tests/lib/needs.h"

struct place {
    char dir[64];
    struct image_store *store;
    int top_fd;
};

static int setup(void **state)
{
    struct place *p = mem_zalloc(sizeof *p);
    struct err err = {0};
    strcpy(p->dir, "/var/tmp/dress-test-XXXXXX");
    if (!mkdtemp(p->dir) || image_store_open(p->dir, &p->store, &err) < 0)
        return -1;
    p->top_fd = open(p->dir, O_RDONLY | O_DIRECTORY);
    umask(022);
    *state = p;
    return 0;
}

static int teardown(void **state)
{
    struct place *p = *state;
    image_store_close(p->store);
    if (tree_clear(p->top_fd) < 0)
        return -1;
    close(p->top_fd);
    rmdir(p->dir);
    mem_free(p);
    return mem_live_count() == 0 ? 0 : -1;
}

/* Unpacks a layer unless it is there; its diff id. */
static const char *layer(struct place *p, const struct tar_make *entries, char id[IMAGE_DIGEST_TEXT])
{
    struct buf tar CLEANUP_BUF;
    struct unpack_result result;
    struct err err = {0};
    char name[] = "sha256:0000000000000000000000000000000000000000000000000000000000000000";
    int dir, list, in = memfd_create("layer", 0);
    buf_init(&tar, 1 << 20);
    for (; entries->name; entries++)
        tar_make_add(&tar, *entries);
    tar_make_end(&tar);
    assert_int_equal(write(in, tar.data, buf_len(&tar)), (ssize_t)buf_len(&tar));
    /* Twice: the first time tells the digest. */
    for (int round = 0; round < 2; round++) {
        lseek(in, 0, SEEK_SET);
        assert_int_equal(image_store_layer_begin(p->store, name, &dir, &err), 0);
        assert_int_equal(image_store_layer_list(p->store, name, &list, &err), 0);
        struct unpack_options o = {.in_fd = in, .root_fd = dir, .implied_fd = list};
        if (unpack_layer(&o, &result, &err) < 0)
            fail_msg("%s", err.text);
        close(dir);
        close(list);
        if (round == 0)
            image_store_layer_abort(p->store, name);
        strcpy(name, result.diff_id);
        if (image_store_has_layer(p->store, name))
            break;
    }
    if (!image_store_has_layer(p->store, name))
        assert_int_equal(image_store_layer_commit(p->store, name, &err), 0);
    close(in);
    return strcpy(id, name);
}

/* Puts an image together and opens its root. */
static int root_of(struct place *p, char digit, const char *const *ids, size_t count)
{
    char id[IMAGE_DIGEST_TEXT] = "sha256:", name[8] = {'c', digit};
    const char *const parts[] = {"upper", "work"};
    struct buf layers CLEANUP_BUF;
    struct err err = {0};
    bool classic = false;
    int root, fd;
    memset(id + 7, digit, 64);
    id[71] = 0;
    buf_init(&layers, 1 << 16);
    const struct image_addition add = {.id = id, .diff_ids = ids, .layer_count = count, .config = STR("{}")};
    assert_int_equal(image_store_put(p->store, &add, &err), 0);
    assert_int_equal(image_store_root(p->store, id, &layers, &err), 0);
    assert_int_equal(mkdirat(p->top_fd, name, 0755), 0);
    fd = openat(p->top_fd, name, O_RDONLY | O_DIRECTORY);
    for (int i = 0; i < 2; i++)
        assert_int_equal(mkdirat(fd, parts[i], 0755), 0);
    if (overlay_mount(buf_str(&layers), fd, &classic, &root, &err) < 0)
        fail_msg("%s", err.text);
    close(fd);
    return root;
}

static void expect(int root, const char *path, unsigned mode, unsigned uid, unsigned gid)
{
    struct stat st;
    int fd;
    if (path_open_plain(root, path, O_PATH | O_NOFOLLOW, false, &fd) < 0 || fstat(fd, &st) < 0)
        fail_msg("%s is missing", path);
    close(fd);
    if (st.st_mode != mode || st.st_uid != uid || st.st_gid != gid)
        fail_msg("%s: %o %u:%u", path, st.st_mode, st.st_uid, st.st_gid);
}

static const struct tar_make base[] = {
    {.name = "tmp/", .type = '5', .mode = 01777},
    {.name = "home/", .type = '5', .mode = 0711},
    {.name = "home/app/", .type = '5', .mode = 0700, .uid = 1001, .gid = 1002},
    {.name = "usr/", .type = '5', .mode = 0755},
    {.name = "usr/lib/", .type = '5', .mode = 0755},
    {.name = "usr/lib/libc.so", .data = "c"},
    {.name = "lib", .type = '2', .link = "usr/lib"},
    {.name = "gone/", .type = '5', .mode = 0700, .uid = 5},
    {.name = "gone/x", .data = "x"}, {0}};
static const struct tar_make other_base[] = {{.name = "home/", .type = '5', .mode = 0750, .uid = 7}, {0}};
static const struct tar_make app[] = { /* as Bazel and ko write them */
    {.name = "tmp/x", .data = "x"}, {.name = "home/app/bin/run", .data = "run"}, {.name = "lib/mine.so", .data = "m"},
    {.name = "lib/sub/deep.so", .data = "d"}, {0}};

static void attributes_come_from_the_layers_below(void **state)
{
    struct place *p = *state;
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], c[IMAGE_DIGEST_TEXT];
    const char *const alone[] = {layer(p, app, c)}, *const first[] = {layer(p, other_base, b), c},
               *const second[] = {layer(p, base, a), c};
    int root = root_of(p, '1', alone, 1);
    expect(root, "home", S_IFDIR | 0755, 0, 0);
    close(root);
    root = root_of(p, '2', first, 2);
    expect(root, "home", S_IFDIR | 0750, 7, 0);
    expect(root, "home/app", S_IFDIR | 0755, 0, 0);
    close(root);
    root = root_of(p, '3', second, 2);
    expect(root, "tmp", S_IFDIR | 01777, 0, 0);
    expect(root, "home", S_IFDIR | 0711, 0, 0);
    expect(root, "home/app", S_IFDIR | 0700, 1001, 1002);
    expect(root, "home/app/bin/run", S_IFREG | 0644, 0, 0);
    close(root);
}

static void a_link_of_a_lower_layer_stays(void **state)
{
    struct place *p = *state;
    static const struct tar_make patch[] = {{.name = "lib/mine.so", .data = "newer"}, {.name = "lib/.wh.libc.so"}, {0}};
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], c[IMAGE_DIGEST_TEXT], text[16] = "";
    const char *const ids[] = {layer(p, base, a), layer(p, app, b), layer(p, patch, c)};
    int fd, root = root_of(p, '4', ids, 2);
    expect(root, "lib", S_IFLNK | 0777, 0, 0);
    expect(root, "usr/lib/libc.so", S_IFREG | 0644, 0, 0);
    expect(root, "usr/lib/mine.so", S_IFREG | 0644, 0, 0);
    expect(root, "usr/lib/sub/deep.so", S_IFREG | 0644, 0, 0);
    close(root);
    root = root_of(p, '5', ids, 3);
    assert_int_equal(path_open_in(root, "lib/mine.so", O_RDONLY, 0, &fd), 0);
    assert_int_equal(read(fd, text, sizeof text), 5);
    close(fd);
    assert_int_equal(path_open_in(root, "usr/lib/libc.so", O_RDONLY, 0, &fd), -E_NOT_FOUND);
    close(root);
}

static void expect_text(int root, const char *path, const char *expected)
{
    char text[16] = "";
    int fd;
    if (path_open_plain(root, path, O_RDONLY, false, &fd) < 0)
        fail_msg("%s is no file", path);
    assert_true(read(fd, text, sizeof text - 1) >= 0);
    close(fd);
    assert_string_equal(text, expected);
}

static void a_hard_link_reaches_into_a_lower_layer(void **state)
{
    struct place *p = *state;
    static const struct tar_make links[] = {
        {.name = "home/app/c", .type = '1', .link = "usr/lib/libc.so"}, {.name = "again", .type = '1', .link = "home/app/c"},
        {.name = "symbolic", .type = '1', .link = "lib"}, {.name = "lib/by-link", .type = '1', .link = "lib/libc.so"},
        {.name = "x", .type = '1', .link = "gone/x"}, {.name = ".wh.gone"},
        {.name = "replaced", .type = '1', .link = "usr/lib/libc.so"}, {.name = "replaced", .data = "own"},
        {.name = "removed", .type = '1', .link = "usr/lib/libc.so"}, {0}};
    static const struct tar_make later[] = {
        {.name = "third", .type = '1', .link = "again"}, {.name = "usr/lib/libc.so", .data = "newer"},
        {.name = "again", .data = "later"}, {.name = ".wh.removed"}, {0}};
    static const struct tar_make patch[] = {{.name = "lib/libc.so", .data = "patched"}, {0}};
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], c[IMAGE_DIGEST_TEXT], d[IMAGE_DIGEST_TEXT];
    const char *const ids[] = {layer(p, base, a), layer(p, links, b), layer(p, later, c)},
               *const others[] = {a, layer(p, patch, d), b};
    struct stat one, two;
    int root = root_of(p, '1', ids, 2);
    expect(root, "home/app", S_IFDIR | 0700, 1001, 1002);
    expect(root, "symbolic", S_IFLNK | 0777, 0, 0);
    expect_text(root, "again", "c");
    expect_text(root, "usr/lib/by-link", "c");
    expect_text(root, "x", "x");
    expect_text(root, "replaced", "own");
    assert_false(fstatat(root, "home/app/c", &one, AT_SYMLINK_NOFOLLOW) || fstatat(root, "usr/lib/libc.so", &two, 0));
    assert_int_equal(one.st_ino, two.st_ino);
    close(root);
    root = root_of(p, '2', ids, 3);
    expect_text(root, "home/app/c", "c");
    expect_text(root, "third", "c");
    expect_text(root, "again", "later");
    assert_int_equal(fstatat(root, "removed", &one, AT_SYMLINK_NOFOLLOW), -1);
    close(root);
    root = root_of(p, '3', others, 3);
    expect_text(root, "usr/lib/by-link", "patched");
    close(root);
}

static void an_image_whose_hard_link_has_no_file_is_refused(void **state)
{
    struct place *p = *state;
    static const char *const targets[] = {"absent", "home/app", "gone/x", "up/images"};
    static const struct tar_make between[] = {{.name = ".wh.gone"}, {.name = "up", .type = '2', .link = "../../.."}, {0}};
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], c[IMAGE_DIGEST_TEXT];
    const char *const ids[] = {layer(p, base, a), layer(p, between, b), c};
    for (size_t i = 0; i < 2 * sizeof targets / sizeof targets[0]; i++) {
        const size_t first = i % 2 * 2; /* also as the only layer */
        const struct image_addition add = {.id = a, .diff_ids = ids + first, .layer_count = 3 - first, .config = STR("{}")};
        struct err err = {0};
        layer(p, (struct tar_make[]){{.name = "x", .type = '1', .link = targets[i / 2]}, {0}}, c);
        assert_int_equal(image_store_put(p->store, &add, &err), -E_SYNTAX);
        assert_non_null(strstr(err.text, targets[i / 2]));
    }
}

static void a_hard_link_at_an_absurd_depth_is_refused(void **state)
{
    struct place *p = *state;
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], path[4002] = "";
    struct err err = {0};
    for (size_t i = 0; i < sizeof path - 1; i++)
        path[i] = i % 2 ? '/' : 'd';
    const struct tar_make deep[] = {{.name = "long", .type = 'L', .data = path},
                                    {.name = "x", .type = '1', .link = "usr/lib/libc.so"}, {0}};
    const char *const ids[] = {layer(p, base, a), layer(p, deep, b)};
    const struct image_addition add = {.id = a, .diff_ids = ids, .layer_count = 2, .config = STR("{}")};
    assert_int_equal(image_store_put(p->store, &add, &err), -E_SYNTAX);
}

static void what_was_removed_in_between_gives_nothing(void **state)
{
    struct place *p = *state;
    static const struct tar_make removes[] = {{.name = ".wh.gone"}, {0}}, adds[] = {{.name = "gone/y", .data = "y"}, {0}};
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], c[IMAGE_DIGEST_TEXT];
    const char *const ids[] = {layer(p, base, a), layer(p, removes, b), layer(p, adds, c)};
    int fd, root = root_of(p, '6', ids, 3);
    expect(root, "gone", S_IFDIR | 0755, 0, 0);
    assert_int_equal(path_open_in(root, "gone/x", O_RDONLY, 0, &fd), -E_NOT_FOUND);
    close(root);
}

static unsigned entries_of(struct place *p, const char *name)
{
    unsigned n = 0;
    DIR *list = fdopendir(openat(p->top_fd, name, O_RDONLY | O_DIRECTORY));
    for (const struct dirent *e; (e = readdir(list));)
        n += e->d_name[0] != '.';
    closedir(list);
    return n;
}

static void nothing_of_it_outlives_the_image(void **state)
{
    struct place *p = *state;
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], id[IMAGE_DIGEST_TEXT] = "sha256:";
    const char *const ids[] = {layer(p, base, a), layer(p, app, b)};
    struct err err = {0};
    int fd;
    close(root_of(p, '9', ids, 2));
    assert_int_equal(entries_of(p, "tops"), 1);
    assert_int_equal(mkdirat(p->top_fd, "tops/left", 0700), 0); /* of a start that was cut off */
    image_store_close(p->store);
    assert_int_equal(image_store_open(p->dir, &p->store, &err), 0);
    assert_int_equal(entries_of(p, "tops"), 1);
    assert_int_equal(image_store_remove(p->store, (memset(id + 7, '9', 64), id), &err), 0);
    assert_int_equal(entries_of(p, "tops"), 0);
    while (image_store_next_garbage(p->store, NULL, NULL, a, &fd) == 0) {
        close(fd);
        image_store_layer_abort(p->store, a);
    }
    assert_int_equal(entries_of(p, "layers"), 0);
}

/* Links that lead out, in circles, or to themselves: nothing outside is reached, and the image stays usable. */
static void hostile_links_lead_nowhere(void **state)
{
    struct place *p = *state;
    static const struct tar_make links[] = {
        {.name = "out", .type = '2', .link = "/../../../../canary"}, {.name = "self", .type = '2', .link = "self"},
        {.name = "a", .type = '2', .link = "b/x"}, {.name = "b", .type = '2', .link = "a/y"}, {0}};
    static const struct tar_make uses[] = {
        {.name = "out/f", .data = "f"}, {.name = "self/f", .data = "f"}, {.name = "a/f", .data = "f"}, {0}};
    static const struct tar_make good[] = {{.name = "out/f", .data = "f"}, {0}};
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], c[IMAGE_DIGEST_TEXT];
    const char *const ids[] = {layer(p, links, a), layer(p, uses, b)}, *const fine[] = {a, layer(p, good, c)};
    close(root_of(p, '7', ids, 2));
    int root = root_of(p, '8', fine, 2);
    expect(root, "canary/f", S_IFREG | 0644, 0, 0);
    close(root);
    assert_true(faccessat(p->top_fd, "canary", F_OK, 0) < 0 && access("/canary", F_OK) < 0);
}

static void an_image_keeps_every_name(void **state)
{
    struct place *p = *state;
    const char *id = "sha256:0000000000000000000000000000000000000000000000000000000000000000";
    struct err err = {0};
    char name[32];
    for (int i = 0; i < 40; i++) {
        snprintf(name, sizeof name, "example.test/app:%d", i);
        const struct image_addition add = {.id = id, .names = (char *[]){name, NULL}, .config = STR("{}")};
        assert_int_equal(image_store_put(p->store, &add, &err), 0);
    }
    image_store_close(p->store);
    assert_int_equal(image_store_open(p->dir, &p->store, &err), 0);
    assert_non_null(image_store_find(p->store, "example.test/app:0"));
    assert_non_null(image_store_find(p->store, "example.test/app:39"));
}

static size_t directories_examined;

/* Each directory that is looked at in a layer is checked for being opaque. */
ssize_t getxattr(const char *path, const char *name, void *value, size_t size)
{
    directories_examined++;
    return syscall(SYS_getxattr, path, name, value, size);
}

enum { MANY = 80 };

/* Each implies a directory that all share, one of its own, and one behind a link. */
static void fill(struct place *p, const char **ids, size_t from, size_t to)
{
    static char texts[MANY][IMAGE_DIGEST_TEXT];
    for (size_t i = from; i < to; i++) {
        char own[64], linked[64];
        snprintf(own, sizeof own, "home/app/d%zu/x", i);
        snprintf(linked, sizeof linked, "lib/%zu.so", i);
        ids[i] = layer(p, (struct tar_make[]){{.name = own, .data = "x"}, {.name = linked, .data = "x"}, {0}}, texts[i]);
    }
}

static void the_work_grows_with_the_number_of_layers(void **state)
{
    struct place *p = *state;
    char a[IMAGE_DIGEST_TEXT];
    const char *ids[MANY] = {layer(p, base, a)};
    fill(p, ids, 1, MANY);
    directories_examined = 0;
    close(root_of(p, '1', ids, MANY / 4));
    const size_t few = directories_examined;
    directories_examined = 0;
    int root = root_of(p, '2', ids, MANY);
    assert_in_range(directories_examined, few + 1, 5 * few);
    expect(root, "home/app", S_IFDIR | 0700, 1001, 1002);
    expect(root, "home/app/d40/x", S_IFREG | 0644, 0, 0);
    expect(root, "usr/lib/40.so", S_IFREG | 0644, 0, 0);
    close(root);
}

static void among_many_layers_what_is_hidden_gives_nothing(void **state)
{
    struct place *p = *state;
    static const struct tar_make opaque[] = {{.name = "home/", .type = '5', .mode = 0750, .uid = 7},
                                             {.name = "home/.wh..wh..opq"}, {.name = ".wh.gone"}, {0}};
    static const struct tar_make again[] = {{.name = "gone/y", .data = "y"}, {.name = "tmp/y", .data = "y"}, {0}};
    char a[IMAGE_DIGEST_TEXT], b[IMAGE_DIGEST_TEXT], c[IMAGE_DIGEST_TEXT];
    const char *ids[24] = {layer(p, base, a), [11] = layer(p, opaque, b), [23] = layer(p, again, c)};
    fill(p, ids, 1, 11);
    fill(p, ids, 12, 23);
    int root = root_of(p, '1', ids, 24);
    expect(root, "home", S_IFDIR | 0750, 7, 0);
    expect(root, "home/app", S_IFDIR | 0755, 0, 0);
    expect(root, "gone", S_IFDIR | 0755, 0, 0);
    expect(root, "tmp", S_IFDIR | 01777, 0, 0);
    close(root);
}

static int must_not_be_found(void *ctx, const struct archive_image *image, struct err *err)
{
    (void)ctx, (void)image, (void)err;
    fail();
    return 0;
}

static void too_many_layers_are_refused_before_any_is_opened(void **state)
{
    struct place *p = *state;
    struct err err = {0};
    int fd = openat(p->top_fd, "manifest.json", O_WRONLY | O_CREAT, 0600);
    dprintf(fd, "[{\"Config\":\"config.json\",\"Layers\":[\"absent.tar\"");
    for (int i = 0; i < LIMIT_IMAGE_LAYERS; i++)
        dprintf(fd, ",\"absent.tar\"");
    dprintf(fd, "]}]");
    close(fd);
    assert_int_equal(archive_each(p->top_fd, must_not_be_found, NULL, &err), -E_LIMIT);
    assert_string_equal(err.text, "the image has 500 layers; the maximum is 499");
}

int main(void)
{
#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
#define MOUNTING(f) NEEDING(NEED_MOUNTS | NEED_OVERLAY | NEED_CHOWN | NEED_TRUSTED_XATTR, T(f))
    const struct CMUnitTest tests[] = {
        MOUNTING(attributes_come_from_the_layers_below),
        MOUNTING(a_link_of_a_lower_layer_stays),
        T(an_image_keeps_every_name),
        MOUNTING(a_hard_link_reaches_into_a_lower_layer),
        MOUNTING(an_image_whose_hard_link_has_no_file_is_refused),
        MOUNTING(a_hard_link_at_an_absurd_depth_is_refused),
        MOUNTING(what_was_removed_in_between_gives_nothing),
        MOUNTING(nothing_of_it_outlives_the_image),
        MOUNTING(hostile_links_lead_nowhere),
        MOUNTING(the_work_grows_with_the_number_of_layers),
        MOUNTING(among_many_layers_what_is_hidden_gives_nothing),
        T(too_many_layers_are_refused_before_any_is_opened),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
