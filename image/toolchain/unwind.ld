/* Keeps the unwind tables out of all segments. If strip removes a section of a segment, it also drops GNU_RELRO. */
SECTIONS { .eh_frame 0 (INFO) : { KEEP(*(.eh_frame)) } } INSERT AFTER .comment;
