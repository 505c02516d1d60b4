/* The record in a few bytes, and its comparison with the real object. */
#include <string.h>

#include "kube/volume/replica_record.h"
#include "world.h"

static enum replica_side side_of(unsigned node, unsigned n)
{
    if (node == NOBODY)
        return REPLICA_NEITHER;
    return node == n ? REPLICA_SELF : REPLICA_PEER;
}

static struct replica_report read_report(const struct report *p)
{
    return (struct replica_report){.state = p->state,
                                   .candidate = p->candidate,
                                   .promoted = p->promoted,
                                   .leaving = p->leaving,
                                   .epoch = p->epoch,
                                   .id = p->id,
                                   .generation =
                                       (uint64_t)p->generation[0] << 32 | p->generation[1]};
}

static struct report written_report(const struct replica_report *p)
{
    return (struct report){.state = p->state,
                           .candidate = p->candidate,
                           .promoted = p->promoted,
                           .leaving = p->leaving,
                           .epoch = (uint8_t)p->epoch,
                           .id = (uint8_t)p->id,
                           .generation = {(uint8_t)(p->generation >> 32), (uint8_t)p->generation}};
}

struct replica_record record_read(const struct record *r, unsigned n)
{
    return (struct replica_record){.epoch = r->epoch,
                                   .id = r->id,
                                   .rebuild_epoch = r->rebuild_epoch,
                                   .primary = side_of(r->primary, n),
                                   .peer_current = r->peer_current,
                                   .forced = r->forced,
                                   .self = read_report(&r->reports[n]),
                                   .peer = read_report(&r->reports[other_of(r->members, n)]),
                                   .wanted = side_of(r->wanted, n),
                                   .takeover = r->takeover,
                                   .resized = r->id && r->size > r->epoch_size,
                                   .other_pair = r->id && r->members != r->epoch_members,
                                   .is_new = r->is_new,
                                   .promote = r->promote == n && r->promote_epoch == r->epoch,
                                   .deletion = r->deletion};
}

struct record record_written(const struct record *r, unsigned n, const struct replica_decision *d)
{
    struct record next = *r;
    memset(next.reports, 0, sizeof next.reports);
    next.reports[n] = written_report(&d->next.self);
    next.reports[other_of(r->members, n)] = written_report(&d->next.peer);
    next.epoch = (uint8_t)d->next.epoch;
    next.id = (uint8_t)d->next.id;
    next.rebuild_epoch = (uint8_t)d->next.rebuild_epoch;
    next.peer_current = d->next.peer_current;
    next.forced = d->next.forced;
    if (d->next.primary != REPLICA_PEER)
        next.primary = d->next.primary == REPLICA_SELF ? (uint8_t)n : NOBODY;
    if (d->change == REPLICA_CHANGE_CLAIM || d->change == REPLICA_CHANGE_MEET) {
        next.epoch_members = r->members;
        next.epoch_size = r->size;
    }
    return next;
}

void record_forget(struct record *r)
{
    *r = (struct record){.members = r->members,
                         .wanted = r->wanted,
                         .size = r->size,
                         .deletion = r->deletion,
                         .promote = NOBODY,
                         .epoch = r->epoch,
                         .primary = NOBODY};
}

/* ---- the real object ---- */

static const char *const names[] = {"a", "b", "c", [NOBODY] = ""};

static const char *text_of(bool value)
{
    return value ? "true" : "false";
}

static const char *report_text(struct arena *a, const struct record *r, unsigned n)
{
    const struct replica_report p = read_report(&r->reports[n]);
    return arena_printf(a,
                        "{\"node\":\"%s\",\"state\":\"%s\",\"candidate\":%s,\"promoted\":%s,"
                        "\"leaving\":%s,\"epoch\":%u,\"epochID\":\"%x\",\"generation\":\"%llx\"}",
                        names[n], replica_state_name(p.state), text_of(p.candidate),
                        text_of(p.promoted), text_of(p.leaving), (unsigned)p.epoch, (unsigned)p.id,
                        (unsigned long long)p.generation);
}

static struct json *object_of(struct arena *a, const struct record *r)
{
    static const char *const deletions[] = {"", "Keep", "Erase"};
    const unsigned first = other_of(r->members, NOBODY), was = other_of(r->epoch_members, NOBODY);
    const char *text = arena_printf(
        a,
        "{\"spec\":{\"copies\":[{\"node\":\"%s\"},{\"node\":\"%s\"}],\"primary\":\"%s\","
        "\"deviceBytes\":%u,\"takeover\":%s,\"new\":%s,\"deletion\":\"%s\","
        "\"promote\":{\"node\":\"%s\",\"epoch\":%u}},"
        "\"status\":{\"epoch\":%u,%s\"rebuildEpoch\":%u,\"primary\":\"%s\","
        "\"nodes\":[\"%s\",\"%s\"],\"deviceBytes\":%u,\"peerCurrent\":%s,\"forced\":%s,"
        "\"copies\":[%s,%s,%s]}}",
        names[first], names[other_of(r->members, first)], names[r->wanted], r->size,
        text_of(r->takeover), text_of(r->is_new), deletions[r->deletion], names[r->promote],
        r->promote_epoch, r->epoch, r->id ? arena_printf(a, "\"epochID\":\"%x\",", r->id) : "",
        r->rebuild_epoch, names[r->primary], names[was], names[other_of(r->epoch_members, was)],
        r->epoch_size, text_of(r->peer_current), text_of(r->forced), report_text(a, r, 0),
        report_text(a, r, 1), report_text(a, r, 2));
    struct json *object = NULL;
    struct err err = {0};
    return json_parse(a, str_of(text), NULL, &object, &err) < 0 ? NULL : object;
}

static bool same_report(const struct replica_report *a, const struct replica_report *b)
{
    const struct report x = written_report(a), y = written_report(b);
    return !memcmp(&x, &y, sizeof x);
}

static bool reads_the_same(const struct json *object, const struct record *r)
{
    for (unsigned n = 0; n < NODES; n++) {
        if (!is_member(r, n))
            continue;
        const struct replica_record a = replica_record_read(object, str_of(names[n]));
        const struct replica_record b = record_read(r, n);
        if (a.epoch != b.epoch || a.id != b.id || a.rebuild_epoch != b.rebuild_epoch ||
            a.primary != b.primary || a.peer_current != b.peer_current || a.forced != b.forced ||
            a.wanted != b.wanted || a.takeover != b.takeover || a.resized != b.resized ||
            a.other_pair != b.other_pair || a.is_new != b.is_new || a.promote != b.promote ||
            a.deletion != b.deletion || !same_report(&a.self, &b.self) ||
            !same_report(&a.peer, &b.peer))
            return false;
    }
    return true;
}

bool record_matches_object(const struct record *r, unsigned n, const struct replica_decision *d)
{
    static uint64_t compared[1 << 20];
    struct record both[2] = {*r, record_written(r, n, d)};
    const uint64_t hash = hash_bytes(both, sizeof both);
    uint64_t *slot = &compared[hash % (sizeof compared / sizeof *compared)];
    if (*slot == hash)
        return true;
    struct arena a;
    arena_init(&a, 1 << 20);
    struct json *object = object_of(&a, r);
    bool same = object && reads_the_same(object, r) &&
                replica_record_write(&a, object, str_of(names[n]), d) &&
                reads_the_same(object, &both[1]);
    if (same) {
        replica_object_forget(object);
        record_forget(&both[1]);
        same = reads_the_same(object, &both[1]);
    }
    arena_done(&a);
    *slot = same ? hash : 0;
    return same;
}
