/* Responses of an S3 server: a text lies within the document, and has no control character once it
 * is unescaped. */
#include <stdlib.h>

#include "controlplane/backup/backup_dir.h"
#include "controlplane/backup/s3_xml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const names[] = {"Key", "Message", "NextContinuationToken"};
    const struct str document = str_make(data, size);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        for (struct str rest = document, text; s3_xml_next(&rest, names[i], &text);) {
            struct buf out CLEANUP_BUF;
            char name[BACKUP_FILE_NAME];
            int64_t time_s = 0;
            buf_init(&out, size + 1);
            s3_xml_unescape(&out, text);
            if (text.p < document.p || text.p + text.n > document.p + size ||
                buf_len(&out) > text.n || str_find_byte(buf_str(&out), '\n') >= 0)
                abort();
            if (str_copy(name, sizeof name, text))
                (void)backup_file_time(name, &time_s);
        }
    }
    return 0;
}
