/* What disks, the kernel and e2fsck report about faults. */
#include "lib/base/assert.h"
#include "lib/codec/fault_text.h"
#include "lib/codec/smart.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool lies_in(struct str part, struct str whole)
{
    return !part.n || (part.p >= whole.p && part.p + part.n <= whole.p + whole.n);
}

static void parse_device_data(struct str bytes)
{
    uint8_t page[SMART_PAGE_BYTES] = {0};
    struct smart_warnings w = {0};
    struct ata_registers registers;
    for (size_t i = 0; i < bytes.n && i < SMART_PAGE_BYTES - 1; i++) {
        page[i] = (uint8_t)bytes.p[i];
        page[SMART_PAGE_BYTES - 1] = (uint8_t)(page[SMART_PAGE_BYTES - 1] - page[i]);
    }
    smart_add_nvme_log(&w, page);
    struct ata_identity identity = {.is_ssd = bytes.n % 2};
    smart_parse_ata_identity(page, &identity);
    smart_add_ata_attributes(&w, page, page, identity);
    smart_add_ata_ssd_statistics(&w, page);
    if (smart_parse_ata_sense(bytes, &registers))
        smart_add_ata_status(&w, registers);
    smart_add_emmc(&w, bytes, str_make(bytes.p, bytes.n < 4 ? bytes.n : 4));
    ASSERT(w.severity >= 0 && w.severity < INT64_C(1) << 53 && !w.severity == !w.text[0]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct str text = size ? str_make(data, size) : STR("");
    struct kernel_record r = {.text = text};
    struct io_error e;
    struct str line, reason;
    parse_device_data(text);
    if (fault_text_record(text, &r))
        ASSERT(r.sequence >= 0 && lies_in(r.text, text));
    if (fault_text_split(r.text, &line, &reason))
        ASSERT(lies_in(line, text) && lies_in(reason, text));
    if (fault_text_io_error(r.text, &e))
        ASSERT(lies_in(e.kind, text) && lies_in(e.disk, text));
    if (fault_text_panic(text, &line, &reason))
        ASSERT(lies_in(line, text) && lies_in(reason, line));
    if (fault_text_names_path(text, STR("/volumes/v")))
        ASSERT(str_find(text, STR(" /volumes/v")) >= 0);
    return 0;
}
