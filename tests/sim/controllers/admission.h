/*
 * Large CRDs, policies, and a webhook that is down. One policy rejects all default objects, and one
 * of those is missing.
 *
 * Invariant: no member ever accepts a request that these forbid.
 */
#ifndef TESTS_SIM_CONTROLLERS_ADMISSION_H
#define TESTS_SIM_CONTROLLERS_ADMISSION_H

#define SECRETS_API        "/api/v1/namespaces/full/secrets"
#define WIDGETS_API(group) "/apis/g" group ".example.com/v1/namespaces/full/widgets"

enum { CRDS = 3, CRD_FIELDS = 300 };

void admission_install(void);
void admission_probe(void); /* one forbidden request */
/* Each member rejects each forbidden request. The missing default object is reported, and is
 * restored once its policy is unbound. */
void admission_finish(void);

#endif
