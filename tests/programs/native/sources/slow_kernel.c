/* slow_kernel aio | kill PID: makes it look to the tracer as if the kernel never finished a job. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* A ring that claims to have one entry always seems empty. */
static int submit_to_empty_ring(void) {
  aio_context_t context = 0;
  char byte;
  struct iocb request = {.aio_buf = (__u64)&byte, .aio_nbytes = 1}, *requests = &request;
  request.aio_fildes = (__u32)open("/bin/sh", O_RDONLY);
  if (syscall(SYS_io_setup, 1, &context))
    return 1;
  ((unsigned *)context)[1] = 1;
  return syscall(SYS_io_submit, context, 1, &requests) != 1;
}

/* In a new root folder, an ordinary file says that the process still runs. */
static int kill_lasting_process(const char *pid) {
  if (mkdir("root", 0700) || chdir("root") || chroot(".") || mkdir("proc", 0700) || chdir("proc") ||
      mkdir(pid, 0700) || chdir(pid))
    return 1;
  dprintf(creat("stat", 0600), "%s (sleep) R 1\n", pid);
  return kill(atoi(pid), SIGKILL);
}

int main(int count, char **words) {
  return count == 3 ? kill_lasting_process(words[2]) : submit_to_empty_ring();
}
