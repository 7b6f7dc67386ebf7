/* Facts for which the tracer has other code on each processor. */
#include "checks.h"
#include <sys/auxv.h>
#include <sys/sem.h>

#ifdef __aarch64__
#define READ_REGISTER(name) ({ uint64_t value; __asm__ volatile("mrs %0, " name : "=r"(value)); value; })

static uint64_t counter(void) { return READ_REGISTER("cntvct_el0"); }
static uint64_t counter_frequency(void) { return READ_REGISTER("cntfrq_el0"); }

/* With exclusive loads and stores, as on processors without the newer atomic instructions. */
static int exchange(volatile int *word, int value) {
  int old, failed;
  __asm__ volatile("1: ldaxr %w0, [%2]\n stlxr %w1, %w3, [%2]\n cbnz %w1, 1b" : "=&r"(old), "=&r"(failed) : "r"(word), "r"(value) : "memory");
  return old;
}

static void increment(volatile int *word) {
  int value, failed;
  __asm__ volatile("1: ldxr %w0, [%2]\n add %w0, %w0, 1\n stxr %w1, %w0, [%2]\n cbnz %w1, 1b" : "=&r"(value), "=&r"(failed) : "r"(word) : "memory");
}

static uint64_t signed_address(void) {
  register uint64_t address __asm__("x17") = 0x1000, modifier __asm__("x16") = 1;
  __asm__ volatile("hint 8" /* pacia1716 */ : "+r"(address) : "r"(modifier));
  return address;
}

static int offers_random_numbers(void) { return getauxval(AT_HWCAP2) & 1 << 16 || getauxval(AT_HWCAP) & 1 << 11; }
#else
static uint64_t counter(void) { return __builtin_ia32_rdtsc(); }
static uint64_t counter_frequency(void) { return 1000000000; }
static int exchange(volatile int *word, int value) { return __atomic_exchange_n(word, value, __ATOMIC_SEQ_CST); }
static void increment(volatile int *word) { __atomic_fetch_add(word, 1, __ATOMIC_SEQ_CST); }
static uint64_t signed_address(void) { return 0x1000; }
static int offers_random_numbers(void) { return 0; }
#endif

CHECK(the_counter_is_virtual) {
  uint64_t before = counter();
  nap(3);
  EXPECT(counter_frequency() == 1000000000 && in_steps((int64_t)(counter() - before)) == 3);
}

CHECK(the_counter_stays_virtual_after_fork_and_exec) {
  EXPECT(!status_of(IN_CHILD(the_counter_is_virtual())));
  execl("/proc/self/exe", "processors", "the_counter_is_virtual", NULL);
  EXPECT(!"exec returns");
}

CHECK(the_processor_adds_no_randomness) { EXPECT(signed_address() == 0x1000 && !offers_random_numbers()); }

static volatile int word;
static void *unlock_later(void *unused) { nap(1); word = 0; return NULL; }

CHECK(a_spin_lock_lets_its_holder_run) {
  word = 1;
  in_thread(unlock_later, NULL);
  while (exchange(&word, 1)) {}
  EXPECT(step() == 1);
}

/* The tracer looks at it in single steps, once it has computed for 50 ms. */
CHECK(a_loop_of_atomic_additions_is_not_taken_for_waiting) {
  enum { ROUNDS = 30000000 };
  for (int i = 0; i < ROUNDS; i++) increment(&word);
  EXPECT(word == ROUNDS && now_ns(CLOCK_MONOTONIC) - begun_ns < 50000);
}

CHECK(the_status_of_semaphores_has_virtual_times_and_their_count) {
  struct semid_ds about;
  EXPECT(!semctl(semget(IPC_PRIVATE, 3, 0600), 0, IPC_STAT, &about));
  EXPECT(about.sem_nsems == 3 && !about.sem_otime && about.sem_ctime == time(NULL));
}

static void *note_number(void *number) { *(pid_t *)number = gettid(); nap(1); return NULL; }

/* Both depend on the order of the arguments of clone. */
CHECK(a_thread_is_joined_and_a_child_knows_its_number) {
  pid_t number = 0;
  EXPECT(!pthread_join(in_thread(note_number, &number), NULL) && number > getpid() && step() == 1);
  EXPECT(status_of(IN_CHILD(pthread_kill(pthread_self(), SIGTERM))) == SIGTERM);
}
