/* Makes a system call that the tracer does not know, for processes that do not exist. */
#include <sys/syscall.h>
#include <unistd.h>

int main(void) {
  syscall(SYS_kcmp, -1, -1, 0, 0, 0);
  return 0;
}
