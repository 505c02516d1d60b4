/* Machines as a scenario sees them: their files and faults. See world.h. */
#include <stdio.h>

#include "kernel.h"
#include "lib/base/field.h"

enum { FIRST_PID = 100 };

struct kernel kernel;

void *kernel_alloc(size_t size)
{
    void *p = calloc(1, size);
    if (!p)
        sim_fail("the simulator is out of memory");
    return p;
}

int64_t kernel_jitter(int64_t max_ns)
{
    return (int64_t)(prng_next(&sim.entropy) % (uint64_t)max_ns);
}

const char *world_beside(const char *self, const char *name)
{
    const char *slash = strrchr(self, '/');
    return sim_text("%.*s%s", slash ? (int)(slash + 1 - self) : 0, self, name);
}

/* ---- files ---- */

static struct str last_name(const char *path)
{
    return str_of(strrchr(path, '/') + 1);
}

static struct inode *parent_of(int machine, const char *path, bool create)
{
    struct inode *dir = kernel.machines[machine].disk.root;
    struct str rest = str_make(path, (size_t)(last_name(path).p - path)), name;
    while (dir && str_split(&rest, '/', &name)) {
        if (name.n && create && !inode_find(dir, name))
            inode_link(dir, name, inode_new(dir->fs, S_IFDIR | 0755));
        dir = name.n ? inode_find(dir, name) : dir;
    }
    return dir;
}

static struct inode *find(int machine, const char *path)
{
    struct inode *dir = parent_of(machine, path, false);
    return dir && last_name(path).n ? inode_find(dir, last_name(path)) : dir;
}

struct str world_read(int machine, const char *path)
{
    struct inode *file = find(machine, path);
    if (!file || !S_ISREG(file->mode))
        return (struct str){0};
    return arena_str(&sim.arena, str_make(inode_bytes(file), file->now.size));
}

/* Only a new name commits the journal, which makes other programs' names durable too. */
void world_write(int machine, const char *path, struct str content)
{
    struct inode *dir = parent_of(machine, path, true), *file = inode_find(dir, last_name(path));
    if (!file) {
        inode_link(dir, last_name(path), file = inode_new(dir->fs, S_IFREG | 0600));
        inode_sync(dir);
    }
    file->modified_ns = world_realtime_ns(machine);
    inode_resize(file, 0);
    inode_write(file, 0, content.p, content.n);
    inode_sync(file);
}

void world_remove(int machine, const char *path)
{
    struct inode *dir = parent_of(machine, path, false);
    if (!find(machine, path))
        return;
    inode_link(dir, last_name(path), NULL);
    inode_sync(dir);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

const char *const *world_list(int machine, const char *path)
{
    const struct inode *dir = find(machine, path);
    const size_t count = dir ? dir->entry_count : 0;
    const char **names = arena_zalloc(&sim.arena, (count + 1) * sizeof *names);
    for (size_t i = 0; i < count; i++)
        names[i] = sim_text("%s", dir->entries[i].name);
    qsort(names, count, sizeof *names, compare_names);
    return names;
}

enum { PACKED_NAME = 1, PACKED_FILE, PACKED_DIRECTORY, PACKED_END };

static void pack(const struct inode *dir, struct buf *out)
{
    for (const struct dir_entry *e = dir->entries; e < dir->entries + dir->entry_count; e++) {
        field_put_cstr(out, PACKED_NAME, e->name);
        if (S_ISDIR(e->inode->mode)) {
            field_put_cstr(out, PACKED_DIRECTORY, "");
            pack(e->inode, out);
            field_put_cstr(out, PACKED_END, "");
        } else {
            field_put(out, PACKED_FILE, str_make(inode_bytes(e->inode), e->inode->now.size));
        }
    }
}

void world_pack(int machine, const char *path, struct buf *out)
{
    pack(find(machine, path), out);
}

void world_unpack(int machine, const char *path, struct str packed)
{
    struct inode *dir = parent_of(machine, sim_text("%s/", path), true);
    struct str name = {0}, bytes;
    uint8_t tag;
    for (size_t at = 0; field_next(packed, &at, &tag, &bytes) > 0;) {
        struct inode *inode;
        if (tag == PACKED_NAME) {
            name = bytes;
        } else if (tag == PACKED_FILE) {
            inode_link(dir, name, inode = inode_new(dir->fs, S_IFREG | 0600));
            inode_write(inode, 0, bytes.p, bytes.n);
        } else if (tag == PACKED_DIRECTORY) {
            inode_link(dir, name, inode = inode_new(dir->fs, S_IFDIR | 0755));
            dir = inode;
        } else {
            dir = dir->parent;
        }
    }
}

/* ---- the LAN ---- */

struct net_addr world_address(int machine, uint16_t port)
{
    return streams_current_address(kernel.streams, machine, port);
}

void world_move(int machine, uint8_t octet)
{
    if (world_powered(machine))
        sim_fail("machine %d cannot change its address while it is on", machine);
    streams_move(kernel.streams, machine, octet);
}

/* ---- faults ---- */

void world_power(int machine, bool on)
{
    struct machine *m = &kernel.machines[machine];
    if (m->on == on)
        return;
    m->on = on;
    m->stalled = false;
    streams_power(kernel.streams, machine, on);
    if (on) {
        machine_boot(m);
        return;
    }
    for (int pid; (pid = world_find(machine, NULL));)
        world_signal(pid, SIGKILL);
    disk_write_back(m);
    sim_fs_power_cut(&m->disk, &sim.entropy);
}

bool world_powered(int machine)
{
    return kernel.machines[machine].on;
}

void world_stall(int machine, bool stalled)
{
    kernel.machines[machine].stalled = stalled;
}

void world_stall_loop(int pid, bool stalled)
{
    struct thread *t;
    for (int slot = 0; (t = thread_next(NULL, &slot));)
        if (t->process && t->id == pid)
            t->stalled = stalled;
}

void world_lossy(bool lossy)
{
    kernel.lossy = lossy;
    streams_lossy(kernel.streams, lossy);
}

void world_packet_loss(unsigned percent)
{
    streams_lose(kernel.streams, percent);
}

void world_latency(int64_t one_way_ns)
{
    streams_delay(kernel.streams, one_way_ns);
}

void world_cut(int from, int to, bool cut)
{
    int64_t *since_ns = &kernel.machines[from].cut_since_ns[to];
    if (from == to || cut == (*since_ns != NEVER))
        return;
    *since_ns = cut ? sim.now_ns : NEVER;
    streams_cut(kernel.streams, from, to, cut);
    threads_wake(NULL);
}

void world_disk_full(int machine, bool full)
{
    struct machine *m = &kernel.machines[machine];
    m->capacity_bytes = full ? sim_fs_used_bytes(&m->disk) : DISK_BYTES;
}

bool world_is_disk_full(int machine)
{
    return kernel.machines[machine].capacity_bytes != DISK_BYTES;
}

bool world_reaches(int from, int to)
{
    const struct machine *a = &kernel.machines[from], *b = &kernel.machines[to];
    return a->on && b->on && !a->stalled && !b->stalled && a->cut_since_ns[to] == NEVER;
}

void world_use_inodes(int machine, uint64_t count)
{
    kernel.machines[machine].used_inodes = count;
}

void world_disk_delay(int machine, int64_t sync_ns)
{
    kernel.machines[machine].sync_ns = sync_ns;
}

void world_fail_sync(int machine, unsigned nth)
{
    kernel.machines[machine].failing_sync = nth;
}

void world_clock_error(int machine, int64_t error_ns)
{
    kernel.machines[machine].clock_error_ns = error_ns;
}

int64_t world_realtime_ns(int machine)
{
    return START_S * SECOND + sim.now_ns + kernel.machines[machine].clock_error_ns;
}

void world_skip(int64_t ns)
{
    sim.now_ns += ns;
}

/* ---- start ---- */

static void install_machine(int number)
{
    static const char *const directories[] = {"/tmp/", "/var/lib/", "/etc/"};
    struct machine *m = &kernel.machines[number];
    *m = (struct machine){.number = number, .capacity_bytes = DISK_BYTES};
    for (int i = 0; i < WORLD_MACHINES; i++)
        m->cut_since_ns[i] = NEVER;
    sim_fs_init(&m->disk, false);
    sim_fs_init(&m->memory, true);
    for (size_t i = 0; i < sizeof directories / sizeof *directories; i++)
        parent_of(number, directories[i], true);
    snprintf(m->host_name, sizeof m->host_name, "node%d", number + 1);
    world_power(number, true);
}

void world_init(const struct world_options *o)
{
    program_open(o->program);
    kernel = (struct kernel){.options = *o, .last_id = FIRST_PID};
    list_init(&kernel.processes);
    cpu_init();
    system_calls_init();
    scheduler_init();
    sockets_init();
    for (int i = 0; i < WORLD_MACHINES; i++)
        install_machine(i);
}
