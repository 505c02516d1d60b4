/* GET of a large object, which takes turns with lists and watches (pacer.h). */
#include "controlplane/api/conversion/conversion.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/list_items.h"

static void release(struct api_request *r)
{
    paced_done(r->paced);
}

static void step(struct api_request *r)
{
    struct paced *p = r->paced;
    const struct schema_resource *res = schema_resource_main(r->resource);
    struct store_value *v = conversion_value_to_read(r, store_get(r->api->store, str_of(r->state)));
    if (!v) {
        fail_not_found(r, res, r->url.name);
        return;
    }
    if (!paced_has_room(p, v))
        return;
    const bool converts = conversion_asks(r, res);
    if (converts && conversion_prepare(r, res, &v, 1, paced_wake, NULL) != 0) {
        p->cost += (size_t)v->size * PACER_PARSE_COST;
        p->rests = true;
        return;
    }
    if (converts || r->audit || r->accept.pretty || r->accept.media == MEDIA_YAML) {
        const struct str text = store_value_text(v, &r->arena);
        p->cost += (size_t)v->size * PACER_PARSE_COST;
        p->out.failed = !text.p;
        if (text.p)
            reply_stored(r, 200, r->resource, text, v->mod_revision);
        return;
    }
    list_item_write_object(p, v);
    r->sent_bytes = paced_unsent_bytes(p);
    if (!p->out.failed && reply_head(r, 200, reply_content_type(r), (int64_t)r->sent_bytes))
        paced_finish(p);
}

bool rest_get_large(struct api_request *r, const struct store_value *v)
{
    if (v->size < REPLY_LARGE_BYTES || r->on_cancel || !cstr_eq(r->method, "GET"))
        return false;
    struct paced *p = arena_alloc(&r->arena, sizeof *p);
    r->state = arena_strndup(&r->arena, v->bytes, v->key_size);
    if (!p || !r->state) {
        fail_memory(r);
        return true;
    }
    paced_init(p, r, step);
    r->on_cancel = release;
    paced_start(r);
    return true;
}
