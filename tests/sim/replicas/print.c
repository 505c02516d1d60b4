/* The trace of a violation. Epochs and IDs are renamed from one line to the next. */
#include <stdio.h>

#include "kube/volume/replica_record.h"
#include "world.h"

const char *const move_names[MOVE_KINDS] = {
    [BOOT] = "boot",
    [REPAIR] = "repair",
    [HEAL] = "heal",
    [SEE_RECORD] = "see-record",
    [SEE_DEVICE] = "see-device",
    [COMMIT] = "commit",
    [CONTINUE] = "continue",
    [NOTICE] = "notice",
    [HANDSHAKE] = "handshake",
    [RESYNC] = "resync",
    [BARRIER] = "barrier",
    [RESTORE_COPY] = "restore-copy",
    [DECIDE] = "decide",
    [POWER_OFF] = "power-off",
    [OVERDUE] = "overdue",
    [POD_START] = "pod-start",
    [POD_END] = "pod-end",
    [POD_WRITE] = "pod-write",
    [CLEAR_NEW] = "clear-new",
    [CLEAR_TAKEOVER] = "clear-takeover",
    [FAIL_OVER] = "fail-over",
    [UNDELETE] = "undelete",
    [ROLL_BACK] = "roll-back",
    [POWER] = "power",
    [BLACKOUT] = "blackout",
    [DEATH] = "death",
    [DISK] = "disk",
    [WIPE] = "wipe",
    [UNREADABLE] = "unreadable",
    [PARTITION] = "partition",
    [HALF_HANDSHAKE] = "half-handshake",
    [ERROR] = "error",
    [SHUTDOWN] = "shutdown",
    [MOVE] = "move",
    [TAKEOVER] = "takeover",
    [RESIZE] = "resize",
    [REPLACE] = "replace",
    [DELETE] = "delete",
    [RESTORE] = "restore",
    [SNAPSHOT] = "snapshot",
    [PROMOTE] = "promote",
};

const char *const step_names[] = {"",       " promote",   " join",    " connect", " disconnect",
                                  " mount", " stop-pods", " unmount", " demote",  " abandon",
                                  " down",  " keep",      " erase"};
const char *const change_names[] = {"", " report", " claim", " meet", " confirm", " reset"};

static const char letters[] = "abc-";

static const char *word(bool shown, const char *text)
{
    return shown ? text : "";
}

void print_move(const struct world *before, struct move move)
{
    printf("%s%c %s", word(move.faults, "FAULT "), letters[move.node], move_names[move.kind]);
    if (move.kind == DECIDE || move.kind == ERROR) {
        const struct replica_decision d = node_decide(before, move.node, move.argument & TIMERS);
        printf("%s%s%s%s", word(move.argument & DO_STEP, step_names[d.step]),
               word(move.argument & (DO_WRITE | LATE_WRITE), change_names[d.change]),
               word(move.argument & LATE_WRITE, " (late)"),
               word(move.argument & TIMERS, " (timers)"));
    } else if (move.argument) {
        printf(" %u", move.argument);
    }
    if (move.stop)
        printf(" (%u parts)", move.stop - 1U);
    for (unsigned n = 0; n < NODES; n++) {
        if (move.miss_record >> n & 1)
            printf(" (%c misses the record)", letters[n]);
        if (move.miss_device >> n & 1)
            printf(" (%c misses its device)", letters[n]);
    }
}

static void print_node(const struct world *w, unsigned n)
{
    static const char *const links[] = {"Down",      "StandAlone", "Connecting",
                                        "Connected", "Source",     "Target"};
    static const char *const disks[] = {"Diskless", "Inconsistent", "Outdated",
                                        "Unknown",  "Consistent",   "UpToDate"};
    const struct node *node = &w->nodes[n];
    const struct drbd_model_copy *c = &node->drbd.copy;
    const struct drbd_model_device *d = &node->drbd.device;
    const struct report *report = &w->record.reports[n];
    const union stored stored = {.state = c->state};
    printf("#     %c: %s%s %s/%s%s%s%s", letters[n], word(d->primary, "Primary "), links[d->link],
           disks[d->disk], disks[d->peer_disk], word(d->suspended, " suspended"),
           word(d->cut, " cut"), word(node->off, " off"));
    printf("%s%s%s%s%s", word(node->disk_broken || node->unreadable, " unreadable"),
           word(node->leaving, " leaving"), word(node->mounted_size, " mounted"),
           word(node->has_pods, " pods"), word(node->kept, " kept"));
    if (c->exists)
        printf("; epoch %u/%u%s, IDs %u:%u:%u:%u%s, data %u%u, bitmap %x", stored.epoch, stored.id,
               word(stored.sole, " sole"), c->ids.current, c->ids.bitmap, c->ids.history[0],
               c->ids.history[1], word(c->crashed_primary, " crashed"), c->data[FORMAT_BLOCK],
               c->data[POD_BLOCK], c->out_of_sync);
    printf("; reports %s %u/%u%s%s%s\n", replica_state_name(report->state), report->epoch,
           report->id, word(report->candidate, " candidate"), word(report->promoted, " promoted"),
           word(report->leaving, " leaving"));
}

void print_world(const struct world *w)
{
    const struct record *r = &w->record;
    printf("#     epoch %u/%u, primary %c, wanted %c, rebuild %u%s%s%s%s%s, acknowledged %u%u\n",
           r->epoch, r->id, letters[r->primary], letters[r->wanted], r->rebuild_epoch,
           word(r->peer_current, ", peer current"), word(r->forced, ", forced"),
           word(r->is_new, ", new"), word(r->deletion, ", deleted"),
           word(r->id && r->members != r->epoch_members, ", other pair"),
           w->writes[FORMAT_BLOCK] == ACKNOWLEDGED, w->writes[POD_BLOCK] == ACKNOWLEDGED);
    for (unsigned n = 0; n < NODES; n++)
        if (is_member(r, n) || w->nodes[n].drbd.copy.exists)
            print_node(w, n);
}
