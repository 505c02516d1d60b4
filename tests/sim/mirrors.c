/*
 * Runs the decisions about a mirrored data disk (machine/install/mirror_plan.h) on a model of md.
 *
 *   build/sim/mirrors [seed=1] [seeds=20000] [trace=1]
 *
 * Disks are pulled, fail, return and are replaced, and are taken to other machines, which import
 * and write them. They appear late, and are set back to older images. The record is lost, or set
 * back. Power can fail at any write to a disk or to a record. These must hold:
 *
 *  1. Halves that the kernel holds to be equal are equal.
 *  2. The node mounts all that it has acknowledged, unless its owner has chosen a half, or neither
 *     the record nor the half's partner shows that it is old. Without a record, no half that
 *     has had a partner is mounted on its own word. The order in which members appear decides
 *     nothing.
 *  3. No acknowledged write is overwritten without the owner's order.
 *  4. With working disks and the owner's answers, the mirror becomes whole again.
 *
 * The model follows drivers/md of Linux 6.12. Like that, it assembles whatever it is given.
 */
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>

#include "machine/install/mirror_plan.h"

enum { DISKS = 4, CHUNKS = 3, MOVES = 150, WRITES_MAX = MOVES + 2, IDS_MAX = 4096, NONE = -1 };

struct disk {
    bool attached, is_half;
    struct mirror_half half;
    int chunks[CHUNKS];
    int tip;         /* its last acknowledged write */
    unsigned bitmap; /* of chunks */
    int rebuilt;     /* chunks, as its superblock says */
};

struct machine {
    struct mirror_record record;
    int selected[MIRROR_MEMBERS];
};

static struct world {
    uint64_t seed, random;
    struct disk disks[DISKS];
    struct disk image; /* of the disk `imaged` */
    int imaged;
    struct machine home, elsewhere, *machine;
    struct mirror_record old_record; /* of home */
    int parents[WRITES_MAX], writes, ids;
    int acknowledged; /* at home */
    bool unrecorded;  /* a write has missed a member that the record calls current */
    bool rolled_back; /* a disk or the record has been set back */
    bool disguised;   /* and a half has then run elsewhere, which makes it look recent */
    int cut_in;
    int64_t clock_s;
    struct array {
        bool running, dirty, may_count_down;
        unsigned unequal; /* chunks that are still to be copied after a power cut */
        enum mirror_state states[DISKS];
        int rebuilt;
        unsigned bitmap;
        int64_t events;
    } md;
} w;

static char ids[IDS_MAX][GPT_GUID_TEXT];
static const char *const serials[DISKS] = {"a", "b", "c", "d"};
static struct json selectors[DISKS];
static unsigned long steps_taken[MIRROR_STEP_ADD + 1];
static jmp_buf power;
static bool trace;

#define TRACE(...) (trace ? printf(__VA_ARGS__) : 0)

static void require(bool holds, const char *what)
{
    if (holds)
        return;
    printf("%s: build/sim/mirrors seed=%llu seeds=1 trace=1\n", what, (unsigned long long)w.seed);
    exit(1);
}

static int below(int n)
{
    w.random = w.random * 6364136223846793005ULL + 1442695040888963407ULL;
    return (int)((w.random >> 33) % (unsigned)n);
}

static void before_write(void)
{
    if (w.cut_in && !--w.cut_in)
        longjmp(power, 1);
}

static bool includes(int write, int earlier)
{
    while (write > earlier)
        write = w.parents[write];
    return write == earlier;
}

static int index_of(const char *serial)
{
    return serial[0] - 'a';
}

/* ---- md ---- */

static bool is_active(int i)
{
    return w.md.states[i] == MIRROR_CURRENT || w.md.states[i] == MIRROR_REBUILDING;
}

static int find(enum mirror_state state, int except)
{
    for (int i = 0; i < DISKS; i++)
        if (w.md.states[i] == state && i != except)
            return i;
    return NONE;
}

static bool is_whole(void)
{
    return find(MIRROR_CURRENT, find(MIRROR_CURRENT, NONE)) != NONE;
}

static void write_superblocks(bool counts_down)
{
    w.md.events += counts_down ? -1 : 1;
    w.md.may_count_down = false;
    w.clock_s += below(2);
    for (int k = 0, first = below(DISKS); k < DISKS; k++) {
        const int i = (first + k) % DISKS;
        struct disk *d = &w.disks[i];
        if (!is_active(i))
            continue;
        before_write();
        d->half.partner = NONE;
        for (int other = 0; other < DISKS; other++) {
            const int number = w.disks[other].half.number;
            if (other != i && is_active(other))
                d->half.partner = number;
            if (w.md.states[other] != MIRROR_OUT && number >= d->half.unused_number)
                d->half.unused_number = number + 1;
        }
        d->half.dirty = w.md.dirty || w.md.unequal;
        d->half.events = w.md.events;
        d->half.time_s = w.clock_s;
        d->half.whole = w.md.states[i] == MIRROR_CURRENT;
        d->rebuilt = w.md.rebuilt;
        d->bitmap = w.md.bitmap;
    }
}

static void require_equal(void)
{
    const int one = find(MIRROR_CURRENT, NONE), other = find(MIRROR_CURRENT, one);
    for (int chunk = 0; other != NONE && chunk < CHUNKS; chunk++)
        require(w.disks[one].chunks[chunk] == w.disks[other].chunks[chunk] ||
                    (w.md.unequal >> chunk & 1),
                "halves in sync differ");
}

static void copy(int from, int to, int chunk)
{
    before_write();
    w.disks[to].chunks[chunk] = w.disks[from].chunks[chunk];
}

/* With one whole half, raid1_run declares the array clean, and nothing is compared. */
static void md_assemble(int source, int other)
{
    const struct disk *s = &w.disks[source];
    w.md = (struct array){.running = true, .bitmap = s->bitmap, .events = s->half.events};
    w.md.states[source] = MIRROR_CURRENT;
    if (other == NONE)
        return;
    const struct disk *o = &w.disks[other];
    w.md.states[other] = o->half.whole ? MIRROR_CURRENT : MIRROR_REBUILDING;
    w.md.rebuilt = o->rebuilt;
    const struct disk *freshest = o->half.events > s->half.events ? o : s;
    w.md.events = freshest->half.events;
    if (o->half.whole && freshest->half.dirty)
        w.md.unequal = s->bitmap;
    require_equal();
}

static void md_write(void)
{
    const int chunk = below(CHUNKS), write = ++w.writes, first = below(DISKS);
    w.parents[write] = w.disks[find(MIRROR_CURRENT, NONE)].tip;
    TRACE("write %d to chunk %d\n", write, chunk);
    if (!w.md.dirty) {
        w.md.dirty = true;
        write_superblocks(false);
        w.md.may_count_down = true;
    }
    w.md.bitmap |= 1u << chunk;
    for (int k = 0; k < 2 * DISKS; k++) {
        const int i = (first + k) % DISKS;
        if (!is_active(i))
            continue;
        before_write();
        if (k < DISKS)
            w.disks[i].bitmap = w.md.bitmap;
        else
            w.disks[i].chunks[chunk] = write;
    }
    for (int i = 0; i < DISKS; i++)
        if (w.md.states[i] == MIRROR_CURRENT)
            w.disks[i].tip = write;
    if (w.machine != &w.home)
        return;
    w.acknowledged = write;
    for (const struct mirror_member *m = w.home.record.members;
         m < w.home.record.members + MIRROR_MEMBERS; m++)
        w.unrecorded |=
            m->state == MIRROR_CURRENT && w.md.states[index_of(m->serial)] != MIRROR_CURRENT;
}

/* One chunk of a resynchronization or a rebuild, or else marking the array clean. */
static void md_work(void)
{
    const int source = find(MIRROR_CURRENT, NONE), target = find(MIRROR_REBUILDING, NONE);
    if (w.md.unequal) {
        const int chunk = __builtin_ctz(w.md.unequal), other = find(MIRROR_CURRENT, source);
        if (other != NONE)
            copy(source, other, chunk);
        w.md.unequal &= ~(1u << chunk);
        write_superblocks(false);
    } else if (target != NONE && w.md.rebuilt < CHUNKS) {
        copy(source, target, w.md.rebuilt);
        w.md.rebuilt++;
        if (below(2))
            write_superblocks(false);
    } else if (target != NONE) {
        TRACE("%s is rebuilt\n", serials[target]);
        w.md.states[target] = MIRROR_CURRENT;
        w.disks[target].tip = w.disks[source].tip;
        require_equal();
        write_superblocks(false);
    } else {
        w.md.bitmap = is_whole() ? 0 : w.md.bitmap;
        const bool was_dirty = w.md.dirty;
        w.md.dirty = false;
        if (was_dirty)
            write_superblocks(w.md.may_count_down && is_whole());
    }
}

static void md_fail(int i, enum mirror_state state)
{
    const bool was_active = is_active(i);
    w.md.states[i] = state;
    if (was_active)
        write_superblocks(false);
}

/* md_check_recovery writes the superblocks with the disk as a spare, before it gets its role. */
static void md_add(int i)
{
    struct disk *d = &w.disks[i];
    require(!d->half.whole && d->half.partner == NONE, "md could rebuild it from the bitmap");
    w.md.rebuilt = 0;
    w.md.states[i] = MIRROR_FAILED; /* in the array, and without a role */
    write_superblocks(false);
    before_write();
    d->half.events = w.md.events;
    d->half.partner = w.disks[find(MIRROR_CURRENT, NONE)].half.number;
    w.md.states[i] = MIRROR_REBUILDING;
    write_superblocks(false);
}

/* ---- the node ---- */

static const struct json *selector_of(int i)
{
    return w.machine->selected[0] == i || w.machine->selected[1] == i ? &selectors[i] : NULL;
}

static struct mirror_disk describe(int i, bool chosen)
{
    return (struct mirror_disk){serials[i], selector_of(i),
                                w.disks[i].is_half ? &w.disks[i].half : NULL, false, chosen};
}

static void store(struct mirror_record record)
{
    before_write();
    for (size_t i = 0; i < MIRROR_MEMBERS; i++)
        if (record.members[i].id)
            record.members[i].id = ids[atoi(record.members[i].id)];
    w.machine->record = record;
    w.unrecorded &= w.machine != &w.home;
}

static bool is_newer_half_listed(int source)
{
    bool listed = false;
    for (const struct disk *d = w.disks; d < w.disks + DISKS; d++)
        listed |= d->attached && d->half.whole && includes(d->tip, w.acknowledged) &&
                  w.disks[source].half.partner == d->half.number;
    return listed;
}

/* late: a disk that has not appeared yet; or NONE, and the node has waited. */
static struct mirror_plan plan_start(struct mirror_disk disks[DISKS], int chosen, int late)
{
    size_t count = 0;
    for (int k = 0, first = below(DISKS); k < DISKS; k++) {
        const int i = (first + k) % DISKS;
        if (w.disks[i].attached && w.disks[i].is_half && i != late)
            disks[count++] = describe(i, i == chosen);
    }
    return mirror_plan_start(&w.machine->record, disks, count, late == NONE);
}

static bool has_witness(int source)
{
    bool found = false;
    for (const struct disk *d = w.disks; d < w.disks + DISKS; d++)
        found |= d->attached && d->is_half && d->half.partner == w.disks[source].half.number;
    return found;
}

static bool is_expected(int i)
{
    if (i == NONE)
        return false;
    const struct mirror_disk disk = describe(i, false);
    return !mirror_record_exists(&w.machine->record) ||
           mirror_record_find(&w.machine->record, &disk);
}

static void start(int chosen, int late)
{
    struct mirror_disk all[DISKS], early[DISKS];
    const bool at_home = w.machine == &w.home;
    const struct mirror_plan patient = plan_start(all, chosen, NONE);
    const struct mirror_plan p = late == NONE ? patient : plan_start(early, chosen, late);
    steps_taken[p.step]++;
    if (p.step != MIRROR_STEP_ASSEMBLE)
        return;
    const int source = index_of(p.source->serial),
              other = p.other ? index_of(p.other->serial) : NONE;
    TRACE("assemble %s %s\n", serials[source], p.other ? serials[other] : "");
    const bool is_old = at_home && !includes(w.disks[source].tip, w.acknowledged);
    const bool knows = mirror_record_exists(&w.home.record) && !w.unrecorded && !w.rolled_back;
    require(!is_old || source == chosen || (!knows && !is_newer_half_listed(source)),
            "an old half is mounted");
    require(source == chosen || w.rolled_back || !is_expected(late) ||
                (patient.source &&
                 w.disks[index_of(patient.source->serial)].tip == w.disks[source].tip),
            "the half that appears first is mounted");
    require(source == chosen || mirror_record_exists(&w.machine->record) ||
                w.disks[source].half.unused_number == 1 || has_witness(source),
            "a half vouches for itself");
    for (size_t i = 0; p.same_record && i < MIRROR_MEMBERS; i++)
        require(p.record.members[i].state == w.machine->record.members[i].state,
                "a change of the record is not stored");
    if (!p.same_record)
        store(p.record);
    w.disguised |= w.rolled_back && !at_home;
    if (is_old)
        w.acknowledged = w.disks[source].tip;
    md_assemble(source, other);
}

static void make_half(int i, const struct mirror_half *source, int number)
{
    before_write();
    w.disks[i] = (struct disk){.attached = true, .chunks = {NONE, NONE, NONE}};
    before_write();
    w.disks[i].is_half = true;
    w.disks[i].half = (struct mirror_half){
        .number = number, .partner = NONE, .unused_number = number + 1, .created = source->created};
    require(w.ids < IDS_MAX, "a half is made again and again");
    memcpy(w.disks[i].half.id, ids[w.ids++], GPT_GUID_TEXT);
}

/* As mirror_steps.c does. */
static void change(struct mirror_plan p, int spare, bool ordered)
{
    const int source = index_of(p.record.members[p.kept].serial);
    struct mirror_member *member = &p.record.members[!p.kept];
    const int leaving = member->id ? index_of(member->serial) : NONE;
    if (p.step != MIRROR_STEP_REMOVE)
        require(ordered || w.disguised || !w.disks[spare].half.whole ||
                    includes(w.disks[source].tip, w.disks[spare].tip),
                "a half with writes of its own is overwritten");
    if (p.step == MIRROR_STEP_ADD)
        make_half(spare, &w.disks[source].half, p.number);
    store(p.record);
    if (leaving != NONE)
        md_fail(leaving, MIRROR_OUT);
    require(find(MIRROR_CURRENT, NONE) != NONE, "the last current member is removed");
    if (p.step == MIRROR_STEP_ADD) {
        *member = (struct mirror_member){w.disks[spare].half.id, serials[spare], &selectors[spare],
                                         p.number, MIRROR_OUT};
        store(p.record);
    }
    if (p.step != MIRROR_STEP_REMOVE)
        md_add(spare);
}

static void poll_array(bool ordered)
{
    const struct mirror_record *r = &w.machine->record;
    struct mirror_array array = {.wants_two = w.machine->selected[1] != NONE,
                                 .source = &w.disks[find(MIRROR_CURRENT, NONE)].half};
    struct mirror_disk disk;
    int spare = NONE;
    for (size_t i = 0; i < MIRROR_MEMBERS; i++) {
        const int at = r->members[i].id ? index_of(r->members[i].serial) : NONE;
        array.states[i] = at == NONE ? MIRROR_OUT : w.md.states[at];
        array.selectors[i] = at == NONE ? NULL : selector_of(at);
        const int wanted = w.machine->selected[i];
        if (wanted != NONE && w.disks[wanted].attached && w.md.states[wanted] == MIRROR_OUT)
            spare = wanted;
    }
    if (spare != NONE) {
        disk = describe(spare, ordered || !w.disks[spare].is_half);
        array.spare = &disk;
    }
    const struct mirror_plan p = mirror_plan_next(r, &array);
    steps_taken[p.step]++;
    TRACE("step %d, spare %d%s\n", p.step, spare, ordered ? ", ordered" : "");
    if (p.step == MIRROR_STEP_RECORD)
        store(p.record);
    else if (p.step > MIRROR_STEP_RECORD)
        change(p, spare, ordered);
}

/* ---- the owner and the faults ---- */

static void lose_member(int i, enum mirror_state state)
{
    if (w.md.states[i] == MIRROR_CURRENT && !is_whole())
        longjmp(power, 1); /* for the disks, the same as a power cut */
    if (w.md.states[i] != MIRROR_OUT)
        md_fail(i, state);
}

static void move_disks(void)
{
    w.machine = w.machine == &w.home ? &w.elsewhere : &w.home;
    if (below(2))
        w.elsewhere = (struct machine){.selected = {w.home.selected[0], w.home.selected[1]}};
    TRACE("now %s\n", w.machine == &w.home ? "at home" : "elsewhere");
}

/* Nothing shows what an image lacks if no superblock has been written since it was taken. */
static bool may_set_back(void)
{
    for (const struct disk *d = w.disks; d < w.disks + DISKS; d++)
        if (w.image.half.dirty && w.image.half.time_s == d->half.time_s)
            return false;
    return w.image.half.whole && w.md.states[w.imaged] == MIRROR_OUT;
}

/* As a hypervisor's snapshots do, or a restore of the node. */
static void turn_back(int i)
{
    const int kind = below(6);
    if (kind < 2 && i != NONE) {
        TRACE("an image of %s is taken\n", serials[i]);
        w.imaged = i;
        w.image = w.disks[i];
        w.clock_s++;
    } else if (kind == 2) {
        TRACE("the record is saved\n");
        w.old_record = w.home.record;
    } else if (kind == 3 && may_set_back()) {
        TRACE("%s is set back\n", serials[w.imaged]);
        w.disks[w.imaged] = w.image;
        w.rolled_back = true;
    } else if (kind > 3 && !w.md.running) {
        TRACE("the record is %s\n", kind == 4 ? "lost" : "set back");
        w.home.record = kind == 4 ? (struct mirror_record){0} : w.old_record;
        w.rolled_back |= kind == 5;
    }
}

static void move(void)
{
    const int i = below(4) ? w.machine->selected[0] +
                                 below(2) * (w.machine->selected[1] - w.machine->selected[0])
                           : below(DISKS);
    const int kind = below(w.seed % 2 ? 44 : 40);
    w.cut_in = below(8) ? 0 : 1 + below(6);
    if (kind >= 40) {
        turn_back(i);
    } else if (kind < 4 && i != NONE && (!w.disks[i].attached || kind < 2)) {
        w.disks[i].attached ^= true;
        TRACE("%s is %s\n", serials[i], w.disks[i].attached ? "attached" : "pulled");
        if (!w.disks[i].attached)
            lose_member(i, MIRROR_GONE);
    } else if (kind == 4 && i != NONE && is_active(i)) {
        TRACE("%s fails\n", serials[i]);
        lose_member(i, MIRROR_FAILED);
    } else if (kind == 5) {
        const int key = below(2), disk = below(DISKS + key) - key;
        if (disk != w.machine->selected[!key])
            w.machine->selected[key] = disk;
        TRACE("selected: %d %d\n", w.machine->selected[0], w.machine->selected[1]);
    } else if (!w.md.running && kind < 12) {
        move_disks();
    } else if (!w.md.running) {
        start(below(6) ? NONE : i, below(2) ? NONE : below(DISKS));
    } else if (kind < 8) {
        longjmp(power, 1);
    } else if (kind < 16) {
        md_write();
    } else if (kind < 28) {
        md_work();
    } else {
        poll_array(!below(10));
    }
}

static void power_off(void)
{
    TRACE("power cut\n");
    w.md = (struct array){0};
    w.cut_in = 0;
    w.clock_s += 10;
}

static void recover(void)
{
    int whole = 0;
    power_off();
    w.machine = &w.home;
    for (int i = 0; i < DISKS; i++) {
        w.disks[i].attached = true;
        whole = w.disks[i].half.whole ? i : whole;
    }
    w.home.selected[0] = whole;
    w.home.selected[1] = (whole + 1) % DISKS;
    start(whole, NONE);
    require(w.md.running, "no half is mounted on the owner's order");
    for (int round = 0; round < 4 * CHUNKS + 8; round++) {
        poll_array(true);
        md_work();
    }
    require(is_whole() && w.md.states[w.home.selected[0]] && w.md.states[w.home.selected[1]] &&
                w.home.record.members[0].state == MIRROR_CURRENT &&
                w.home.record.members[1].state == MIRROR_CURRENT,
            "the mirror does not become whole");
}

/* It begins with a disk that has just been converted. */
static void walk(uint64_t seed)
{
    static int moves;
    w = (struct world){.seed = seed,
                       .random = seed * 0x9e3779b97f4a7c15ULL,
                       .ids = 1,
                       .home.selected = {0, 1},
                       .elsewhere.selected = {0, 1}};
    w.machine = &w.home;
    for (int i = 0; i < DISKS; i++)
        w.disks[i].attached = true;
    w.disks[0].is_half = true;
    w.disks[0].half = (struct mirror_half){
        .id = "0", .partner = NONE, .unused_number = 1, .whole = true, .events = 1};
    moves = 0;
    start(NONE, NONE);
    if (setjmp(power))
        power_off();
    while (moves++ < MOVES)
        move();
    recover();
}

int main(int argc, char **argv)
{
    unsigned long seed = 1, seeds = 20000;
    for (int i = 1; i < argc; i++) {
        if (str_starts(str_of(argv[i]), STR("seed=")))
            seed = strtoul(argv[i] + strlen("seed="), NULL, 10);
        else if (str_starts(str_of(argv[i]), STR("seeds=")))
            seeds = strtoul(argv[i] + strlen("seeds="), NULL, 10);
        else
            require((trace = cstr_eq(argv[i], "trace=1")), "invalid arguments");
    }
    for (int i = 0; i < IDS_MAX; i++)
        snprintf(ids[i], sizeof ids[i], "%d", i);
    for (int i = 0; i < DISKS; i++)
        selectors[i] = (struct json){.type = JSON_INT, .i64 = i};
    for (unsigned long i = 0; i < seeds; i++)
        walk(seed + i);
    printf("%lu paths: %lu times assembled, %lu asked, %lu removed, %lu added\n", seeds,
           steps_taken[MIRROR_STEP_ASSEMBLE], steps_taken[MIRROR_STEP_ASK],
           steps_taken[MIRROR_STEP_REMOVE], steps_taken[MIRROR_STEP_ADD]);
    return 0;
}
