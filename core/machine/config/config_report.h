/* What commands tell their users about keelson.yaml. */
#ifndef CONFIG_CONFIG_REPORT_H
#define CONFIG_CONFIG_REPORT_H

#include "machine/config/config_keys.h"

/* Like config_read_text, but goes on after a mistake, and adds each message as a key to the object
 * `mistakes`. A rule between keys is checked only if those are valid. ret_root gets the sections
 * without mistakes. Returns 1 if `c` is that of those sections, else 0; it fails only if the text
 * is not YAML. */
int config_read_mistakes(struct arena *a, const char *file, struct str text, struct config *c,
                         struct json *mistakes, struct json **ret_root, struct err *err) MUST_CHECK;

/* The key's path in earlier releases, which also differs when an enclosing key was renamed. */
void config_former_path(const struct config_key *k, struct buf *out);

#endif
