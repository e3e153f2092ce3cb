/* An LD_PRELOAD library that delays each fdatasync and fsync of a process.
 *
 * SLOW_SYNC_MICROSECONDS sets the delay. The thread sleeps before the real call. Unlike strace, this does not slow
 * other calls. It affects all syncs through the C library, including Rust's File::sync_data and sync_all and the JVM's
 * FileChannel.force.
 *
 * SLOW_SYNC_FILE names a file whose size is the delay in microseconds. It lets a test change the delay at run time.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

static long fixed_microseconds;
static const char *delay_file;
static int (*real_fdatasync)(int);
static int (*real_fsync)(int);

__attribute__((constructor)) static void prepare(void) {
  const char *text = getenv("SLOW_SYNC_MICROSECONDS");
  fixed_microseconds = text == NULL ? 0 : strtol(text, NULL, 10);
  delay_file = getenv("SLOW_SYNC_FILE");
  real_fdatasync = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
  real_fsync = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
}

static void wait_for_the_disk(void) {
  struct stat status;
  long microseconds = delay_file != NULL && stat(delay_file, &status) == 0 ? status.st_size : fixed_microseconds;
  struct timespec rest = {.tv_sec = microseconds / 1000000, .tv_nsec = microseconds % 1000000 * 1000};
  while (microseconds > 0 && clock_nanosleep(CLOCK_MONOTONIC, 0, &rest, &rest) == EINTR) {
  }
}

int fdatasync(int file) {
  wait_for_the_disk();
  return real_fdatasync(file);
}

int fsync(int file) {
  wait_for_the_disk();
  return real_fsync(file);
}
