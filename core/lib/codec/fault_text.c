/* See fault_text.h. */
#include "lib/codec/fault_text.h"

static struct str after(struct str text, size_t bytes)
{
    return str_make(text.p + bytes, text.n - bytes);
}

static bool contains(struct str text, const char *part)
{
    return str_find(text, str_of(part)) >= 0;
}

/* "3,512,8123456,-;TEXT" */
bool fault_text_record(struct str line, struct kernel_record *ret_record)
{
    enum { KERNEL_PRIORITIES = 8 }; /* what programs write has another facility */
    struct str head, priority, number;
    uint64_t level;
    int64_t sequence;
    if (!str_split(&line, ';', &head) || !line.n || !str_split(&head, ',', &priority) ||
        !str_split(&head, ',', &number) || str_to_u64(priority, &level) < 0 ||
        level >= KERNEL_PRIORITIES || str_to_i64(number, &sequence) < 0 || sequence < 0)
        return false;
    *ret_record = (struct kernel_record){sequence, (unsigned)level, line};
    return true;
}

bool fault_text_split(struct str text, struct str *ret_prefix, struct str *ret_rest)
{
    const ptrdiff_t end = str_find(text, STR("\\x0a"));
    text.n = end < 0 ? text.n : (size_t)end;
    const ptrdiff_t at = str_find(text, STR(": "));
    if (at < 0)
        return false;
    *ret_prefix = str_make(text.p, (size_t)at);
    *ret_rest = after(text, (size_t)at + 2);
    return true;
}

/* "I/O error, dev sda, sector 2048 op 0x0:(READ) flags 0x0 ..." */
bool fault_text_io_error(struct str line, struct io_error *ret_error)
{
    const struct str device = STR(", dev ");
    struct io_error e = {0};
    const ptrdiff_t at = str_find(line, device);
    if (at < 0)
        return false;
    e.kind = str_make(line.p, (size_t)at);
    line = after(line, (size_t)at + device.n);
    if (!str_ends(e.kind, STR(" error")) || contains(e.kind, "not supported") ||
        !str_split(&line, ',', &e.disk) || !str_starts(line, STR(" sector ")))
        return false;
    e.is_write = contains(line, "(WRITE)") || contains(line, "(FLUSH)");
    if (!e.is_write && !contains(line, "(READ)")) /* many disks refuse discards */
        return false;
    *ret_error = e;
    return true;
}

bool fault_text_panic(struct str dump, struct str *ret_line, struct str *ret_reason)
{
    const struct str mark = STR("Kernel panic - not syncing: ");
    for (struct str line; dump.n && str_split(&dump, '\n', &line);) {
        const ptrdiff_t at = str_find(line, mark);
        if (at >= 0) {
            *ret_line = line;
            *ret_reason = after(line, (size_t)at + mark.n);
            return true;
        }
    }
    return false;
}

bool fault_text_names_path(struct str output, struct str path)
{
    for (ptrdiff_t at; path.n && (at = str_find(output, path)) >= 0;) {
        const bool begins = at > 0 && output.p[at - 1] == ' ';
        output = after(output, (size_t)at + path.n);
        if (begins && output.n && (output.p[0] == ' ' || output.p[0] == '/'))
            return true;
    }
    return false;
}
