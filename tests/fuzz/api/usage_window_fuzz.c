/* Every accepted window is aligned and bounded, whatever the clock says. */
#include "controlplane/api/usage/window.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const int64_t clocks_s[] = {0, 1798761599, 1798761600, 9000000000};
    for (size_t i = 0; i < sizeof clocks_s / sizeof clocks_s[0]; i++) {
        struct usage_window w;
        if (usage_window_parse(str_make(data, size), clocks_s[i], &w, NULL) < 0)
            continue;
        ASSERT(w.start_s < w.end_s && w.end_s <= clocks_s[i] + USAGE_MINUTE_S);
        ASSERT(w.start_s % w.step_s == 0 && w.end_s % USAGE_MINUTE_S == 0);
        ASSERT(usage_window_points(&w) <= USAGE_POINTS_MAX);
    }
    return 0;
}
