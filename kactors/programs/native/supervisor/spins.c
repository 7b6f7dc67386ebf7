/* Threads that compute for long without a system call.
 *
 * A loop that only waits for another thread comes back to the same registers, round after round. It is stopped at
 * the same instruction whenever it is found, so the run repeats. Other computing is left alone, since any place at
 * which it is interrupted would depend on real time; only after PATIENCE do other threads get turns anyway.
 */
#include "supervisor.h"
#include <sys/wait.h>

#define FIRST_PROBE (SECOND / 20) /* of real processor time */
#define NS_A_STEP 400000          /* of computing for each single step, which takes about a tenth of that */
#define MOST_STEPS 3000           /* for a look; a round of an interpreter's loop has hundreds */
#define PATIENCE (interrupts ? SLICE : limit / 12)
#define SLICE (SECOND / 200) /* of real processor time */
#define LONG_SPIN (10 * SECOND) /* of virtual time, after which a loop that waits is named */
#define SHORTEST_PAUSE 100000
#define LONGEST_PAUSE (SECOND / 10)
#define LONG_READ (1 << 20) /* bytes */

enum trouble { COMPUTES, COMPUTES_FOR_EVER, BLOCKS, SPINS, NEVER_RESTS }; /* see `as_trouble` in calls.py */

static int64_t limit = 120 * SECOND; /* of real processor time without a system call */
static bool interrupts; /* computing was interrupted, so that the run does not repeat anyway */
static pid_t overtaken; /* a thread whose halt comes after another signal */
static pid_t probed; /* the thread that was halted to be looked at */
static int64_t cpu_before; /* the real processor time at the last tick */
static struct { int process; int64_t cpu, looked_s; } busy = {.process = -1}; /* as first seen after the last rest */

void set_patience(int64_t ns) { limit = ns; }

/* Returns the real processor time of a thread's process. */
static int64_t real_cpu_time(const struct thread *t) {
  clockid_t clock;
  struct timespec time = {0};
  if (!clock_getcpuclockid(processes[t->process].pid, &clock)) clock_gettime(clock, &time);
  return time.tv_sec * SECOND + time.tv_nsec;
}

static uint64_t mixed(uint64_t sum, const void *data, size_t size) {
  for (size_t at = 0; at + 8 <= size; at += 8) {
    uint64_t word;
    memcpy(&word, (const char *)data + at, 8);
    sum = (sum ^ word) * 0x9E3779B97F4A7C15ULL;
    sum ^= sum >> 29;
  }
  return sum;
}

/* Returns a hash of what a loop that makes progress would change: all registers, the top of the stack, and a counter. */
static uint64_t hash_of_state(struct thread *t, struct user_regs_struct regs) {
  unsigned char state[REGISTER_STATE_SIZE];
  char stack[384];
  size_t size = write_register_state(t->tid, regs, state);
  read_memory(&processes[t->process], regs.rsp - 128, stack, sizeof stack);
  uint64_t hash = mixed(mixed(1, state, size), stack, sizeof stack);
  uint64_t counter = 0, address = counter_address(t, &regs);
  if (!address || !read_memory(&processes[t->process], address, &counter, sizeof(uint32_t))) return hash;
  return mixed(hash, &counter, sizeof counter);
}

/* Runs one instruction. Returns false, and keeps the report, if the thread stops for another reason. */
static bool step(struct thread *t, struct user_regs_struct *regs) {
  int status;
  ptrace(PTRACE_SINGLESTEP, t->tid, 0, 0);
  t->state = READY;
  if (!await_stop(t, &status, false)) { halt(t); reap(t->tid, &status); }
  if (status >> 8 != SIGTRAP || !get_registers(t->tid, regs, OUTSIDE)) { keep_report(t->tid, status); t->reported = true; return false; }
  return prepare_step(t, regs);
}

/* Steps through a loop. If it repeats itself, leaves the thread at the state with the lowest hash and returns that; else 0.
 * The first states may lie before the loop, so later ones take their place (Brent's method). */
static uint64_t find_loop(struct thread *t, int64_t *steps) {
  struct user_regs_struct regs;
  int64_t time = clocks[NOW], most = *steps, length = 0;
  uint64_t marked = 0, lowest = UINT64_MAX, hash = 0, sum = 0;
  for (*steps = 1;; ++*steps) {
    if (*steps > most || !step(t, &regs) || clocks[NOW] != time) return 0;
    sum += hash = hash_of_state(t, regs);
    length++;
    if (hash == marked) break;
    if (!(*steps & (*steps - 1))) { marked = hash; sum = length = 0; }
  }
  for (int64_t i = 0; i < length; i++) { /* a counter may be in a register for only a part of each round */
    if (!step(t, &regs) || counts_in_memory(t, regs.rip)) return 0;
    sum -= hash = hash_of_state(t, regs);
    if (hash < lowest) lowest = hash;
  }
  if (sum) return 0;
  for (; hash != lowest; hash = hash_of_state(t, regs))
    if (length-- < 0 || !step(t, &regs)) return 0;
  return lowest;
}

/* Steps with SIGTRAP unblocked: else the kernel would unblock it for good, and remove its handler. */
static uint64_t find_loop_unblocked(struct thread *t, int64_t *steps) {
  uint64_t blocked = 0, after = 0;
  ptrace(PTRACE_GETSIGMASK, t->tid, sizeof blocked, &blocked);
  uint64_t meanwhile = blocked & ~(1UL << (SIGTRAP - 1));
  if (meanwhile == blocked) return find_loop(t, steps);
  ptrace(PTRACE_SETSIGMASK, t->tid, sizeof meanwhile, &meanwhile);
  uint64_t loop = find_loop(t, steps);
  ptrace(PTRACE_GETSIGMASK, t->tid, sizeof after, &after);
  if (after == meanwhile) ptrace(PTRACE_SETSIGMASK, t->tid, sizeof blocked, &blocked);
  return loop;
}

static bool others_could_run(const struct thread *t) {
  for (int i = 0; i < thread_count; i++)
    if (&threads[i] != t && threads[i].state == READY) return true;
  return next_wake() != NEVER;
}

static void tell_computing(const struct thread *t, enum trouble trouble, int64_t ns) {
  int64_t about[] = {(int64_t)t->asked.orig_rax, t->since, ns / SECOND};
  tell_now(COMPUTING, t->number, trouble, about, sizeof about);
}

/* Notes that all threads wait; one that was only suspended in its computation does not. */
void note_rest(void) {
  for (int i = 0; i < thread_count; i++)
    if (threads[i].state == PARKED && threads[i].wait == FOR_TURN) return;
  busy.process = -1;
}

/* Reports a process that computes for long without a rest. Go's runtime makes system calls meanwhile, so
 * the time between two of these says nothing. */
void watch_busy(struct thread *t) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  if (now.tv_sec == busy.looked_s) return;
  busy.looked_s = now.tv_sec;
  int64_t cpu = real_cpu_time(t);
  if (busy.process == t->process && cpu - busy.cpu <= limit / 4) return;
  if (busy.process == t->process) tell_computing(t, NEVER_RESTS, limit / 4);
  busy.process = t->process;
  busy.cpu = cpu;
}

/* Returns whether a thread is about to read so much that it may be taken for computing. A halt would end
 * a read of /dev/zero early, at a place that depends on real time. */
bool reads_much(const struct thread *t) {
  return t->phase == BEFORE_CALL && !t->interrupted && t->regs.orig_rax == SYS_read && t->regs.rdx > LONG_READ;
}

/* Returns whether a thread is in a system call that a halt would disturb; all of them end with a stop. */
static bool is_in_call(const struct thread *t) {
  uint64_t call = t->phase == BEFORE_CALL ? t->regs.orig_rax : (uint64_t)-1;
  return call == SYS_clone || call == SYS_fork || call == SYS_vfork || call == SYS_execve || call == SYS_exit ||
         call == SYS_execveat || call == SYS_exit_group || reads_much(t);
}

/* A thread has run for some ticks without a stop. */
void watch_computing(struct thread *t, int ticks) {
  int64_t cpu = real_cpu_time(t), before = t->spin.real_ns;
  watch_busy(t);
  if (ticks > 2) t->spin.real_ns += cpu - cpu_before;
  if (!t->spin.probe_at) t->spin.probe_at = t->spin.real_ns + (interrupts || t->spin.loop ? SLICE : FIRST_PROBE);
  cpu_before = cpu;
  if (t->spin.real_ns > limit) { tell_computing(t, COMPUTES_FOR_EVER, limit); exit(1); }
  if (before <= limit / 12 && t->spin.real_ns > limit / 12) tell_computing(t, COMPUTES, limit / 12);
  if (ticks == limit / 4 / TICK_NS && t->spin.real_ns < SLICE) tell_computing(t, BLOCKS, limit / 4);
  if (t->spin.real_ns < t->spin.probe_at || probed == t->tid || is_in_call(t)) return;
  if (t->spin.real_ns > PATIENCE && !others_could_run(t)) return;
  t->spin.probe_at = 4 * t->spin.real_ns < PATIENCE ? 4 * t->spin.real_ns : PATIENCE + 1;
  probed = t->tid;
  halt(t);
}

/* Halts a thread that was in a loop before, after a time in which it would have left it. */
void probe_soon(struct thread *t) {
  usleep(200);
  probed = t->tid;
  halt(t);
}

/* A thread has stopped at a system call or a fault before the halt could reach it. It takes the halt, and comes to
 * that stop again; else the halt would show in the run. Returns whether it runs. */
static bool take_back_halt(struct thread *t, int status) {
  struct user_regs_struct regs;
  if (!get_registers(t->tid, &regs, BEFORE_CALL)) return false;
  if (status >> 16 == PTRACE_EVENT_SECCOMP) {
    prepare_call(&regs, regs.rip - CALL_LENGTH);
    set_registers(t->tid, &regs);
  } else if (status >> 8 != SIGSEGV) {
    overtaken = t->tid;
    return false;
  }
  ptrace(PTRACE_CONT, t->tid, 0, 0);
  reap(t->tid, &status);
  ptrace(PTRACE_CONT, t->tid, 0, 0);
  return true;
}

/* Looks at a thread if it was halted for that. Returns whether it runs on as if it had not stopped. */
bool probe(struct thread *t, int status) {
  siginfo_t about;
  if (probed != t->tid && overtaken != t->tid) return false;
  bool halted = status >> 8 == SIGSTOP && !ptrace(PTRACE_GETSIGINFO, t->tid, 0, &about) && is_halt(&about), wanted = probed == t->tid;
  probed = overtaken = 0;
  if (!halted) return take_back_halt(t, status);
  if (!wanted) return !ptrace(PTRACE_CONT, t->tid, 0, 0);
  get_registers(t->tid, &t->regs, OUTSIDE);
  t->phase = OUTSIDE;
  int64_t pause = 2 * SLICE;
  if (t->spin.real_ns > PATIENCE) {
    unheld("a thread that computes for long beside others", 0);
    interrupts = true;
  } else {
    int64_t steps = 2 * t->spin.steps + (t->spin.real_ns / NS_A_STEP < MOST_STEPS ? t->spin.real_ns / NS_A_STEP : MOST_STEPS);
    uint64_t loop = find_loop_unblocked(t, &steps);
    if (!loop) {
      if (!t->reported) ptrace(PTRACE_CONT, t->tid, 0, 0);
      t->reported = false;
      t->state = RUNNING;
      return true;
    }
    if (loop != t->spin.loop) t->spin = (struct spin){.loop = loop, .since = clocks[NOW], .steps = steps};
    t->spin.real_ns = 0;
    shares = true; /* another program may change its memory */
    pause = (clocks[NOW] - t->spin.since) / 8;
    pause = pause < SHORTEST_PAUSE ? SHORTEST_PAUSE : pause > LONGEST_PAUSE ? LONGEST_PAUSE : pause;
  }
  t->spin.probe_at = 0;
  t->spin.pause = pause;
  t->spin.changes = changes;
  t->wall = false;
  park(t, FOR_TURN, clocks[NOW] + pause);
  return false;
}

/* The pause of a thread is over. A loop that waits need not run while nothing has happened. */
void end_spin(struct thread *t) {
  int64_t spun = clocks[NOW] - t->spin.since;
  charge(t, t->spin.pause);
  if (t->spin.loop && spun >= LONG_SPIN && !t->spin.named) { t->spin.named = true; tell_computing(t, SPINS, spun); }
  if (t->spin.real_ns || t->spin.changes != changes) { set_ready(t); return; }
  t->spin.pause = t->spin.pause < LONGEST_PAUSE / 2 ? 2 * t->spin.pause : LONGEST_PAUSE;
  park(t, FOR_TURN, clocks[NOW] + t->spin.pause);
}
