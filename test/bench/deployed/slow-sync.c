/*
 * A library for LD_PRELOAD that makes each sync take SYNC_DELAY_MS longer. The compiler's command line defines
 * that constant. Only the calling thread sleeps, so the syncs of two servers overlap, as on separate disks.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static void wait_for_disk(void) {
  struct timespec left = {.tv_nsec = SYNC_DELAY_MS * 1000000L};
  while (clock_nanosleep(CLOCK_MONOTONIC, 0, &left, &left) == EINTR) continue;
}

/* Each write to a file that was opened with O_DSYNC is a sync. O_SYNC includes that flag. */
static bool syncs_writes(int fd) {
  int flags = fcntl(fd, F_GETFL);
  return flags != -1 && (flags & O_DSYNC) != 0;
}

/* Waits if the call is a sync, and then returns the result of the C library's function. */
#define FORWARD(function, is_sync, ...)                   \
  static __typeof__(function) *next;                      \
  if (next == NULL) next = dlsym(RTLD_NEXT, #function);   \
  if (is_sync) wait_for_disk();                           \
  return next(__VA_ARGS__)

int fsync(int fd) {
  FORWARD(fsync, true, fd);
}

int fdatasync(int fd) {
  FORWARD(fdatasync, true, fd);
}

ssize_t pwrite(int fd, const void *buffer, size_t size, off_t offset) {
  FORWARD(pwrite, syncs_writes(fd), fd, buffer, size, offset);
}

ssize_t pwrite64(int fd, const void *buffer, size_t size, off64_t offset) {
  FORWARD(pwrite64, syncs_writes(fd), fd, buffer, size, offset);
}

ssize_t pwritev(int fd, const struct iovec *buffers, int count, off_t offset) {
  FORWARD(pwritev, syncs_writes(fd), fd, buffers, count, offset);
}

ssize_t pwritev64(int fd, const struct iovec *buffers, int count, off64_t offset) {
  FORWARD(pwritev64, syncs_writes(fd), fd, buffers, count, offset);
}
