/* A list in JSON, indented JSON or YAML, written one item at a time. Failures set p->out.failed. */
#ifndef API_VERBS_LIST_TEXT_H
#define API_VERBS_LIST_TEXT_H

#include "controlplane/api/pacer.h"
#include "controlplane/api/reply.h"

void list_text_head(struct paced *p, const struct list_meta *meta);
void list_text_item(struct paced *p, struct store_value *v, bool first);
void list_text_end(struct paced *p, bool empty);

#endif
