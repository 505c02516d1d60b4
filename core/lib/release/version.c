/* See version.h. */
#include "lib/release/version.h"

static bool is_number(struct str s)
{
    for (size_t i = 0; i < s.n; i++)
        if (s.p[i] < '0' || s.p[i] > '9')
            return false;
    return s.n > 0;
}

static bool has_leading_zero(struct str s)
{
    return is_number(s) && s.n > 1 && s.p[0] == '0';
}

static bool take_number(struct str *rest, uint32_t *ret_number)
{
    struct str part;
    uint64_t value;
    if (!str_split(rest, '.', &part) || !is_number(part) || has_leading_zero(part) ||
        str_to_u64(part, &value) < 0 || value > INT32_MAX)
        return false;
    *ret_number = (uint32_t)value;
    return true;
}

static bool is_prerelease(struct str rest)
{
    for (size_t i = 0; i < rest.n; i++)
        if (!rest.p[i] || !strchr("abcdefghijklmnopqrstuvwxyz0123456789.-", rest.p[i]))
            return false;
    if (str_ends(rest, STR("-")))
        return false;
    for (struct str part; str_split(&rest, '.', &part);)
        if (!part.n || has_leading_zero(part))
            return false;
    return true;
}

int release_version_parse(struct str text, struct release_version *ret_version, struct err *err)
{
    struct release_version v = {0};
    ptrdiff_t dash = str_find_byte(text, '-');
    struct str numbers = dash < 0 ? text : str_make(text.p, (size_t)dash);
    bool valid = text.n < VERSION_TEXT_BYTES && take_number(&numbers, &v.major) &&
                 take_number(&numbers, &v.minor) && take_number(&numbers, &v.patch) && !numbers.p;
    if (valid && dash >= 0) {
        struct str prerelease = str_make(text.p + dash + 1, text.n - (size_t)dash - 1);
        valid =
            is_prerelease(prerelease) && str_copy(v.prerelease, sizeof v.prerelease, prerelease);
    }
    if (!valid)
        return err_set(err, E_INVALID,
                       "must be a version such as 1.2.3 or 1.2.3-rc.1, in lower case, without a "
                       "leading v, and at most %d characters long",
                       VERSION_TEXT_BYTES - 1);
    *ret_version = v;
    return 0;
}

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_identifiers(struct str a, struct str b)
{
    if (is_number(a) != is_number(b))
        return is_number(a) ? -1 : 1;
    if (is_number(a) && a.n != b.n)
        return compare_numbers(a.n, b.n);
    int order = memcmp(a.p, b.p, a.n < b.n ? a.n : b.n);
    return order ? order : compare_numbers(a.n, b.n);
}

int release_version_compare(const struct release_version *a, const struct release_version *b)
{
    int order = compare_numbers(a->major, b->major);
    order = order ? order : compare_numbers(a->minor, b->minor);
    order = order ? order : compare_numbers(a->patch, b->patch);
    order = order ? order : compare_numbers(!a->prerelease[0], !b->prerelease[0]);
    struct str rest_a = str_of(a->prerelease), rest_b = str_of(b->prerelease), part_a, part_b;
    while (!order && (rest_a.p || rest_b.p)) {
        bool more_a = str_split(&rest_a, '.', &part_a), more_b = str_split(&rest_b, '.', &part_b);
        order = more_a && more_b ? compare_identifiers(part_a, part_b) : more_a - more_b;
    }
    return order;
}

int release_version_check_skew(const struct release_version *a, const struct release_version *b,
                               struct err *err)
{
    const struct release_version *older = release_version_compare(a, b) < 0 ? a : b;
    const struct release_version *newer = older == a ? b : a;
    if (older->major == newer->major ? newer->minor - older->minor <= 1
                                     : newer->major - older->major == 1 && newer->minor == 0)
        return 0;
    return err_set(err, E_INVALID,
                   "%u.%u and %u.%u are more than one minor version apart: go through each minor "
                   "version in between",
                   older->major, older->minor, newer->major, newer->minor);
}
