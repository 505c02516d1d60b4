/*
 * See list_text.h. For YAML and indented JSON, each part is completed to a document in which it has
 * the right depth, and what was added is cut from the output again.
 */
#include "controlplane/api/verbs/list_text.h"

#include "controlplane/api/verbs/list_items.h"
#include "lib/codec/yaml/yaml.h"

static bool is_yaml(const struct paced *p)
{
    return p->request->accept.media == MEDIA_YAML;
}

static bool is_compact(const struct paced *p)
{
    return !is_yaml(p) && !p->request->accept.pretty;
}

static void reformat(struct paced *p, struct buf *document, struct str before, struct str after)
{
    struct arena a CLEANUP_ARENA;
    struct json *tree;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    p->cost += buf_len(document) * PACER_PARSE_COST;
    if (document->failed ||
        json_parse(&a, buf_str(document), &json_options_trusted, &tree, NULL) < 0) {
        p->out.failed = true;
        return;
    }
    buf_clear(document);
    (is_yaml(p) ? yaml_write : json_write_pretty)(document, tree);
    const struct str text = buf_str(document);
    if (document->failed || !str_starts(text, before) || !str_ends(text, after))
        p->out.failed = true;
    else
        buf_append(&p->out, text.p + before.n, text.n - before.n - after.n);
}

void list_text_head(struct paced *p, const struct list_meta *meta)
{
    struct api_request *r = p->request;
    struct buf document CLEANUP_BUF;
    buf_init(&document, LIMIT_REQUEST_ARENA);
    if (form_list_head(r, is_compact(p) ? &p->out : &document, r->resource, meta->revision,
                       meta->next, meta->remaining) < 0)
        p->out.failed = true;
    if (is_compact(p))
        return;
    buf_puts(&document, "]}");
    reformat(p, &document, STR(""), is_yaml(p) ? STR(" []\n") : STR("]\n}"));
}

void list_text_item(struct paced *p, struct store_value *v, bool first)
{
    if (is_yaml(p) == first)
        buf_putc(&p->out, first ? '\n' : ',');
    if (is_compact(p)) {
        list_item_write(p, v);
        return;
    }
    struct buf document CLEANUP_BUF;
    buf_init(&document, LIMIT_REQUEST_ARENA);
    p->cost += (size_t)v->size * PACER_PARSE_COST;
    buf_puts(&document, is_yaml(p) ? "[" : "[[");
    if (form_list_value(p->request, &document, v) < 0)
        document.failed = true;
    buf_puts(&document, is_yaml(p) ? "]" : "]]");
    if (is_yaml(p))
        reformat(p, &document, STR(""), STR(""));
    else
        reformat(p, &document, STR("[\n  ["), STR("\n  ]\n]"));
}

void list_text_end(struct paced *p, bool empty)
{
    if (is_compact(p))
        buf_puts(&p->out, "]}\n");
    else if (is_yaml(p))
        buf_puts(&p->out, empty ? " []\n" : "");
    else
        buf_puts(&p->out, empty ? "]\n}\n" : "\n  ]\n}\n");
}
