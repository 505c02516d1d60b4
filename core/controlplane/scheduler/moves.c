/* See moves.h. */
#include "controlplane/scheduler/moves.h"

#include "controlplane/scheduler/cycle.h"
#include "lib/base/assert.h"
#include "lib/base/limits.h"

static void pretend_ending(struct sched_state *s, const struct sched_placed *p, bool ending)
{
    const int added = sched_state_pretend(p->class, p->node, 1, ending);
    const int removed = sched_state_pretend(p->class, p->node, -1, !ending);
    ASSERT(added == 0 && removed == 0); /* the pod's share exists */
    sched_state_touch(s, p->node);
}

static void choose(struct sched_state *s, struct arena *a, struct sched_move *m)
{
    CLEANUP_ARENA struct arena scratch;
    CLEANUP_BUF struct buf why;
    struct sched_choice choice;
    struct sched_cycle cycle;
    const struct sched_placed *p = m->pod;
    const struct sched_pod pod = {p->class->namespace->name, p->name, p->uid, p->class};
    arena_init(&scratch, LIMIT_RECONCILE_ARENA);
    buf_init(&why, SCHED_EXPLANATION);
    sched_cycle_init(&cycle, m->profile, s, &pod, &scratch);
    sched_choose(&cycle, NULL, &choice);
    if (choice.node == p->node) {
        m->refusal = "its replacement would be placed on the same node";
    } else if (!choice.node) {
        sched_explain(&cycle, &choice.reasons, s->known_count, &why);
        m->refusal = arena_strdup(a, cycle.error ?: buf_cstr(&why));
    } else if (sched_state_pretend(p->class, choice.node, 1, false) == 0) {
        m->to = choice.node;
        sched_state_touch(s, m->to);
    }
}

static void undo(struct sched_state *s, const struct sched_move *m)
{
    const int rc = sched_state_pretend(m->pod->class, m->to, -1, false);
    ASSERT(rc == 0);
    sched_state_settle(m->to);
    sched_state_touch(s, m->to);
    pretend_ending(s, m->pod, false);
}

void sched_moves_try(struct sched_state *s, struct arena *a, struct sched_move *moves, size_t count)
{
    for (struct sched_move *m = moves; m < moves + count; m++) {
        if (!m->pod)
            continue;
        pretend_ending(s, m->pod, true);
        choose(s, a, m);
        if (!m->to)
            pretend_ending(s, m->pod, false);
    }
    for (const struct sched_move *m = moves; m < moves + count; m++)
        if (m->to)
            undo(s, m);
}
