/* lib/port/disk_space.h and lib/port/volume_copy_call.h as messages. See runtime_msg.h. */
#include "lib/ipc/runtime_msg.h"

enum { SPACE_NUMBERS = sizeof(struct disk_space) / sizeof(int64_t) };

void runtime_put_disk_request(struct buf *out, const struct disk_space_request *request)
{
    runtime_put_cstr(out, RT_PATH, request->directory);
    if (!request->grants_unknown)
        runtime_put(out, RT_CONTENT, request->grants);
    field_put_u64(out, RT_FREE, (uint64_t)request->keep[DISK_BYTES]);
    field_put_u64(out, RT_INDEX, (uint64_t)request->keep[DISK_INODES]);
    field_put_u64(out, RT_SIZE, (uint64_t)request->min_host_bytes);
}

static int64_t get_amount(const struct imsg_in *m, uint8_t tag)
{
    const uint64_t amount = runtime_get_u64(m, tag, 0);
    return amount < INT64_MAX / 2 ? (int64_t)amount : INT64_MAX / 2;
}

int runtime_get_disk_request(struct arena *a, const struct imsg_in *m,
                             struct disk_space_request *ret_request)
{
    struct disk_space_request request = {.grants = STR(""),
                                         .keep = {get_amount(m, RT_FREE), get_amount(m, RT_INDEX)},
                                         .min_host_bytes = get_amount(m, RT_SIZE)};
    request.grants_unknown = !imsg_get(m, RT_CONTENT, &request.grants);
    const int rc = field_all_whole(request.grants)
                       ? runtime_get_cstr(a, m, RT_PATH, &request.directory)
                       : -E_SYNTAX;
    if (rc == 0)
        *ret_request = request;
    return rc;
}

void runtime_put_disk_space(struct buf *out, const struct disk_space *space)
{
    int64_t numbers[SPACE_NUMBERS];
    unsigned char bytes[sizeof numbers];
    memcpy(numbers, space, sizeof numbers);
    for (size_t i = 0; i < SPACE_NUMBERS; i++)
        put_le(bytes + 8 * i, (uint64_t)numbers[i], 8);
    runtime_put(out, RT_USAGE, str_make(bytes, sizeof bytes));
}

int runtime_get_disk_space(const struct imsg_in *m, struct disk_space *ret_space)
{
    int64_t numbers[SPACE_NUMBERS];
    struct str bytes;
    if (!imsg_get(m, RT_USAGE, &bytes) || bytes.n != sizeof numbers)
        return -E_SYNTAX;
    for (size_t i = 0; i < SPACE_NUMBERS; i++)
        numbers[i] = (int64_t)get_le(bytes.p + 8 * i, 8);
    memcpy(ret_space, numbers, sizeof numbers);
    return 0;
}

void runtime_put_volume_copy(struct buf *out, const struct volume_copy_call *call)
{
    field_put_u64(out, RT_KIND, call->action);
    runtime_put_cstr(out, RT_ID, call->id);
    runtime_put_list(out, RT_SOURCE, call->sources);
    field_put_u64(out, RT_FLAGS, call->never_used);
    runtime_put_cstr(out, RT_NAME, call->clone);
    field_put_u64(out, RT_MODE, call->encrypt);
    field_put_u64(out, RT_FREE, (uint64_t)call->keep[DISK_BYTES]);
    field_put_u64(out, RT_INDEX, (uint64_t)call->keep[DISK_INODES]);
    runtime_put_list(out, RT_UID, call->pods);
    field_put_u64(out, RT_TIMEOUT, call->max_pause_ms);
    runtime_put_cstr(out, RT_PATH, call->directory);
    runtime_put_list(out, RT_ENTRY, call->kept);
}

int runtime_get_volume_copy(struct arena *a, const struct imsg_in *m,
                            struct volume_copy_call *ret_call)
{
    const uint64_t action = runtime_get_u64(m, RT_KIND, UINT64_MAX);
    struct volume_copy_call call = {.never_used = runtime_get_u64(m, RT_FLAGS, 0),
                                    .encrypt = runtime_get_u64(m, RT_MODE, 0),
                                    .keep = {get_amount(m, RT_FREE), get_amount(m, RT_INDEX)},
                                    .max_pause_ms = (uint32_t)runtime_get_u64(m, RT_TIMEOUT, 0)};
    int rc = action > VOLUME_COPY_SWEEP ? -E_SYNTAX : runtime_get_cstr(a, m, RT_ID, &call.id);
    if (rc < 0 || (rc = runtime_get_list(a, m, RT_SOURCE, &call.sources)) < 0 ||
        (rc = runtime_get_cstr(a, m, RT_NAME, &call.clone)) < 0 ||
        (rc = runtime_get_list(a, m, RT_UID, &call.pods)) < 0 ||
        (rc = runtime_get_cstr(a, m, RT_PATH, &call.directory)) < 0 ||
        (rc = runtime_get_list(a, m, RT_ENTRY, &call.kept)) < 0)
        return rc;
    call.action = (enum volume_copy_action)action;
    *ret_call = call;
    return 0;
}
