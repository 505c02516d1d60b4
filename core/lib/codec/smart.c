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

bool smart_parse_ata_identity(const uint8_t page[SMART_PAGE_BYTES], struct ata_identity *identity)
{
    enum { AT_MODEL = 2 * 27, AT_FEATURES = 2 * 84, AT_ROTATION = 2 * 217, NOT_ROTATING = 1 };
    enum { VALID_MASK = 0xc000, VALID = 0x4000, GENERAL_LOGS = 1 << 5 };
    /* Crucial and Micron count ECC events that pass, and OCZ counts failed reads of the flash. */
    static const char *const redefining[] = {"CT", "Crucial", "Micron", "MTFD", "OCZ"};
    const uint64_t rotation = le_get(page + AT_ROTATION, 2);
    char model[8];
    for (size_t i = 0; i < sizeof model; i++)
        model[i] = (char)page[AT_MODEL + (i ^ 1)];
    if (!model[0])
        return false;
    if (rotation)
        identity->is_ssd = rotation == NOT_ROTATING;
    identity->has_general_logs =
        (le_get(page + AT_FEATURES, 2) & (VALID_MASK | GENERAL_LOGS)) == (VALID | GENERAL_LOGS);
    identity->redefines_pending = false;
    for (size_t i = 0; i < sizeof redefining / sizeof redefining[0]; i++)
        identity->redefines_pending |=
            str_starts(str_make(model, sizeof model), str_of(redefining[i]));
    return true;
}

enum { FIRST_ATTRIBUTE = 2, ATTRIBUTE_BYTES = 12, ATTRIBUTES_END = 2 + 30 * ATTRIBUTE_BYTES };

static bool has_checksum(const uint8_t page[SMART_PAGE_BYTES])
{
    uint8_t sum = 0;
    for (size_t i = 0; i < SMART_PAGE_BYTES; i++)
        sum = (uint8_t)(sum + page[i]);
    return sum == 0;
}

static const uint8_t *find_attribute(const uint8_t page[SMART_PAGE_BYTES], uint8_t id)
{
    for (size_t at = FIRST_ATTRIBUTE; at < ATTRIBUTES_END; at += ATTRIBUTE_BYTES)
        if (page[at] == id)
            return page + at;
    return NULL;
}

/* Vendors keep other data in the upper bytes of the raw value. */
static void add_raw(struct smart_warnings *w, const uint8_t data[SMART_PAGE_BYTES], uint8_t id,
                    const char *name)
{
    enum { AT_RAW = 5 };
    const uint8_t *attribute = find_attribute(data, id);
    if (attribute)
        add_counter(w, name, le_get(attribute + AT_RAW, 2));
}

/* The SMART status covers only the attributes that predict a failure, and not those of wear. A
 * threshold of 0 is never reached, and temperatures pass. */
static void add_if_at_threshold(struct smart_warnings *w, const uint8_t *attribute,
                                const uint8_t thresholds[SMART_PAGE_BYTES])
{
    enum { AT_THRESHOLD = 1, AT_VALUE = 3, AIRFLOW_TEMPERATURE = 190, TEMPERATURE = 194 };
    const uint8_t id = attribute[0], *entry = find_attribute(thresholds, id);
    char text[64];
    if (!entry || !entry[AT_THRESHOLD] || attribute[AT_VALUE] > entry[AT_THRESHOLD] ||
        id == AIRFLOW_TEMPERATURE || id == TEMPERATURE)
        return;
    STR_MUST_FORMAT(text, sizeof text, "its attribute %u has reached its threshold", id);
    add_flag(w, text);
}

bool smart_add_ata_attributes(struct smart_warnings *w, const uint8_t data[SMART_PAGE_BYTES],
                              const uint8_t thresholds[SMART_PAGE_BYTES],
                              struct ata_identity identity)
{
    const bool has_thresholds = has_checksum(thresholds);
    bool has_attributes = false;
    if (!has_checksum(data))
        return false;
    for (size_t at = FIRST_ATTRIBUTE; at < ATTRIBUTES_END; at += ATTRIBUTE_BYTES) {
        has_attributes |= data[at] != 0;
        if (data[at] && has_thresholds)
            add_if_at_threshold(w, data + at, thresholds);
    }
    if (!identity.is_ssd) /* an SSD retires blocks as it ages, down to its threshold */
        add_raw(w, data, 5, "reallocated sectors");
    add_raw(w, data, 187, "uncorrectable errors");
    if (!identity.is_ssd || !identity.redefines_pending)
        add_raw(w, data, 197, "pending sectors");
    if (!identity.is_ssd) /* some SSDs count all their reads there */
        add_raw(w, data, 198, "offline uncorrectable sectors");
    return has_attributes;
}

enum { STATISTICS_LOG = 4, SSD_PAGE = 7 };

bool smart_ata_has_ssd_statistics(const uint8_t directory[SMART_PAGE_BYTES])
{
    return le_get(directory + (size_t)2 * STATISTICS_LOG, 2) > SSD_PAGE;
}

void smart_add_ata_ssd_statistics(struct smart_warnings *w, const uint8_t page[SMART_PAGE_BYTES])
{
    enum { AT_PAGE_NUMBER = 2, AT_PERCENTAGE_USED = 8, AT_FLAGS = 15, SUPPORTED_AND_VALID = 0xc0 };
    if (page[AT_PAGE_NUMBER] == SSD_PAGE && page[AT_PERCENTAGE_USED] >= 100 &&
        (page[AT_FLAGS] & SUPPORTED_AND_VALID) == SUPPORTED_AND_VALID)
        add_flag(w, "its rated endurance is used up");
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
