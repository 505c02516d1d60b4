/* The files of the web console, the setup page and the rescue page, which image/toolchain/ui
 * generates. */
#ifndef FRONT_UI_FILES_H
#define FRONT_UI_FILES_H

#include <stddef.h>

#define UI_ORIGIN_POLICY                                                                         \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; font-src 'self'; " \
    "connect-src 'self'; worker-src 'none'; frame-ancestors 'none'; base-uri 'none'; "           \
    "form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

struct ui_file {
    const char *name; /* without a directory, such as "index.html" */
    const char *content_type;
    const char *etag; /* with its quotation marks */
    const unsigned char *gzip;
    size_t gzip_size;
};

extern const struct ui_file ui_files[], setup_files[], rescue_files[];
extern const size_t ui_file_count, setup_file_count, rescue_file_count;

#endif
