/*
 * Explores the arbiter of replicated volumes (world.h), from the creation of a volume on.
 *
 *   replicas [faults=1] [delays=0] [only=FAULT,...] [states=N] [trace=1]
 *   replicas walks=N [seed=1] [faults=N] [delays=N] [only=FAULT,...]
 *
 * The first form visits every state that is reachable with so many faults and delays, in any order
 * of all other moves. A delay is a late write or step, a record or device that a node does not see
 * for a while, or a timer that expires early. Each state has one fair move, which repairs what is
 * broken or else makes progress; following those must end in a state that check_rest accepts.
 * The second form takes random paths, which can afford more faults.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "world.h"

enum { MAX_BUDGET = 7, MAX_PATH = 4096, FAIR_MOVES = 500 };

struct budget {
    uint8_t faults, delays;
};

struct known {
    uint64_t hash;
    uint32_t parent, fair_next; /* indexes of `known`; 0: none */
    struct move move;
    bool converges;
};

/* A state may be reached with several budgets, none of which includes another. */
struct slot {
    uint32_t known;
    uint8_t delays[4]; /* by the faults that are left: 1 + the most delays that were left */
};

struct item {
    struct world world;
    uint32_t known;
    struct budget left;
};

struct queue {
    struct item *items;
    size_t first, count, capacity;
};

static struct {
    unsigned long faults, delays, states, walks, seed, trace;
    uint64_t kinds;
} options = {.faults = 1, .states = 50000000, .seed = 1, .kinds = UINT64_MAX};

static struct known *known;
static uint32_t known_count = 1;
static struct slot *slots;
static size_t slot_count;
static struct queue unexpanded, with_budget;

static void *allocated(void *memory)
{
    if (!memory) {
        puts("VIOLATION: out of memory");
        exit(1);
    }
    return memory;
}

/* ---- reporting ---- */

static _Noreturn void fail(const char *violation, const struct move *path, size_t length)
{
    struct world w = world_new();
    for (size_t i = 0; i < length; i++) {
        printf(i && !options.trace ? ", " : "# ");
        print_move(&w, path[i]);
        world_apply(&w, path[i]);
        if (options.trace || i + 1 == length) {
            putchar('\n');
            print_world(&w);
        }
    }
    printf("VIOLATION: %s, after %zu moves\n", violation, length);
    exit(1);
}

static size_t path_to(uint32_t index, struct move ret_path[MAX_PATH])
{
    size_t length = 0;
    for (uint32_t i = index; known[i].parent; i = known[i].parent)
        length++;
    for (size_t at = length; at; index = known[index].parent)
        ret_path[--at] = known[index].move;
    return length;
}

static _Noreturn void fail_at(const char *violation, uint32_t index, struct move last)
{
    struct move path[MAX_PATH];
    const size_t length = path_to(index, path);
    path[length] = last;
    fail(violation, path, length + (last.kind != NO_MOVE));
}

/* Follows the fair moves after a path, which reports a violation unless they end well. */
static void run_fairly(struct world w, struct move path[MAX_PATH], size_t length)
{
    uint64_t seen[FAIR_MOVES];
    for (unsigned done = 0; done < FAIR_MOVES; done++) {
        bool moved = false;
        for (enum move_class class = PROMPT; class < COSTLY && !moved; class ++) {
            struct move moves[MAX_MOVES];
            const unsigned count = world_moves(&w, class, 0, moves);
            for (unsigned i = 0; i < count && !moved; i++) {
                if (!moves[i].fair)
                    continue;
                const struct world before = w;
                const char *violation = world_apply(&w, path[length] = moves[i]);
                if (violation)
                    fail(violation, path, length + 1);
                moved = memcmp(&w, &before, sizeof w) != 0;
            }
        }
        if (!moved && check_rest(&w))
            fail(check_rest(&w), path, length);
        if (!moved)
            return;
        length++;
        seen[done] = hash_bytes(&w, sizeof w);
        for (unsigned i = 0; i < done; i++)
            if (seen[i] == seen[done])
                fail("the nodes never come to rest", path, length);
    }
    fail("the nodes never come to rest", path, length);
}

/* ---- all states ---- */

static void push(struct queue *q, const struct item *item)
{
    if (q->count == q->capacity && q->first > q->count / 2) {
        memmove(q->items, q->items + q->first, (q->count - q->first) * sizeof *item);
        q->count -= q->first;
        q->first = 0;
    } else if (q->count == q->capacity) {
        q->capacity = q->capacity ? 2 * q->capacity : 1024;
        q->items = allocated(realloc(q->items, q->capacity * sizeof *item));
    }
    q->items[q->count++] = *item;
}

static bool pop(struct queue *q, struct item *ret_item)
{
    if (q->first == q->count) {
        q->first = q->count = 0;
        return false;
    }
    *ret_item = q->items[q->first++];
    return true;
}

static struct slot *slot_of(uint64_t hash)
{
    size_t at = hash & (slot_count - 1);
    while (slots[at].known && known[slots[at].known].hash != hash)
        at = (at + 1) & (slot_count - 1);
    return &slots[at];
}

static void grow_tables(void)
{
    struct slot *old = slots;
    const size_t old_count = slot_count;
    slot_count = old_count ? 4 * old_count : 1 << 16;
    slots = allocated(calloc(slot_count, sizeof *slots));
    known = allocated(realloc(known, slot_count / 2 * sizeof *known));
    for (size_t i = 0; i < old_count; i++)
        if (old[i].known)
            *slot_of(known[old[i].known].hash) = old[i];
    free(old);
}

static uint32_t visit(struct item *item, uint32_t parent, struct move move)
{
    if (known_count >= slot_count / 2)
        grow_tables();
    const uint64_t hash = hash_bytes(&item->world, sizeof item->world);
    struct slot *slot = slot_of(hash);
    if (!slot->known) {
        if (known_count > options.states)
            fail("the search does not end within its states", NULL, 0);
        slot->known = known_count++;
        known[slot->known] = (struct known){.hash = hash, .parent = parent, .move = move};
    }
    if (slot->delays[item->left.faults] > item->left.delays)
        return slot->known;
    for (unsigned faults = 0; faults <= item->left.faults; faults++)
        if (slot->delays[faults] <= item->left.delays)
            slot->delays[faults] = item->left.delays + 1;
    item->known = slot->known;
    push(&unexpanded, item);
    return item->known;
}

static bool can_afford(struct budget left, struct move move)
{
    return move.faults <= left.faults && move.delays <= left.delays;
}

static void apply(const struct item *from, struct move move, struct item *ret_next)
{
    *ret_next = *from;
    ret_next->left.faults -= move.faults;
    ret_next->left.delays -= move.delays;
    const char *violation = world_apply(&ret_next->world, move);
    if (violation)
        fail_at(violation, from->known, move);
}

static void expand_free(const struct item *item)
{
    uint32_t fair_next = 0;
    for (enum move_class class = PROMPT; class < COSTLY && !fair_next; class ++) {
        struct move moves[MAX_MOVES];
        const unsigned count = world_moves(&item->world, class, 0, moves);
        for (unsigned i = 0; i < count; i++) {
            struct item next;
            apply(item, moves[i], &next);
            const uint32_t index = visit(&next, item->known, moves[i]);
            if (moves[i].fair && !fair_next && index != item->known)
                fair_next = index;
        }
    }
    known[item->known].fair_next = fair_next;
    if (!fair_next && check_rest(&item->world))
        fail_at(check_rest(&item->world), item->known, (struct move){0});
    if (item->left.faults || item->left.delays)
        push(&with_budget, item);
}

static void expand_all_free(void)
{
    for (struct item item; pop(&unexpanded, &item);)
        expand_free(&item);
}

/* The move itself, and with each set of nodes that miss its effects. */
static void expand_move(const struct item *item, struct move move)
{
    struct item next;
    if (!can_afford(item->left, move))
        return;
    apply(item, move, &next);
    const struct move missable = world_missable(&item->world, &next.world, move);
    visit(&next, item->known, move);
    const unsigned all = missable.miss_record | (unsigned)missable.miss_device << NODES;
    for (unsigned set = all; set; set = (set - 1) & all) {
        struct move late = move;
        late.miss_record = set & ((1U << NODES) - 1);
        late.miss_device = set >> NODES;
        late.delays += __builtin_popcount(set);
        if (!can_afford(item->left, late))
            continue;
        apply(item, late, &next);
        visit(&next, item->known, late);
    }
}

static void expand_costly(const struct item *item)
{
    struct move moves[2 * MAX_MOVES];
    unsigned count = world_moves(&item->world, COSTLY, options.kinds, moves);
    if (item->left.delays)
        count += world_moves(&item->world, PROMPT, 0, moves + count);
    for (unsigned i = 0; i < count; i++)
        expand_move(item, moves[i]);
}

static void check_convergence(void)
{
    for (uint32_t start = 1; start < known_count; start++) {
        unsigned length = 0;
        for (uint32_t i = start; i && !known[i].converges && length < FAIR_MOVES; length++)
            i = known[i].fair_next;
        if (length == FAIR_MOVES) {
            struct move path[MAX_PATH];
            struct world w = world_new();
            const size_t count = path_to(start, path);
            for (size_t i = 0; i < count; i++)
                world_apply(&w, path[i]);
            run_fairly(w, path, count);
            fail("a fair run is not reproducible", path, count);
        }
        for (uint32_t i = start; i && !known[i].converges; i = known[i].fair_next)
            known[i].converges = true;
    }
}

/* States with more budget come first, so few are expanded twice. */
static void explore(void)
{
    struct item item = {.world = world_new(), .left = {options.faults, options.delays}};
    visit(&item, 0, (struct move){0});
    for (expand_all_free(); pop(&with_budget, &item); expand_all_free())
        expand_costly(&item);
    check_convergence();
    printf("%u states\n", known_count - 1);
}

/* ---- random paths ---- */

static unsigned draw(uint64_t *random, unsigned below)
{
    *random = *random * 6364136223846793005 + 1442695040888963407;
    return (unsigned)((*random >> 33) % below);
}

/* In each path, some kinds of moves are slow on some nodes. */
static struct move draw_free(const struct world *w, uint64_t *random, const uint64_t slow[NODES])
{
    struct move moves[MAX_MOVES], move = {0};
    unsigned count = world_moves(w, PROMPT, 0, moves);
    if (!count)
        count = world_moves(w, TIMEOUT, 0, moves);
    for (unsigned tries = 0; count && tries < 6; tries++) {
        move = moves[draw(random, count)];
        if (!(slow[move.node] >> move.kind & 1))
            break;
    }
    if (move.kind == POD_WRITE && count == 1 && draw(random, 4))
        move.kind = NO_MOVE;
    move.fair = false;
    return move;
}

static struct move draw_move(const struct world *w, uint64_t *random, struct budget left,
                             const uint64_t slow[NODES], unsigned pace)
{
    struct move moves[MAX_MOVES], move = draw_free(w, random, slow);
    if (!move.kind || !draw(random, pace)) {
        const unsigned count = world_moves(w, COSTLY, options.kinds, moves);
        const bool fault = draw(random, 2);
        for (unsigned tries = 0; count && tries < 8; tries++) {
            const struct move costly = moves[draw(random, count)];
            if (can_afford(left, costly) && (costly.faults == fault || !move.kind))
                move = costly;
        }
    }
    if (!move.kind || move.delays >= left.delays || draw(random, pace))
        return move;
    struct world next = *w;
    world_apply(&next, move);
    move = world_missable(w, &next, move);
    move.miss_record &= draw(random, 1 << NODES);
    move.miss_device &= draw(random, 1 << NODES);
    move.delays += move.miss_record || move.miss_device;
    return move;
}

static void walk(uint64_t seed)
{
    struct move path[MAX_PATH];
    struct world w = world_new();
    struct budget left = {options.faults, options.delays};
    uint64_t random = hash_bytes(&seed, sizeof seed), slow[NODES];
    for (unsigned n = 0; n < NODES; n++)
        slow[n] = draw(&random, 1U << FIRST_FAULT);
    const unsigned pace = 2 + draw(&random, 14), calm = draw(&random, 4) ? 25 : 0;
    size_t length = 0;
    for (unsigned i = 0, after = 0; i < 300 && after < 30; i++, after += !left.faults) {
        const struct move move =
            i < calm ? draw_free(&w, &random, slow) : draw_move(&w, &random, left, slow, pace);
        if (!move.kind)
            continue;
        left.faults -= move.faults;
        left.delays -= move.delays;
        const char *violation = world_apply(&w, path[length++] = move);
        if (violation)
            fail(violation, path, length);
    }
    run_fairly(w, path, length);
}

/* ---- the command line ---- */

static bool parse_kinds(char *list)
{
    options.kinds = 0;
    for (const char *name; (name = strsep(&list, ","));) {
        unsigned kind = FIRST_FAULT;
        while (kind < MOVE_KINDS && strcmp(name, move_names[kind]) != 0)
            kind++;
        if (kind == MOVE_KINDS)
            return false;
        options.kinds |= 1ULL << kind;
    }
    return true;
}

static bool parse(char *argument)
{
    const struct {
        const char *name;
        unsigned long *value;
    } numbers[] = {{"faults", &options.faults}, {"delays", &options.delays},
                   {"states", &options.states}, {"walks", &options.walks},
                   {"seed", &options.seed},     {"trace", &options.trace}};
    const char *name = strsep(&argument, "=");
    if (argument && !strcmp(name, "only"))
        return parse_kinds(argument);
    for (size_t i = 0; argument && i < sizeof numbers / sizeof *numbers; i++) {
        if (!strcmp(name, numbers[i].name)) {
            *numbers[i].value = strtoul(argument, &argument, 10);
            return !*argument;
        }
    }
    return false;
}

int main(int argc, char **argv)
{
    bool valid = true;
    for (int i = 1; i < argc; i++)
        valid &= parse(argv[i]);
    const size_t max_faults = options.walks ? MAX_BUDGET : sizeof slots->delays - 1;
    if (!valid || options.faults > max_faults || options.delays > MAX_BUDGET) {
        fprintf(stderr, "invalid arguments: see tests/sim/replicas/explore.c\n");
        return 2;
    }
    for (unsigned long i = 0; i < options.walks; i++)
        walk(options.seed + i);
    if (options.walks)
        printf("%lu paths\n", options.walks);
    else
        explore();
    return 0;
}
