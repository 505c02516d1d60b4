/* The role control as it is, but for the disk thread of its store, and without the backups, whose
 * thread would not follow the simulated clock. */
#include "aging.h"
#include "api/api.h"

static void record_proxy_identity(struct api *api, struct str cert_pem, struct str key_pem,
                                  struct str ca_pem)
{
    struct cert_info info;
    if (cert_parse(cert_pem, &info, NULL) < 0)
        fail("the front proxy's certificate is malformed");
    world.current->proxy_until_s = info.not_after_s;
    world.current->proxy_issuer_id = info.issuer_id;
    api_proxy_identity(api, cert_pem, key_pem, ca_pem);
}

#define api_proxy_identity record_proxy_identity
#define store_open         aging_store_open
#define backups_start      aging_backups_start
#include "main/control/control.c"

void aging_backups_start(struct backups *b, const struct backups_options *o)
{
    (void)b;
    (void)o;
}
