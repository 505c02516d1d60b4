/* Everything but cni_call runs in the sandbox process, whose exit frees any remaining memory. See
 * plugins.h. */
#include "drivers/cni/plugins.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/cni/jail.h"
#include "drivers/cni/named_namespace.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/arena.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define ATTACHMENTS JAIL_STATE "/attachments"

/* As other runtimes name it, and as agents mount it. The ID follows. */
#define NAMESPACE_PATH "/var" NAMED_NAMESPACE_DIR "/" NAMED_NAMESPACE_PREFIX

struct work {
    struct cni_call call;
    struct str valid; /* a newline, then each id in use with one */
    struct arena arena;
    char *text; /* CNI_DOCUMENT_BYTES */
};

static const char *join(struct work *w, const char *a, const char *between, const char *b)
{
    const char *both = arena_printf(&w->arena, "%s%s%s", a, between, b);
    return both ? both : "";
}

/* ---- files ---- */

/* For messages: where one of the sandbox's directories comes from. */
static const char *on_host(struct work *w, const char *path, const char *name)
{
    for (const struct json *j = json_first(w->call.host_paths); j; j = j->next)
        if (cstr_eq(json_path_cstr(j, "path"), path))
            return path;
    return join(w, w->call.dir, "/", name);
}

static int is_configuration(const struct dirent *e)
{
    const struct str name = str_of(e->d_name);
    return str_ends(name, STR(".conflist")) || str_ends(name, STR(".conf")) ||
           str_ends(name, STR(".json"));
}

/* Into a new chain, or as one more plugin of the one that is there. */
static int load(struct work *w, const char *dir, const char *name, struct cni_chain **chain,
                struct err *err)
{
    size_t n;
    int rc = file_read(FILE_HERE, join(w, dir, "/", name), w->text, CNI_DOCUMENT_BYTES, &n, err);
    if (rc == 0)
        rc = *chain ? cni_chain_append(*chain, str_make(w->text, n), err)
                    : cni_chain_parse(str_make(w->text, n), chain, err);
    return rc < 0 ? err_wrap(err, rc, "%s", name) : 0;
}

static int load_configured(struct work *w, struct cni_chain **chain, struct err *err)
{
    struct dirent **files, **more;
    const char *plugins = on_host(w, JAIL_PLUGINS, "bin");
    if (scandir(JAIL_CONFIG, &files, is_configuration, alphasort) < 1)
        return err_set(err, E_NOT_FOUND, "no CNI configuration in %s",
                       on_host(w, JAIL_CONFIG, "net.d"));
    int rc = load(w, JAIL_CONFIG, files[0]->d_name, chain, err);
    if (rc == 0 && cni_chain_folder(*chain)) {
        const char *folder = join(w, JAIL_CONFIG, "/", cni_chain_folder(*chain));
        const int count = scandir(folder, &more, is_configuration, alphasort);
        for (int i = 0; i < count && rc == 0; i++)
            rc = load(w, folder, more[i]->d_name, chain, err);
    }
    if (rc == 0 && !cni_chain_count(*chain))
        return err_set(err, E_SYNTAX, "%s: it has no plugins", files[0]->d_name);
    for (int i = 0; rc == 0 && i < cni_chain_count(*chain); i++)
        if (access(join(w, JAIL_PLUGINS, "/", cni_chain_type(*chain, i)), X_OK) < 0)
            rc = err_set_errno(err, "the plugin %s/%s", plugins, cni_chain_type(*chain, i));
    return rc;
}

static int save(struct work *w, const struct cni_chain *chain, struct err *err)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, CNI_DOCUMENT_BYTES - 1);
    cni_chain_write(chain, &text);
    mkdir(ATTACHMENTS, 0700);
    return text.failed ? err_set(err, E_TOO_LARGE, "configuration and result exceed 1 MiB")
                       : file_write_atomic(FILE_HERE, join(w, ATTACHMENTS, "/", w->call.id),
                                           buf_str(&text), 0600, err);
}

/* ---- plugins ---- */

static int start_plugin(struct work *w, const struct cni_chain *chain, int plugin,
                        enum cni_verb verb, const int streams[3], pid_t *ret_pid, struct err *err)
{
    const char *argv[] = {join(w, JAIL_PLUGINS, "/", cni_chain_type(chain, plugin)), NULL};
    const bool attachment = verb != CNI_GC && verb != CNI_STATUS;
    const char *envp[] = {
        "PATH=/usr/sbin:/usr/bin:/sbin:/bin:" JAIL_PLUGINS,
        "CNI_PATH=" JAIL_PLUGINS,
        join(w, "CNI_COMMAND", "=", cni_verb_name(verb)),
        attachment ? join(w, "CNI_CONTAINERID", "=", w->call.id) : NULL,
        "CNI_IFNAME=eth0",
        join(w, "CNI_ARGS", "=", cni_chain_args(chain)),
        w->call.namespace_fd >= 0 ? join(w, "CNI_NETNS=", NAMESPACE_PATH, w->call.id) : NULL,
        NULL};
    const struct subprocess s = {.path = argv[0],
                                 .argv = argv,
                                 .env = envp,
                                 .streams = {streams[0], streams[1], streams[2]}};
    const int rc = subprocess_start(&s, ret_pid, err);
    return rc < 0
               ? err_wrap(err, rc, "it cannot be executed, or needs libraries that this node lacks")
               : 0;
}

/* Its three streams are files of the jail's small root, which bounds them. */
static int run_one(struct work *w, struct cni_chain *chain, int plugin, enum cni_verb verb,
                   struct err *err)
{
    struct buf request CLEANUP_BUF = {0};
    int streams[3], status = -1, rc = 0;
    size_t n = 0;
    pid_t pid;
    buf_init(&request, CNI_DOCUMENT_BYTES);
    cni_request(chain, plugin, verb, str_make(w->valid.p + 1, w->valid.n - 1), &request);
    for (int i = 0; i < 3; i++)
        if ((streams[i] = open("/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600)) < 0)
            rc = err_set_errno(err, "cannot create its standard streams");
    if (rc == 0 && (request.failed ||
                    pwrite(streams[0], request.data, request.len, 0) != (ssize_t)request.len))
        rc = err_set(err, E_TOO_LARGE, "cannot buffer its input");
    if (rc == 0 && (rc = start_plugin(w, chain, plugin, verb, streams, &pid, err)) == 0)
        status = subprocess_wait(pid, "the plugin", 0, NULL);
    for (int i = 1; i < 3 && rc == 0 && n == 0; i++)
        rc = file_read_fd(streams[i], w->text, CNI_DOCUMENT_BYTES, &n, err);
    for (int i = 0; i < 3; i++)
        path_close(&streams[i]);
    if (rc == 0 && status != 0)
        return cni_failure(str_make(w->text, n), err);
    return rc == 0 && verb == CNI_ADD ? cni_result_take(chain, str_make(w->text, n), err) : rc;
}

/* A failure ends it, but for GC and for the DEL after an ADD that has failed. */
static int run_all(struct work *w, struct cni_chain *chain, enum cni_verb verb, struct err *err)
{
    const int count = cni_chain_has(chain, verb) ? cni_chain_count(chain) : 0;
    const bool go_on = verb == CNI_GC || (verb == CNI_DEL && !cni_result_given(chain));
    int rc = 0;
    for (int i = 0; i < count && (rc == 0 || go_on); i++) {
        const int plugin = verb == CNI_DEL ? count - 1 - i : i;
        if (run_one(w, chain, plugin, verb, err) < 0)
            rc = err_wrap(err, -E_UNAVAILABLE, "%s of the plugin %s", cni_verb_name(verb),
                          cni_chain_type(chain, plugin));
    }
    return rc;
}

/* ---- verbs ---- */

/* One that never came about is forgotten in any case: its chain may be what is wrong. */
static int delete_or_check(struct work *w, enum cni_verb verb, struct err *err)
{
    struct cni_chain *chain = NULL;
    int rc = load(w, ATTACHMENTS, w->call.id, &chain, err);
    if (rc < 0 && rc != -E_SYNTAX)
        return rc == -E_NOT_FOUND ? 0 : rc;
    const bool whole = chain && cni_result_given(chain);
    if (whole || (chain && verb == CNI_DEL))
        rc = run_all(w, chain, verb, err);
    if (verb == CNI_DEL && (rc == 0 || !whole))
        unlink(join(w, ATTACHMENTS, "/", w->call.id));
    cni_chain_free(chain);
    return whole ? rc : 0;
}

static int add(struct work *w, struct cni_chain *chain, struct err *said)
{
    struct buf addresses CLEANUP_BUF = {0};
    int rc;
    if ((rc = delete_or_check(w, CNI_DEL, said)) < 0 || /* of the pod's former sandbox */
        (rc = cni_chain_bind(chain, w->call.args, w->call.capabilities, said)) < 0 ||
        (rc = save(w, chain, said)) < 0 || (rc = run_all(w, chain, CNI_ADD, said)) < 0 ||
        (rc = save(w, chain, said)) < 0)
        return rc;
    buf_init(&addresses, CNI_DOCUMENT_BYTES);
    cni_result_addresses(chain, &addresses);
    if (!str_copy(said->text, sizeof said->text, buf_str(&addresses)))
        return err_set(said, E_LIMIT, "the plugins gave eth0 more than %zu bytes of addresses",
                       sizeof said->text - 1);
    return 0;
}

static int collect(struct work *w, struct cni_chain *chain, struct err *err)
{
    struct dirent **files;
    int rc = 0;
    for (int i = scandir(ATTACHMENTS, &files, NULL, NULL); i-- > 0;) {
        w->call.id = files[i]->d_name;
        if (w->call.id[0] != '.' &&
            str_find(w->valid, str_of(join(w, "\n", w->call.id, "\n"))) < 0 &&
            delete_or_check(w, CNI_DEL, err) < 0)
            rc = -E_UNAVAILABLE;
    }
    return run_all(w, chain, CNI_GC, err) < 0 ? -E_UNAVAILABLE : rc;
}

static int jailed(const void *ctx, struct err *said)
{
    struct work w = *(const struct work *)ctx;
    struct cni_chain *chain = NULL;
    arena_init(&w.arena, CNI_DOCUMENT_BYTES);
    if (!(w.text = mem_alloc(CNI_DOCUMENT_BYTES)))
        return -E_NOMEM;
    if (w.call.verb == CNI_DEL || w.call.verb == CNI_CHECK)
        return delete_or_check(&w, w.call.verb, said);
    int rc = load_configured(&w, &chain, said);
    if (rc < 0)
        return rc;
    return w.call.verb == CNI_ADD  ? add(&w, chain, said)
           : w.call.verb == CNI_GC ? collect(&w, chain, said)
                                   : run_all(&w, chain, CNI_STATUS, said);
}

static void list_ids(int dir, struct buf *out)
{
    DIR *d = fdopendir(openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if ((out->failed |= !d))
        return;
    for (const struct dirent *e; (e = readdir(d));)
        if (e->d_name[0] != '.')
            buf_printf(out, "%s\n", e->d_name);
    closedir(d);
}

int cni_call(const struct cni_call *call, struct err *said)
{
    struct buf valid CLEANUP_BUF = {0};
    int lock, rc = file_make_dir(FILE_HERE, call->dir, 0755, (uid_t)-1, &lock, said);
    if (rc < 0)
        return rc;
    if (call->verb != CNI_STATUS &&
        flock(lock, call->verb == CNI_GC || call->verb == CNI_CHECK ? LOCK_EX : LOCK_SH) < 0)
        rc = err_set_errno(said, "lock %s", call->dir);
    buf_init(&valid, CNI_DOCUMENT_BYTES);
    buf_putc(&valid, '\n');
    if (call->verb == CNI_GC)
        list_ids(call->ids_dir, &valid);
    char path[sizeof NAMESPACE_PATH + NAME_MAX];
    STR_MUST_FORMAT(path, sizeof path, NAMESPACE_PATH "%s", call->id ? call->id : "");
    const struct jail jail = {call->dir, call->host_paths, call->namespace_fd, path};
    const struct work w = {.call = *call, .valid = buf_str(&valid)};
    if (rc == 0)
        rc = valid.failed ? err_set(said, E_IO, "the pods cannot be listed")
                          : jail_run(&jail, jailed, &w, said);
    close(lock);
    return rc;
}
