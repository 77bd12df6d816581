/*
 * direct_io.h - reads and writes that bypass the page cache where the file system allows that.
 *
 * Some file systems refuse the flag O_DIRECT. Others accept it, and then refuse each transfer that
 * is not aligned to their own sectors, which may be larger than our blocks of 4 KiB. In both cases
 * these functions use the page cache. Either way, only a sync makes a write durable.
 */
#ifndef SYNOD_KV_DISK_DIRECT_IO_H
#define SYNOD_KV_DISK_DIRECT_IO_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/bytes.h"

/* Asks for direct I/O on an open file, before direct_io_write. */
void direct_io_enable(int fd);

/* Works like pwrite. After a refused transfer, the file stays without direct I/O. */
ssize_t direct_io_write(int fd, struct bytes data, uint64_t offset);

/* Works like durable_read, but reads from the disk: without direct I/O, it first asks the kernel to
 * drop that range from the page cache. */
ssize_t direct_io_read(int fd, uint8_t *ret_data, size_t size, uint64_t offset);

#endif
