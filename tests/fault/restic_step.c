/* restic_step DATA_DIRECTORY ARGUMENTS: runs one step of machine/init/operations/restic.h without a
 * node. Prints its result, or {code, error}. */
#include <stdio.h>

#include "machine/init/operations/restic.h"

int main(int argc, char **argv)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf out;
    struct json *arguments;
    struct err err = {0};
    arena_init(&a, 64 << 20);
    buf_init(&out, 8 << 20);
    if (argc != 3 || json_parse(&a, str_of(argv[2]), NULL, &arguments, &err) < 0)
        return 2;
    struct operation_call call = {.arena = &a,
                                  .arguments = arguments,
                                  .input_fd = -1,
                                  .data_dir = argv[1],
                                  .result = json_new(&a, JSON_OBJECT)};
    const int rc = operation_restic(&call, &err);
    if (rc < 0) {
        json_set_cstr(&a, call.result, "code", err_text(rc));
        json_set_cstr(&a, call.result, "error", err.text);
    }
    json_write(&out, call.result);
    return puts(buf_cstr(&out)) < 0;
}
