/* The web console's files. image/ui generates the table from core/ui/src. */
#ifndef FRONT_UI_FILES_H
#define FRONT_UI_FILES_H

#include <stddef.h>

struct ui_file {
    const char *name; /* without a directory, such as "index.html" */
    const char *content_type;
    const char *etag; /* with its quotation marks */
    const unsigned char *gzip;
    size_t gzip_size;
};

extern const struct ui_file ui_files[];
extern const size_t ui_file_count;

#endif
