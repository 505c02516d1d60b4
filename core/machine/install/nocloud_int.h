/* What the files of nocloud.h share. */
#ifndef INSTALL_NOCLOUD_INT_H
#define INSTALL_NOCLOUD_INT_H

#include "machine/config/config.h"
#include "machine/install/nocloud.h"

/* Adds a line of printable characters. */
void nocloud_note(struct buf *notes, const char *format, ...) PRINTF_LIKE(2, 3);
/* Adds a note that names the object's members, if it has any. */
void nocloud_note_ignored(struct buf *notes, const char *where, const struct json *object);

/* Translates network-config of version 1 or 2, and takes its tree apart. `mapped` gets the lists
 * `dns` and `search`, and as `interfaces` the entries of keelson.yaml's network.interfaces by their
 * names in network-config. Bonds and VLANs refer to those names. No value is validated. */
int nocloud_network(struct arena *a, struct json *root, struct json *mapped, struct buf *notes,
                    struct err *err) MUST_CHECK;

/* Whether a keelson.yaml configures interfaces itself. */
bool nocloud_has_interfaces(const struct json *root);
/* Adds what is usable of `mapped` to root, a valid keelson.yaml, whose own keys take precedence.
 * Fails if the node would not get its IP address as `mapped` says. */
int nocloud_merge(struct arena *a, struct json *mapped, struct json *root, struct config *scratch,
                  struct buf *notes, struct err *err) MUST_CHECK;

#endif
