/*
 * A CSI driver's responses and error messages. Checked: what goes into the API is valid there, and
 * a message never shows a secret that it repeats.
 */
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/codec/names.h"
#include "lib/codec/utf8.h"
#include "node/kubelet/csi/messages.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_info(struct arena *a, struct str response)
{
    struct json *info;
    if (csi_info_decode(a, response, &info, NULL) < 0)
        return;
    struct str id = json_path_str(info, "nodeID");
    ASSERT(id.n > 0 && id.n <= CSI_NODE_ID_MAX_BYTES && utf8_valid(id));
    ASSERT(json_path_i64(info, "count", 1) > 0 && json_path_i64(info, "count", 1) <= INT32_MAX);
    for (const struct json *l = json_first(json_get(info, "labels")); l; l = l->next)
        ASSERT(!names_qualified(l->key) && !names_label_value(json_str(l)));
}

static void check_stats(struct str response)
{
    struct csi_stats s;
    struct err text;
    csi_text_sanitize(csi_stats_decode(response, &s), NULL, &text);
    ASSERT(utf8_valid(str_of(text.text)));
    ASSERT(s.usage.size_bytes >= 0 && s.usage.size_bytes - s.usage.free_bytes >= 0);
    ASSERT(s.usage.available_bytes >= 0 && s.usage.inodes - s.usage.inodes_free >= 0);
}

static void check_message(struct arena *a, struct str message)
{
    struct json *secrets = json_new(a, JSON_ARRAY);
    struct err text;
    json_append(a, secrets, json_new_cstr(a, "pa55word-1234"));
    json_append(a, secrets, json_new_cstr(a, "k3y5\n"));
    csi_text_sanitize(message, secrets, &text);
    ASSERT(utf8_valid(str_of(text.text)) && !strchr(text.text, '\n'));
    ASSERT(!strstr(text.text, "pa55word") && !strstr(text.text, "k3y5"));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena a CLEANUP_ARENA;
    struct str bytes = str_make(data, size);
    arena_init(&a, LIMIT_REQUEST_ARENA);
    check_info(&a, bytes);
    check_stats(bytes);
    check_message(&a, bytes);
    (void)csi_capabilities_decode(bytes);
    ASSERT(!csi_driver_name_valid(bytes) || str_find_byte(bytes, '/') < 0);
    return 0;
}
