/*
 * The values of annotations that users set and that our components act on, also in templates.
 * docs/reference/extensions.md lists them.
 *
 * Earlier releases accepted any value. So one that the stored object already has is not checked,
 * and one that a controller or a kubelet copies from elsewhere only gets a warning. Whoever reads
 * an annotation must therefore still cope with a bad value.
 */
#ifndef API_KINDS_ANNOTATION_VALUES_H
#define API_KINDS_ANNOTATION_VALUES_H

#include "controlplane/api/write.h"

void annotation_values_validate(struct write *w);

#endif
