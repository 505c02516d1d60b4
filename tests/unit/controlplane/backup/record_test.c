/* What member "a" makes of a record and its own files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "controlplane/backup/record.h"
#include "lib/base/limits.h"

/* A file is TIME REVISION DIGEST HOLDERS, one character each. The digest "-" is none or damaged.
 * The Backup was created at time 1 and revision 2, and keeps two files. The store is at 8.
 * The file of time 5 is the current one. */
static const struct row {
    const char *what, *recorded, *local, *merged;
    char obsolete; /* its time */
    bool old_format;
    uint64_t max_files;
} rows[] = {
#define ROW(...) {.what = __VA_ARGS__}
    ROW("a new file is recorded", "", "13x", "13xa"),
    ROW("a copy makes a holder", "13xb", "13x", "13xba"),
    ROW("other content does not", "13xb", "13y", "13xb"),
    ROW("nor does it replace a lost file", "13x", "14y", "13x"),
    ROW("a missing file ends a holder", "13xab", "", "13xb"),
    ROW("so does a damaged one", "13xab", "13-", "13xb"),
    ROW("and removal from the cluster", "13xbz", "", "13xb"),
    ROW("the oldest goes", "34yab 23xab", "45z 34y 23x", "45za 34yab", '2'),
    ROW("but only for a copy", "45zb 34yb", "23x 12w", "45zb 34yb"),
    ROW("and not while it is current", "64ya 53xa", "75z 64y 53x", "75za 64ya 53xa"),
    ROW("which returns if others are lost", "45z 34yb", "23x", "45z 34yb 23xa"),
    ROW("a wrong clock changes no order", "34ya 93xa", "93x 45z 34y", "45za 34ya", '9'),
    ROW("a revision of a lost store is old", "45za 34ya", "45z 34y 29x", "45za 34ya", '2'),
    ROW("a predecessor's file goes", "", "03x", "", '0'),
    ROW("also from the same second", "", "11x", "", '1'),
    ROW("the share is each member's own", "34yab 23xab", "34y 23x", "34yab 23xb", '2', false, 1),
    ROW("the last holder ends the entry", "34yab 23xa", "34y 23x", "34yab", '2', false, 1),
    ROW("nothing new before format 4", "", "13x", "13-", 0, true),
    ROW("a file of 0.3.0 waits for all members", "23-", "23x", "23-a"),
    ROW("then the recorded one counts", "23-b", "23x", "23xa"),
    ROW("and no other", "24-b", "23x", "24-ba"),
    ROW("unless it was rewritten later", "17-b", "13x", "13xa"),
};

static struct backup_file *file_of(struct arena *a, struct str word)
{
    struct backup_file *f = arena_zalloc(a, sizeof *f);
    f->time_s = word.p[0] - '0';
    f->revision = word.p[1] - '0';
    f->size_bytes = 1;
    f->damaged = word.p[2] == '-';
    memcpy(f->sha256, word.p + 2, !f->damaged);
    backup_file_name(f->name, STR("b"), f->time_s);
    return f;
}

static struct json *parse(struct arena *a, const char *text)
{
    struct json *j;
    assert_int_equal(json_parse(a, str_of(text), NULL, &j, NULL), 0);
    return j;
}

static struct json *backup_of(struct arena *a, const char *recorded)
{
    struct json *backup = parse(a, "{\"metadata\":{\"name\":\"b\",\"creationTimestamp\":"
                                   "\"1970-01-01T00:00:01Z\"},\"spec\":{\"keep\":2},"
                                   "\"status\":{\"time\":\"1970-01-01T00:00:05Z\"}}");
    struct json *files = json_array_at(a, json_object_at(a, backup, "status"), "files");
    for (struct str rest = str_of(recorded), word; rest.n && str_split(&rest, ' ', &word);) {
        const struct backup_file *f = file_of(a, word);
        struct json *j = json_append(a, files, parse(a, "{\"sizeBytes\":1}"));
        json_set_cstr(a, j, "name", f->name);
        json_set_i64(a, j, "revision", f->revision);
        if (!f->damaged)
            json_set_cstr(a, j, "sha256", f->sha256);
        for (size_t i = 3; i < word.n; i++)
            json_append(a, json_array_at(a, j, "holders"),
                        json_new_str(a, str_make(word.p + i, 1)));
    }
    return backup;
}

static void check(const struct row *row, const char *recorded)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct backup_file *files[4];
    struct backup_record_input in = {.backup = backup_of(&a, recorded),
                                     .files = files,
                                     .node_name = "a",
                                     .members = parse(&a, "[{\"name\":\"a\"},{\"name\":\"b\"}]"),
                                     .prune = true,
                                     .has_holders = !row->old_format,
                                     .store_revision = 8,
                                     .create_revision = 2,
                                     .max_bytes = row->max_files};
    struct backup_record r;
    const char *text = "";
    for (struct str rest = str_of(row->local), word; rest.n && str_split(&rest, ' ', &word);)
        files[in.file_count++] = file_of(&a, word);
    assert_int_equal(backup_record_merge(&in, &a, &r), 0);
    for (size_t i = 0; i < r.count; i++) {
        const struct json *j = r.entries[i].json;
        text = arena_printf(&a, "%s%s%d%d%s", text, i ? " " : "", (int)r.entries[i].file.time_s,
                            (int)json_path_i64(j, "revision", 0),
                            json_get(j, "sha256") ? json_path_cstr(j, "sha256") : "-");
        for (const struct json *h = json_first(json_get(j, "holders")); h; h = h->next)
            text = arena_printf(&a, "%s%s", text, json_cstr(h));
    }
    if (!cstr_eq(text, row->merged) || (r.obsolete ? '0' + r.obsolete->time_s : 0) != row->obsolete)
        fail_msg("%s: \"%s\", deleting %s", row->what, text,
                 r.obsolete ? r.obsolete->name : "none");
}

static void each_merge_is_right_and_final(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        check(&rows[i], rows[i].recorded);
        check(&rows[i], rows[i].merged);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(each_merge_is_right_and_final)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
