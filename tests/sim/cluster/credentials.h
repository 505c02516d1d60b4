/*
 * The procedures of docs/operate/certificates.md, service-account-tokens.md and access.md.
 *
 * Invariants: each member comes to refuse what was revoked, and then never trusts or publishes it
 * again. What was not revoked keeps working.
 */
#ifndef TESTS_SIM_CLUSTER_CREDENTIALS_H
#define TESTS_SIM_CLUSTER_CREDENTIALS_H

/* Issues what is later revoked, before the first backup, and starts the checks. */
void credentials_create(void);

void credentials_rotate_ca(void);
void credentials_rotate_keys(void);
void credentials_revoke_user(void);

unsigned credentials_revoked_cas(void); /* a join file from before a revocation is useless */
void credentials_check_revoked(void);   /* now, at one member */
const char *credentials_converged(void);

#endif
