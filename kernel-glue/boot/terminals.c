/* See terminals.h. */
#include "kernel-glue/boot/terminals.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "lib/base/str.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

size_t terminals_list(char ret_names[TERMINALS_MAX][TERMINAL_NAME_BYTES])
{
    char text[256];
    size_t size, count = 0;
    STR_MUST_COPY(ret_names[count++], TERMINAL_NAME_BYTES, STR("tty1"));
    if (file_read(FILE_HERE, "/sys/class/tty/console/active", text, sizeof text, &size, NULL) < 0)
        return count;
    struct str rest = str_trim(str_make(text, size)), name;
    while (count < TERMINALS_MAX && str_split(&rest, ' ', &name))
        if (name.n && !str_is(name, "tty0") && !str_is(name, "tty1"))
            count += str_copy(ret_names[count], TERMINAL_NAME_BYTES, name);
    return count;
}

int terminal_open(const char *name)
{
    char path[TERMINAL_NAME_BYTES + 8];
    struct termios mode;
    STR_MUST_FORMAT(path, sizeof path, "/dev/%s", name);
    int fd = open(path, O_WRONLY | O_NOCTTY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -1;
    if (tcgetattr(fd, &mode) < 0) { /* EIO: a serial port without a UART */
        close(fd);
        return -1;
    }
    mode.c_lflag &= ~(tcflag_t)(ECHO | ECHONL | ISIG);
    mode.c_iflag &= ~(tcflag_t)IXON;
    mode.c_cflag |= CLOCAL;
    tcsetattr(fd, TCSANOW, &mode);
    return fd;
}

size_t terminal_columns(int fd)
{
    struct winsize size;
    return ioctl(fd, TIOCGWINSZ, &size) < 0 ? 0 : size.ws_col;
}
