/* An LD_PRELOAD library that delays each flush by 300 ms while /run/slow-disk exists. */
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

static int flush(long call, int descriptor) {
  if (access("/run/slow-disk", F_OK) == 0) usleep(300000);
  return syscall(call, descriptor);
}

int fsync(int descriptor) { return flush(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return flush(SYS_fdatasync, descriptor); }
