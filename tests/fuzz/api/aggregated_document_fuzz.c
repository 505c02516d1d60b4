/* Whatever an aggregated server publishes, the documents that include it are valid JSON. */
#include "controlplane/api/aggregate/resource_list.h"
#include "controlplane/api/aggregate/swagger.h"
#include "lib/base/assert.h"
#include "lib/base/limits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_json(const struct buf *text)
{
    CLEANUP_ARENA struct arena a = {.cap_bytes = LIMIT_REQUEST_ARENA};
    struct json *tree;
    ASSERT(text->failed || json_parse(&a, buf_str(text), NULL, &tree, NULL) != -E_SYNTAX);
}

static void check_openapi(const struct swagger *s, enum openapi_document document)
{
    CLEANUP_BUF struct buf out;
    struct map written = {0};
    struct openapi_writer w = {.document = document, .out = &out, .written = &written};
    buf_init(&out, SWAGGER_BYTES);
    buf_putc(&out, '{');
    if (swagger_put_paths(s, &w) == 0 && swagger_put_definitions(s, &w) == 0) {
        buf_putc(&out, '}');
        check_json(&out);
    }
    map_done(&written, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct schema_group_version gv = {"g", "v1"};
    CLEANUP_BUF struct buf out;
    struct swagger *s = NULL;
    struct err err = {0};
    buf_init(&out, SWAGGER_BYTES);
    if (resource_list_convert(str_make(data, size), gv, &out, &err) == 0)
        check_json(&out);
    if (swagger_new(str_make(data, size), gv, &s, &err) == 0 && s) {
        check_openapi(s, OPENAPI_V2_JSON);
        check_openapi(s, OPENAPI_V3_JSON);
    }
    swagger_unref(s);
    return 0;
}
