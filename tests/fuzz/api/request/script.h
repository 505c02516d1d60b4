/*
 * The input of api_request_fuzz, one step per line:
 *
 *   METHOD TARGET FORMAT USER BODY
 *   WAIT SECONDS
 *
 * A `*` in TARGET stands for each of the first few objects of that collection. BODY is JSON, which
 * gets its apiVersion and kind from TARGET and is converted to FORMAT; any other text is sent as it
 * is. A leading `+` marks a line that the mutator has added and may remove again.
 */
#ifndef TESTS_FUZZ_API_REQUEST_SCRIPT_H
#define TESTS_FUZZ_API_REQUEST_SCRIPT_H

#include "kube/schema/schema.h"

enum { SCRIPT_STEPS_MAX = 32 };

struct step {
    struct str method, target, format, user, body;
    bool added;
};

struct script {
    struct step steps[SCRIPT_STEPS_MAX];
    size_t count;
};

void script_parse(struct str text, struct script *ret_script);
void script_write(struct buf *out, const struct script *s);
/* The target without its query. */
struct str step_path(const struct step *s);
/* NULL unless the target names a built-in resource. */
const struct schema_resource *step_resource(struct arena *a, const struct step *s);
/* NULL if the body has no built-in type. */
const struct schema_type *step_body_type(struct arena *a, const struct step *s);

#endif
