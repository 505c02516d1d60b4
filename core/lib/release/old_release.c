/* See old_release.h. */
#include "lib/release/old_release.h"

#include "lib/release/version.h"

bool old_release_is_before_0_5(struct str version_text, bool if_malformed)
{
    static const struct release_version first = {.minor = 5, .prerelease = "0"};
    struct release_version version;
    if (release_version_parse(version_text, &version, NULL) < 0)
        return if_malformed;
    return release_version_compare(&version, &first) < 0;
}
