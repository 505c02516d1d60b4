/* See suggestion.h. */
#include "lib/base/suggestion.h"

#include "lib/base/str_buffer.h"

enum { FAR = 100 };

/* The edits that turn one into the other, or FAR if that is more than `max`. A swap is one edit. */
static unsigned distance(struct str a, struct str b, unsigned max)
{
    static const uint8_t steps[][2] = {{1, 1}, {1, 0}, {0, 1}, {2, 2}};
    unsigned best = FAR;
    while (a.n && b.n && (a.p[0] | ' ') == (b.p[0] | ' ')) {
        a = str_make(a.p + 1, a.n - 1);
        b = str_make(b.p + 1, b.n - 1);
    }
    if (!a.n && !b.n)
        return 0;
    const bool swapped = a.n > 1 && b.n > 1 && a.p[0] == b.p[1] && a.p[1] == b.p[0];
    for (size_t i = 0; max && i < 3u + swapped; i++) {
        const size_t x = steps[i][0], y = steps[i][1];
        if (x > a.n || y > b.n)
            continue;
        const unsigned d =
            1 + distance(str_make(a.p + x, a.n - x), str_make(b.p + y, b.n - y), max - 1);
        best = d < best ? d : best;
    }
    return best;
}

void suggestion_offer(struct suggestion *s, const char *word, const char *shown)
{
    const size_t dashes = strspn(word, "-"), letters = strlen(word) - dashes;
    unsigned d = distance(s->typed, str_of(word), letters > 4 ? 2 : 1);
    if (d > 1 && s->typed.n > dashes + 1 && str_starts(str_of(word), s->typed))
        d = 1;
    if (d == FAR || (s->text[0] && d > s->distance))
        return;
    if (d < s->distance)
        s->text[0] = 0;
    s->distance = d;
    str_shorten_append(s->text, sizeof s->text, "%s '%s'", s->text[0] ? " or" : "; did you mean",
                       shown);
}

const char *suggestion_text(struct suggestion *s)
{
    if (s->text[0])
        str_shorten_append(s->text, sizeof s->text, "?");
    return s->text;
}
