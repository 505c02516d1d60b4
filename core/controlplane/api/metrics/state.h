/*
 * The metrics of kube-state-metrics 2, as tables: a row gives the paths of a metric family's labels
 * and value within an object. state.c evaluates the rows of state_pods.c, state_workloads.c and
 * state_cluster.c.
 *
 * A place, from the item that is looked at:
 *   a.b       members; "" is the item      a.0       the first element
 *   a.?Ready  the element of that type     a.:x.y/z  the member whose name is all the rest
 *   ^a        from the object              <a        from the item that this one is in
 *   @         the item's name in its map   'text     that text
 *   a|b       b where there is no a
 */
#ifndef API_METRICS_STATE_H
#define API_METRICS_STATE_H

#include "controlplane/api/metrics/object_scan.h"
#include "lib/codec/json_list_index.h"

struct state_family;

struct state_item {
    struct object_scan *object_scan;
    const struct state_family *family;
    size_t index; /* of the family */
    const struct json *object, *outer, *item;
    struct json_list_index
        *names; /* for the family to look up elements of one list of the object */
};

/* Writes the samples of one item, whose labels are set. value: at the row's place, or NULL. */
typedef void state_value_fn(const struct state_item *at, const struct json *value);

struct state_family {
    const char *name; /* behind "kube_KIND_"; neighbours of one name are one family */
    state_value_fn *write;
    const char *value;  /* a place */
    const char *labels; /* "name=place name=place"; "name?=place" is left out when absent */
    const char *each; /* the place of a list or map, or of one and of one in each of its items, with
                       * a space between; NULL: the object is the item */
    const char *states; /* of state_one_of: the label, then its values, with spaces between */
};
#define FAMILY(...) {.name = __VA_ARGS__}
#define STATE_TRUTH " true false unknown"

/* Nothing where the value is absent: */
state_value_fn state_info; /* 1 */
state_value_fn state_number, state_time;
state_value_fn state_one_of;   /* for each state, whether the value is it */
state_value_fn state_resource; /* a member of a ResourceList, with the labels resource and unit */
/* Always something: */
state_value_fn state_count; /* a number, or 0 */
state_value_fn state_has;   /* whether it is there */
state_value_fn state_owners;

const struct json *state_find(const struct state_item *at, struct str place);
void state_sample(const struct state_item *at, double value);
void state_sample_with(const struct state_item *at, const char *label, struct str text,
                       double value);

/* Each ends with a row without a name. */
extern const struct state_family state_pods[], state_deployments[], state_replica_sets[],
    state_replication_controllers[], state_stateful_sets[], state_daemon_sets[], state_jobs[],
    state_cron_jobs[], state_autoscalers[], state_budgets[];

struct state_kind {
    const char *prefix; /* of its keys: "/apps/deployments" */
    const char *name;   /* in the names of its families, and the label of the object's name */
    const struct state_family *families; /* besides `created` and `labels` */
    const char *labels;                  /* in place of that label, or NULL */
};
extern const struct state_kind state_kinds[]; /* ends with one without a prefix */

#endif
