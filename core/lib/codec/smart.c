/* See smart.h. */
#include "lib/codec/smart.h"

#include <inttypes.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/little_endian.h"

/* A flag outweighs all counters, and the sum stays exact in JSON. */
#define FLAG_SEVERITY (INT64_C(1) << 40)

static void add_flag(struct smart_warnings *w, const char *text)
{
    str_shorten_append(w->text, sizeof w->text, "%s%s", w->text[0] ? "; " : "", text);
    w->severity += FLAG_SEVERITY;
}

static void add_counter(struct smart_warnings *w, const char *name, uint64_t count)
{
    if (!count)
        return;
    str_shorten_append(w->text, sizeof w->text, "%s%s: %" PRIu64, w->text[0] ? "; " : "", name,
                       count);
    w->severity += (int64_t)(count < UINT32_MAX ? count : UINT32_MAX);
}

void smart_add_nvme_log(struct smart_warnings *w, const uint8_t log[SMART_PAGE_BYTES])
{
    enum { AT_CRITICAL_WARNING = 0, AT_PERCENTAGE_USED = 5, AT_MEDIA_ERRORS = 160 };
    static const char *const critical_warnings[] = {
        [0] = "its spare blocks are below the threshold",
        [2] = "its reliability is degraded",
        [3] = "it has become read-only",
        [4] = "its power loss protection has failed",
        [5] = "its persistent memory is unreliable",
    };
    for (size_t bit = 0; bit < sizeof critical_warnings / sizeof critical_warnings[0]; bit++)
        if (critical_warnings[bit] && log[AT_CRITICAL_WARNING] >> bit & 1)
            add_flag(w, critical_warnings[bit]);
    if (log[AT_PERCENTAGE_USED] >= 100)
        add_flag(w, "its rated endurance is used up");
    add_counter(w, "media errors", le_get(log + AT_MEDIA_ERRORS, 8));
}

/* ---- ATA ---- */

enum { ATA_STATUS_FAILED = 0x01 | 0x20 }; /* ERROR, DEVICE FAULT */

static bool parse_descriptors(const uint8_t *p, size_t n, struct ata_registers *ret_registers)
{
    enum { FIRST = 8, ATA_STATUS_RETURN = 9, BYTES = 14 };
    for (size_t at = FIRST; at + BYTES <= n; at += 2u + p[at + 1])
        if (p[at] == ATA_STATUS_RETURN && !(p[at + 13] & ATA_STATUS_FAILED)) {
            *ret_registers = (struct ata_registers){p[at + 5], p[at + 9], p[at + 11]};
            return true;
        }
    return false;
}

bool smart_parse_ata_sense(struct str sense, struct ata_registers *ret_registers)
{
    enum { FIXED_FORMAT = 0x70, DESCRIPTOR_FORMAT = 0x72, MIN_BYTES = 14, HAS_REGISTERS = 0x1d };
    const uint8_t *p = (const uint8_t *)sense.p;
    const unsigned format = sense.n < MIN_BYTES ? 0 : p[0] & 0x7f;
    if (format == DESCRIPTOR_FORMAT)
        return parse_descriptors(p, sense.n, ret_registers);
    if (format != FIXED_FORMAT || p[12] || p[13] != HAS_REGISTERS || p[4] & ATA_STATUS_FAILED)
        return false;
    *ret_registers = (struct ata_registers){p[6], p[10], p[11]};
    return true;
}

bool smart_ata_is_asleep(struct ata_registers registers)
{
    enum { STANDBY_Z = 0x00, STANDBY_Y = 0x01, SPUN_DOWN_WITH_CACHE = 0x40 };
    return registers.count == STANDBY_Z || registers.count == STANDBY_Y ||
           registers.count == SPUN_DOWN_WITH_CACHE;
}

void smart_add_ata_status(struct smart_warnings *w, struct ata_registers registers)
{
    if (registers.lba_mid == 0xf4 && registers.lba_high == 0x2c)
        add_flag(w, "its SMART status is FAILED");
}

void smart_add_ata_attributes(struct smart_warnings *w, const uint8_t data[SMART_PAGE_BYTES],
                              bool rotational)
{
    enum { FIRST = 2, COUNT = 30, BYTES = 12, AT_RAW = 5 };
    static const struct {
        const char *name;
        uint8_t id;
        bool only_rotational; /* some SSDs count other things there */
    } counters[] = {{"reallocated sectors", 5, false},
                    {"uncorrectable errors", 187, false},
                    {"pending sectors", 197, false},
                    {"offline uncorrectable sectors", 198, true}};
    uint8_t sum = 0;
    for (size_t i = 0; i < SMART_PAGE_BYTES; i++)
        sum = (uint8_t)(sum + data[i]);
    for (size_t c = 0; sum == 0 && c < sizeof counters / sizeof counters[0]; c++)
        for (const uint8_t *p = data + FIRST; p < data + FIRST + (size_t)COUNT * BYTES; p += BYTES)
            if (p[0] == counters[c].id && (rotational || !counters[c].only_rotational)) {
                /* Vendors keep other data in the upper bytes. */
                add_counter(w, counters[c].name, le_get(p + AT_RAW, 2));
                break;
            }
}

/* ---- eMMC ---- */

/* 0, which means "not defined", also for other text. */
static unsigned hex_byte(struct str text)
{
    uint8_t value;
    text = str_trim(text);
    return text.n == 4 && str_starts(text, STR("0x")) &&
                   hex_decode(&value, 1, str_make(text.p + 2, 2)) == 0
               ? value
               : 0;
}

void smart_add_emmc(struct smart_warnings *w, struct str life_time, struct str pre_eol)
{
    enum { LAST_TENTH = 0x0a, EXCEEDED = 0x0b, WARNING = 2, URGENT = 3 };
    const unsigned reserve = hex_byte(pre_eol);
    unsigned life = 0;
    for (struct str word; life_time.n && str_split(&life_time, ' ', &word);)
        if (hex_byte(word) > life && hex_byte(word) <= EXCEEDED)
            life = hex_byte(word);
    if (life >= LAST_TENTH)
        add_flag(w, life == EXCEEDED ? "its estimated life time is exceeded"
                                     : "90% of its estimated life time is used");
    if (reserve == WARNING || reserve == URGENT)
        add_flag(w, reserve == URGENT ? "90% of its reserved blocks are used"
                                      : "80% of its reserved blocks are used");
    w->severity += (life == EXCEEDED) + (reserve == URGENT);
}
