/* See zone_files.h. */
#include "tests/unit/lib/codec/zone_files.h"

static void put(struct buf *out, int64_t v, int bytes)
{
    for (int i = bytes - 1; i >= 0; i--)
        buf_append_str(out, str_make(&(char){(char)((uint64_t)v >> (8 * i))}, 1));
}

static void header(struct buf *out, unsigned times, unsigned types)
{
    buf_append_str(out, STR("TZif2"));
    for (int i = 0; i < 15; i++)
        put(out, 0, 1);
    for (int i = 0; i < 3; i++)
        put(out, 0, 4);
    put(out, times, 4);
    put(out, types, 4);
    put(out, 4, 4);
}

static void type(struct buf *out, int32_t offset)
{
    put(out, offset, 4);
    put(out, 0, 2);
}

void test_zone_write(struct buf *out, const int64_t *times, const int32_t *offsets, unsigned count, const char *rule)
{
    header(out, 0, 1);
    type(out, 0);
    buf_append_str(out, STR("XXX\0"));
    header(out, count, count + 1);
    for (unsigned i = 0; i < count; i++)
        put(out, times[i], 8);
    for (unsigned i = 0; i < count; i++)
        put(out, i + 1, 1);
    for (unsigned i = 0; i <= count; i++)
        type(out, offsets[i]);
    buf_append_str(out, STR("XXX\0"));
    buf_printf(out, "\n%s\n", rule);
}

static int read_zone(void *ctx, struct str name, struct buf *out)
{
    static const struct {
        const char *name, *rule;
    } all[] = {
        {"Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3"},
        {"Europe/Dublin", "IST-1GMT0,M10.5.0,M3.5.0/1"},
        {"Australia/Lord_Howe", "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0"},
        {"America/Nuuk", "<-02>2<-01>,M3.5.0/-1,M10.5.0/0"},
        {"Asia/Kolkata", "IST-5:30"},
        {"Broken/Zone", "CET-1CEST,M3.5"},
    };
    (void)ctx;
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        if (str_is(name, all[i].name)) {
            test_zone_write(out, NULL, &(int32_t){0}, 0, all[i].rule);
            return 0;
        }
    return -E_NOT_FOUND;
}

const struct zone_files test_zones = {.read = read_zone};
