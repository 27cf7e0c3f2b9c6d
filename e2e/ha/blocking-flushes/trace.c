/* An LD_PRELOAD library that appends the path of each flush on the main thread to the file $FLUSH_TRACE. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int flush(long call, int descriptor) {
  if (syscall(SYS_gettid) == getpid()) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) < 0) return -1;
    int trace = open(getenv("FLUSH_TRACE"), O_WRONLY | O_APPEND | O_CREAT, 0600);
    dprintf(trace, "%s\n", path);
    close(trace);
  }
  /* The Raft log flushes synchronously on a disk that needs less than a millisecond. */
  usleep(2000);
  return syscall(call, descriptor);
}

int fsync(int descriptor) { return flush(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return flush(SYS_fdatasync, descriptor); }
