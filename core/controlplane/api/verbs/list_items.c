/* See list_items.h. */
#include "controlplane/api/verbs/list_items.h"

#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "kube/schema/protobuf/protobuf.h"
#include "lib/base/base64.h"

enum { KEPT_BYTES = 32 * 1024 * 1024, KEPT_MS = 30 * 1000 };

struct list_items {
    struct map whole, partial; /* struct item, by the key in the store */
    struct arena arena;
    struct buf scratch;
    int64_t until_ms;
};

struct item {
    int64_t stored_revision, revision;
    const struct schema_resource *as; /* NULL: its metadata, which is the same in all versions */
    struct str bytes;
    uint32_t gap_at, text_at,
        text_size; /* base64 in the stored value, and where it belongs in bytes */
};

void list_items_expire(struct api *api, bool now)
{
    struct list_items *all = api->list_items;
    if (!all || (!now && loop_now_ms(api->loop) < all->until_ms))
        return;
    map_done(&all->whole, NULL);
    map_done(&all->partial, NULL);
    arena_done(&all->arena);
    buf_done(&all->scratch);
    mem_free(all);
    api->list_items = NULL;
}

static struct list_items *items_of(struct api *api)
{
    if (api->list_items)
        return api->list_items;
    struct list_items *all = mem_zalloc(sizeof *all);
    if (!all)
        return NULL;
    arena_init(&all->arena, KEPT_BYTES);
    buf_init(&all->scratch, LIMIT_REQUEST_ARENA);
    all->until_ms = loop_now_ms(api->loop) + KEPT_MS;
    api->list_items = all;
    return all;
}

bool list_item_selected(struct paced *p, const struct selection *s, struct store_value *v)
{
    p->cost += PACER_VISIT_COST;
    if (!selection_any(s))
        return true;
    const struct companion *c = v->attached;
    p->cost += PACER_VISIT_COST * (s->labels.term_count + s->fields.count);
    p->cost += c && c->form == s->kind->form && !s->converts ? 0 : 2 * (size_t)v->size;
    const int rc = selection_matches(s, v);
    p->out.failed |= rc < 0;
    return rc > 0;
}

static bool is_sent_in_place(const struct store_value *v)
{
    return v->size >= PACER_LARGE_BYTES && !v->delta_size;
}

static size_t parse_cost(const struct api_request *r, struct str stored)
{
    return PACER_PARSE_COST *
           (r->accept.form == FORM_PARTIAL ? object_metadata_size(stored) : stored.n);
}

/* ---- protobuf ---- */

static int encode(struct paced *p, struct store_value *v, struct buf *out, struct item *item)
{
    struct api_request *r = p->request;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str stored = store_value_text(v, &a);
    struct protobuf_gap gap = {.source = stored, .min_bytes = PACER_LARGE_BYTES};
    if (!stored.p)
        return -E_NOMEM;
    p->cost += parse_cost(r, stored);
    buf_clear(out);
    const int rc = protobuf_put_item(r, out, r->resource, stored, item->revision,
                                     is_sent_in_place(v) && !r->redacts ? &gap : NULL);
    item->bytes = buf_str(out);
    item->gap_at = (uint32_t)(item->bytes.n - gap.bytes_after);
    item->text_at = gap.text.n ? (uint32_t)(gap.text.p - stored.p) : 0;
    item->text_size = (uint32_t)gap.text.n;
    return rc;
}

/* Its bytes are valid until the next call. */
static struct item item_of(struct paced *p, struct store_value *v, int64_t revision)
{
    struct api_request *r = p->request;
    struct item item = {.stored_revision = v->mod_revision,
                        .revision = revision,
                        .as = r->accept.form == FORM_PARTIAL ? NULL : r->resource};
    struct list_items *all = items_of(r->api);
    struct map *map = !all || r->redacts ? NULL : item.as ? &all->whole : &all->partial;
    struct item *kept = map ? map_get(map, store_value_key(v)) : NULL;
    p->cost += 4 * PACER_VISIT_COST;
    if (kept && kept->stored_revision == v->mod_revision && kept->revision == revision &&
        kept->as == item.as)
        return *kept;
    if (!all || encode(p, v, &all->scratch, &item) < 0) {
        p->out.failed = true;
        return (struct item){.bytes = STR("")};
    }
    kept = map ? arena_alloc(&all->arena, sizeof *kept + item.bytes.n) : NULL;
    if (kept && map_set(map, store_value_key(v), kept, NULL) == 0) {
        *kept = item;
        kept->bytes.p = memcpy(kept + 1, item.bytes.p, item.bytes.n);
    }
    return item;
}

static struct str gap_text(const struct item *item, const struct store_value *v)
{
    return item->text_size ? str_make(store_value_bytes(v).p + item->text_at, item->text_size)
                           : STR("");
}

static size_t size_of(const struct item *item, const struct store_value *v)
{
    return item->bytes.n + base64_decoded_size(gap_text(item, v));
}

size_t list_item_protobuf_size(struct paced *p, struct store_value *v)
{
    const struct item item = item_of(p, v, v->mod_revision);
    return size_of(&item, v);
}

static void put_item(struct paced *p, struct item item, struct store_value *v)
{
    buf_append(&p->out, item.bytes.p, item.gap_at);
    if (item.text_size)
        paced_insert(p, (struct paced_text){v, gap_text(&item, v), true});
    buf_append(&p->out, item.bytes.p + item.gap_at, item.bytes.n - item.gap_at);
}

static void put_enveloped(struct paced *p, const char *event, struct store_value *v,
                          int64_t revision)
{
    const struct schema_resource *res = p->request->resource;
    const bool partial = p->request->accept.form == FORM_PARTIAL;
    const struct item item = item_of(p, v, revision);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const char *kind =
        partial ? "PartialObjectMetadata" : schema_resource_kind(schema_resource_main(res));
    const char *version =
        partial ? "meta.k8s.io/v1"
                : group_version(&a, schema_resource_group(res), schema_resource_version(res));
    if (a.failed || protobuf_encode_object_head(event, str_of(version), str_of(kind),
                                                size_of(&item, v), &p->out) < 0)
        p->out.failed = true;
    put_item(p, item, v);
    protobuf_encode_list_end(&p->out);
}

/* ---- any form ---- */

/* Then its cost is that of sending it. Nothing of the core group is converted. */
static bool is_copied(const struct api_request *r)
{
    return r->accept.form == FORM_OBJECT && !r->redacts &&
           (!r->url.group.n || !object_converted(r->resource));
}

static void put_json(struct paced *p, struct store_value *v, int64_t revision, bool in_list)
{
    struct api_request *r = p->request;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct str stored = store_value_text(v, &a);
    const bool copied = is_copied(r);
    const struct str first =
        str_make(stored.p, copied && is_sent_in_place(v) ? OBJECT_PREFIX_SIZE : stored.n);
    if (!stored.p || (in_list ? form_list_item(r, &p->out, r->resource, first, revision)
                              : form_write(r, &p->out, r->resource, first, revision, false)) < 0) {
        p->out.failed = true;
        return;
    }
    p->cost += copied ? 0 : parse_cost(r, stored);
    if (first.n < stored.n)
        paced_insert(
            p, (struct paced_text){v, str_make(stored.p + first.n, stored.n - first.n), false});
}

void list_item_write(struct paced *p, struct store_value *v)
{
    struct api_request *r = p->request;
    if (r->accept.media == MEDIA_PROTOBUF)
        put_item(p, item_of(p, v, v->mod_revision), v);
    else if (!is_copied(r) || is_sent_in_place(v))
        put_json(p, v, v->mod_revision, true);
    else if (form_list_value(r, &p->out, v) < 0)
        p->out.failed = true;
}

void list_item_write_object(struct paced *p, struct store_value *v)
{
    if (p->request->accept.media == MEDIA_PROTOBUF) {
        put_enveloped(p, NULL, v, v->mod_revision);
        return;
    }
    put_json(p, v, v->mod_revision, false);
    buf_putc(&p->out, '\n');
}

void list_item_write_event(struct paced *p, const char *type, struct store_value *v,
                           int64_t revision)
{
    if (p->request->accept.media == MEDIA_PROTOBUF) {
        put_enveloped(p, type, v, revision);
        return;
    }
    buf_puts(&p->out, "{\"type\":");
    json_write_string(&p->out, str_of(type));
    buf_puts(&p->out, ",\"object\":");
    put_json(p, v, revision, false);
    buf_puts(&p->out, "}\n");
}
