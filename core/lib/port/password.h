/* Hashes as htpasswd writes them: bcrypt, $apr1$, {SHA}, and crypt's $1$, $5$ and $6$. */
#ifndef PORT_PASSWORD_H
#define PORT_PASSWORD_H

#include <stdbool.h>

enum { PASSWORD_BYTES = 256, PASSWORD_MOST_MS = 256 };

/* About how long one check takes. 0: a form that is not known, or dearer than PASSWORD_MOST_MS. */
unsigned password_cost_ms(const char *hash);
/* False also where the cost is 0. */
bool password_matches(const char *hash, const char *password);

#endif
