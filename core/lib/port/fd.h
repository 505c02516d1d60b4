/*
 * Open descriptors: the files that file.h opens, and the files, pipes and terminals that other
 * processes hand over. Network sockets belong to net.h. drivers/file implements it.
 *
 * Failures are -E_*. Interrupted calls are repeated, and new descriptors are close-on-exec.
 */
#ifndef PORT_FD_H
#define PORT_FD_H

#include <stdint.h>
#include <sys/types.h>

#include "lib/base/arena.h"
#include "lib/base/buf.h"

void fd_close(int fd); /* ignores a negative one */
int fd_duplicate(int fd, int *ret_fd) MUST_CHECK;

/* Files. Reads neither use nor move the file offset, which other processes may share. */

/* -E_BAD_REQUEST: it is not a regular file. */
int64_t fd_size(int fd) MUST_CHECK;
/* False if they are the same file, or if either cannot be examined. */
bool fd_files_differ(int a, int b);
/* Returns how many bytes it has read: fewer than n only at the end of the file. */
ssize_t fd_read_at(int fd, int64_t at, void *p, size_t n) MUST_CHECK;
/* The whole of a regular file, terminated. -E_TOO_LARGE: it exceeds max_bytes. */
int fd_read_all(int fd, size_t max_bytes, struct arena *a, struct str *ret_content,
                struct err *err) MUST_CHECK;
/* Appends the whole file to out. -E_TOO_LARGE: out is full. */
int fd_read_to_buf(int fd, struct buf *out, struct err *err) MUST_CHECK;
/* Writes all bytes at the file offset. After a failure, some of them may have been written. */
int fd_write_all(int fd, struct str bytes, struct err *err) MUST_CHECK;
/* Moves the file offset to the end, and returns it. */
int64_t fd_seek_end(int fd);
int fd_truncate(int fd, int64_t size_bytes) MUST_CHECK;
/* Makes a file's content or a directory's names durable. */
int fd_sync(int fd, struct err *err) MUST_CHECK;
/* The capacity of its file system; 0 if that is unknown. */
uint64_t fd_file_system_bytes(int fd);

/* Pipes, terminals and other streams. */

enum { FD_READER_NONBLOCKING = 1, FD_WRITER_NONBLOCKING = 2 };
/* ret_ends: the reader, then the writer. */
int fd_pipe(unsigned flags, int ret_ends[2]) MUST_CHECK;
int fd_set_nonblocking(int fd) MUST_CHECK;
/* As net_ops.read and net_ops.write. The process must ignore SIGPIPE. */
ssize_t fd_read(int fd, void *p, size_t n);
ssize_t fd_write(int fd, const void *p, size_t n);
/* 0 once a read would not block, or -E_TIMEOUT. timeout_ms -1: no limit. A negative descriptor is
 * never readable. */
int fd_wait_readable(int fd, int timeout_ms) MUST_CHECK;

#endif
