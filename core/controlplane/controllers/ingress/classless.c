/* Chooses the class of an Ingress that names none, in a cluster without a default class. Keelson's
 * class is not marked as the default for this: the API server would then write it into each new
 * Ingress, which a controller that is installed later could not take over. */
#include "controlplane/controllers/ingress/routing.h"
#include "kube/machine_api/cluster_switch.h"

#define SET_CLASS "For Keelson to serve it, set spec.ingressClassName: " ROUTING_CLASS

/* The first by name, or NULL. */
static const char *foreign_class(const struct json *classes)
{
    const char *first = NULL;
    JSON_EACH (class, classes) {
        const char *name = json_path_cstr(class, "metadata.name");
        if (!str_is(json_path_str(class, "spec.controller"), ROUTING_CONTROLLER) &&
            (!first || strcmp(name, first) < 0))
            first = name;
    }
    return first;
}

const struct json *classless_class(struct job *j, const struct json *classes)
{
    const enum cluster_switch mode =
        cluster_switch(job_get(j, KIND_NAMESPACE, "", SWITCH_NAMESPACE), SWITCH_CLASSLESS_INGRESS);
    const char *foreign = foreign_class(classes);
    if (j->waiting)
        return NULL;
    if (mode == SWITCH_ALWAYS || (mode == SWITCH_AUTO && !foreign))
        return class_get(j, KIND_INGRESS_CLASS, ROUTING_CLASS);
    if (mode == SWITCH_AUTO)
        job_problem(j, job_text(j,
                                "The Ingress has no class, and is left to the controller of "
                                "IngressClass %s, which may need spec.ingressClassName. " SET_CLASS,
                                foreign));
    else if (!foreign)
        job_problem(j, "The Ingress has no class. " SET_CLASS ". To serve all such Ingresses, "
                       "run: " SWITCH_COMMAND(SWITCH_CLASSLESS_INGRESS, "auto"));
    else
        job_problem(j, "The Ingress has no class, and is left to other controllers. " SET_CLASS
                       ". To serve all such Ingresses, run: " SWITCH_COMMAND(
                           SWITCH_CLASSLESS_INGRESS, "always"));
    return NULL;
}
