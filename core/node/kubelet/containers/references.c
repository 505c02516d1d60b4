/* See references.h. */
#include "node/kubelet/containers/references.h"

struct references references_of(struct step *s)
{
    return (struct references){.step = s, .pod = downward_of(s)};
}

static void forget_data(void *value)
{
    struct source_data *d = value;
    json_index_done(&d->data);
    json_index_done(&d->binary_data);
}

void references_done(struct references *r)
{
    downward_done(&r->pod);
    map_done(&r->config_maps, forget_data);
    map_done(&r->secrets, forget_data);
}

int references_read(struct references *r, enum source_kind kind, const char *name,
                    struct source_data **ret_data, struct err *err)
{
    struct map *known = kind == SOURCE_CONFIG_MAP ? &r->config_maps : &r->secrets;
    struct source_data *d = map_get(known, str_of(name));
    if (!d) {
        struct json *object = NULL;
        const int rc = sources_read(r->step->pod, r->step->a, kind, name, &object, err);
        if (rc < 0)
            return rc;
        if (!(d = arena_alloc(r->step->a, sizeof *d)) || map_set(known, str_of(name), d, NULL) < 0)
            return err_set(err, E_NOMEM, "out of memory");
        *d = (struct source_data){json_index_of(json_get(object, "data")),
                                  json_index_of(json_get(object, "binaryData"))};
    }
    *ret_data = d;
    return 0;
}
