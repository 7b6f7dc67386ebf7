/* Parts that need another program of the host, or the world. "uses" wakes "awaits" after two steps, and goes on. */
#include "checks.h"
#include <semaphore.h>
#include <sys/msg.h>
#include <sys/stat.h>
#include <sys/timerfd.h>

#define KEY 7

static struct { long type; char text[8]; } message = {1};

CHECK(awaits_signal) {
  pid_t own = getpid();
  handle(SIGUSR1, 0);
  EXPECT(write(creat("/tmp/pid", 0600), &own, sizeof own) == sizeof own);
  pause();
  EXPECT(step() == 2 && last_signal.si_pid > 1 && last_signal.si_pid != own);
}

CHECK(uses_signal) {
  pid_t other;
  nap(2);
  EXPECT(read(open("/tmp/pid", O_RDONLY), &other, sizeof other) == sizeof other && !kill(other, SIGUSR1));
  nap(2);
}

CHECK(awaits_semaphore) { EXPECT(!sem_wait(sem_open("/semaphore", O_CREAT, 0600, 0)) && step() == 2); }
CHECK(uses_semaphore) { nap(2); EXPECT(!sem_post(sem_open("/semaphore", 0))); nap(2); }

CHECK(awaits_queue) { EXPECT(msgrcv(msgget(KEY, IPC_CREAT | 0600), &message, 8, 0, 0) == 8 && step() == 2); }
CHECK(uses_queue) { nap(2); EXPECT(!msgsnd(msgget(KEY, 0), &message, 8, 0)); nap(2); }

CHECK(awaits_fifo) { mkfifo("/tmp/fifo", 0600); EXPECT(read(open("/tmp/fifo", O_RDONLY), message.text, 8) == 8 && step() == 2); }
CHECK(uses_fifo) { nap(1); int fd = open("/tmp/fifo", O_WRONLY); nap(1); EXPECT(write(fd, message.text, 8) == 8); nap(2); }

static void *sleep_for_five_steps(void *unused) { nap(5); EXPECT(step() == 5); return NULL; }

/* The clock jumps by an hour after one step. */
CHECK(waits_for_a_time_of_day) {
  struct timespec soon = wall_in(100), late = wall_in(1000);
  int cancelled = timerfd_create(CLOCK_REALTIME, 0), due = timerfd_create(CLOCK_REALTIME, 0);
  uint64_t rounds;
  sem_t *semaphores = shared_page();
  pthread_t thread = in_thread(sleep_for_five_steps, NULL);
  timerfd_settime(cancelled, TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET, &(struct itimerspec){.it_value = late}, NULL);
  timerfd_settime(due, TFD_TIMER_ABSTIME, &(struct itimerspec){.it_value = soon}, NULL);
  for (int shared = 0; shared < 2; shared++) IN_CHILD(sem_init(&semaphores[shared], shared, 0); sem_timedwait(&semaphores[shared], &soon); EXPECT(step() == 1));
  EXPECT(!clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &soon, NULL) && read(due, &rounds, 8) == 8 && step() == 1);
  FAILS(read(cancelled, &rounds, 8), ECANCELED);
  pthread_join(thread, NULL);
}

CHECK(looks_at_the_clock) {
  int64_t first = -now_ns(CLOCK_MONOTONIC) + now_ns(CLOCK_MONOTONIC), others = 0;
  for (int i = 0; i < 100; i++) { int64_t before = now_ns(CLOCK_MONOTONIC); others += now_ns(CLOCK_MONOTONIC) - before != llabs(first); }
  EXPECT(others > 50);
}

CHECK(reads_its_own_figures) {
  char texts[3][4096] = {0};
  for (int i = 0; i < 3; i++) {
    int fd = open("/proc/self/stat", O_RDONLY);
    EXPECT(read(fd, texts[i], sizeof *texts) > 0 && !read(fd, texts[i], sizeof *texts) && !strcmp(texts[i], texts[0]));
  }
}

CHECK(reads_its_figures_in_two_ways) {
  reads_its_own_figures();
  EXPECT(read(open("/proc/self/stat", O_RDONLY), &(char){0}, 1) == 1);
}

static volatile uint64_t rounds;

CHECK(spins_for_ever) { while (!handled) {} }
CHECK(counts_for_ever) { for (nap(1);;) rounds++; }
CHECK(counts_atomically) { handle(SIGALRM, 0); ualarm(1000, 0); while (!handled) __sync_fetch_and_add(&rounds, 1); }
CHECK(counts_until_an_alarm) { handle(SIGALRM, 0); ualarm(1000, 0); while (!handled) rounds++; }
#ifdef __x86_64__ /* Adding 256 leaves the flags, and so all registers, as they were. */
#define ADD_IN_MEMORY(size, operand, ...) __asm__ volatile("add" size " $256, " operand : : __VA_ARGS__ : "memory", "cc")
#else
#define ADD_IN_MEMORY(...) rounds++
#endif
CHECK(counts_in_a_global) { handle(SIGALRM, 0); ualarm(1000, 0); while (!handled) ADD_IN_MEMORY("q", "%0", "m"(rounds)); }
CHECK(counts_in_an_array) {
  handle(SIGALRM, 0);
  ualarm(1000, 0);
  while (!handled) ADD_IN_MEMORY("q", "-24(%0,%1,8)", "r"(&rounds), "r"(3L));
}
static _Thread_local volatile uint16_t own_rounds;
CHECK(counts_in_a_short_of_its_thread) {
  handle(SIGALRM, 0);
  ualarm(1000, 0);
  while (!handled) ADD_IN_MEMORY("w", "%0", "m"(own_rounds));
}
