/* Answers: objects and lists in the form that the client asked for. */
#ifndef API_REPLY_H
#define API_REPLY_H

#include "controlplane/api/request.h"

/* Sets r->accept; false: nothing acceptable. */
bool accept_parse(struct api_request *r, bool is_resource);
int accept_check_table(struct api_request *r); /* its option includeObject; nonzero: answered */
enum { REPLY_LARGE_BYTES = 128 * 1024, REPLY_LENGTH_LARGE = -2 };
/* length -1: not known; REPLY_LENGTH_LARGE: only that it is REPLY_LARGE_BYTES or more. */
bool reply_head(struct api_request *r, int status, const char *content_type, int64_t length);
void reply_bytes(struct api_request *r, int status, const char *content_type,
                 struct str bytes); /* and ends */
void reply_tree(struct api_request *r, int status,
                const struct json *tree); /* JSON, YAML or pretty; ends */
/* An object of the path's resource that is not stored (a Scale), as itself or as a Table; ends. */
void reply_view(struct api_request *r, const struct json *view);
/* An object in stored form at a revision, as the client asked for it; ends. */
void reply_stored(struct api_request *r, int status, const struct schema_resource *res,
                  struct str stored, int64_t revision);
/* Appends the object in the form asked for. item: without kind and apiVersion where upstream leaves
 * them out (JSON lists). */
int form_write(struct api_request *r, struct buf *out, const struct schema_resource *res,
               struct str stored, int64_t revision, bool item);
/* Whether the objects of a list or watch go to reply_pass_stored instead of into the body. */
bool reply_takes_stored(const struct api_request *r);
/* Returns as ops->body does. */
int64_t reply_pass_stored(struct api_request *r, struct store_value *v, int64_t revision, bool deleted);
const char *reply_content_type(const struct api_request *r);
/* The head of a list in the form asked for, up to and with the bracket that opens its items. */
int form_list_head(struct api_request *r, struct buf *out, const struct schema_resource *res,
                   int64_t revision, const char *next, int64_t remaining);
/* The same for a Table whose columns depend on the query. columns NULL: -E_NOMEM. */
int form_table_head(struct api_request *r, struct buf *out, const struct json *columns);
/* One item of it (without a comma). */
int form_list_item(struct api_request *r, struct buf *out, const struct schema_resource *res,
                   struct str stored, int64_t revision);
/* The same for a stored object of the request's resource. */
int form_list_value(struct api_request *r, struct buf *out, const struct store_value *v);
/* Closes and sends a list of what is not stored: its head (none in protobuf) and items. Ends. */
void reply_made_list(struct api_request *r, struct buf *list);
/* Text that names the form, for caching what was written: "json", "table/v1/None" ... */
const char *form_name(const struct api_request *r);

/* ---- reply_protobuf.c: -E_UNSUPPORTED for a kind that has no protobuf, -E_NOMEM ---- */
struct list_meta {
    int64_t revision;
    const char *next;  /* NULL: none */
    int64_t remaining; /* -1: not known */
};
int protobuf_put_tree(struct buf *out, const struct json *tree) MUST_CHECK;
int protobuf_put_stored(const struct api_request *r, struct buf *out,
                        const struct schema_resource *res, struct str stored,
                        int64_t revision) MUST_CHECK;
struct protobuf_gap;
int protobuf_put_item(const struct api_request *r, struct buf *out,
                      const struct schema_resource *res, struct str stored,
                      int64_t revision, struct protobuf_gap *gap) MUST_CHECK;
int protobuf_put_list_head(struct api_request *r, struct buf *out, const struct list_meta *meta,
                           size_t item_bytes) MUST_CHECK;
void protobuf_reply_list(struct api_request *r, const struct list_meta *meta, struct str items);
int protobuf_put_event(struct buf *out, const char *type, const struct json *tree) MUST_CHECK;
int protobuf_put_stored_event(const struct api_request *r, struct buf *out, const char *type,
                              const struct schema_resource *res, struct str stored,
                              int64_t revision) MUST_CHECK;

#endif
