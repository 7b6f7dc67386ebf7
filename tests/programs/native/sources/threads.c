/* Prints whatever of time, chance and order a program can see. */
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#ifdef __x86_64__
#include <x86intrin.h>
#else
#define __rdtsc() ({ unsigned long long count; __asm__ volatile("mrs %0, cntvct_el0" : "=r"(count)); count; })
#endif

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t turn = PTHREAD_COND_INITIALIZER;
static int handled;

static long long now(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return time.tv_sec * 1000000000LL + time.tv_nsec;
}

static void *work(void *number) {
  for (int i = 0; i < 4; i++) {
    pthread_mutex_lock(&lock);
    printf("thread %ld at %lld\n", (long)number, now(CLOCK_MONOTONIC));
    pthread_cond_signal(&turn);
    pthread_mutex_unlock(&lock);
    usleep((unsigned)rand() % 1000);
  }
  return NULL;
}

static void on_signal(int number) { handled += number; }

int main(int count, char **words) {
  unsigned char bytes[8] = {0}, *given = (unsigned char *)getauxval(AT_RANDOM);
  struct stat about;
  int pipes[2], status;
  setvbuf(stdout, NULL, _IONBF, 0);
  if (count > 1) { printf("executed at %lld by %d\n", now(CLOCK_REALTIME), getppid()); return 7; }
  printf("%s, process %d of %d\n", words[0], getpid(), getppid());
  if (getrandom(bytes, 8, 0) != 8) return 1;
  printf("random %02x%02x, %02x%02x", bytes[0], bytes[7], given[0], given[15]);
  int file = open("/dev/urandom", O_RDONLY);
  if (read(file, bytes, 8) != 8) return 1;
  printf(", %02x%02x, counter %llu\n", bytes[0], bytes[7], __rdtsc());

  pthread_t threads[3];
  for (long i = 0; i < 3; i++) pthread_create(&threads[i], NULL, work, (void *)i);
  for (int i = 0; i < 3; i++) pthread_join(threads[i], NULL);

  int timer = timerfd_create(CLOCK_MONOTONIC, 0);
  struct itimerspec every = {{60, 0}, {30, 0}};
  unsigned long long expired;
  timerfd_settime(timer, 0, &every, NULL);
  for (int i = 0; i < 2; i++)
    if (read(timer, &expired, 8) == 8) printf("timer %llu at %lld\n", expired, now(CLOCK_MONOTONIC));

  signal(SIGALRM, on_signal);
  signal(SIGUSR1, on_signal);
  alarm(100);
  int left = sleep(1000);
  kill(getpid(), SIGUSR1);
  printf("signals %d, %d s left\n", handled, left);

  if (pipe(pipes)) return 1;
  if (!fork()) {
    sleep(600);
    if (write(pipes[1], "child", 5) != 5) return 1;
    execl("/proc/self/exe", "self", "again", (char *)NULL);
    return 1;
  }
  struct pollfd asked = {pipes[0], POLLIN, 0};
  printf("poll %d after a second\n", poll(&asked, 1, 1000));
  if (read(pipes[0], bytes, 5) != 5) return 1;
  int child = wait(&status);
  printf("%.5s %d ended with %d at %lld\n", bytes, child, WEXITSTATUS(status), now(CLOCK_REALTIME));

  FILE *out = fopen("/var/lib/out", "w");
  fprintf(out, "kept\n");
  fclose(out);
  stat("/var/lib/out", &about);
  printf("file %llu of %lld at %lld\n", (unsigned long long)about.st_ino, (long long)about.st_size, (long long)about.st_mtime);
  sleep(86400);
  printf("the end at %lld\n", now(CLOCK_REALTIME));
  return 3;
}
