/* Takes the name of a thread, and prints how often a wait of 50 ms ends in ten seconds. */
#include <linux/futex.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int main(int count, char **words) {
  int word = 0, wakings = 0;
  if (count != 2) return 2;
  prctl(PR_SET_NAME, words[1]);
  for (time_t end = time(NULL) + 10; time(NULL) < end; wakings++)
    syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, &(struct timespec){0, 50000000}, NULL, 0);
  printf("%d\n", wakings);
  return 0;
}
