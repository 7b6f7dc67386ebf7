/* The times at which waits end, and waits in the kernel. */
#include "supervisor.h"
#include <sys/ipc.h>
#include <sys/wait.h>

int sleepers;
bool stirs;

/* -- times -------------------------------------------------------------------------------- */

int64_t from_now(int64_t ns) { return ns == INVALID ? INVALID : ns > NEVER - clocks[NOW] ? NEVER : clocks[NOW] + ns; }

int64_t as_ns(const int64_t time[2]) {
  if (time[0] < 0 || time[1] < 0 || time[1] >= SECOND) return INVALID;
  return time[0] > 1LL << 33 ? NEVER : time[0] * SECOND + time[1];
}

/* Returns the time in a timespec of the program: NEVER without one, INVALID if the kernel would refuse it. */
int64_t span(struct process *p, uint64_t at) {
  int64_t time[2];
  if (!at) return NEVER;
  return read_memory(p, at, time, sizeof time) ? as_ns(time) : INVALID;
}

/* Returns the monotonic time of an absolute timespec. A wait for a time of day follows jumps of the clock. */
int64_t until(struct thread *t, uint64_t at, bool wall) {
  int64_t ns = span(&processes[t->process], at);
  if (ns == NEVER || ns == INVALID) return ns;
  t->wall = wall;
  ns -= wall ? clocks[OFFSET] : 0;
  return ns > 0 ? ns : 1;
}

/* Sets the difference between the time of day and monotonic time. */
void set_offset(int64_t offset) {
  int64_t jump = offset - clocks[OFFSET];
  if (!jump) return;
  clocks[OFFSET] = offset;
  for (int i = 0; i < thread_count; i++)
    if (threads[i].wall && threads[i].end != NEVER) threads[i].end -= jump;
  shift_timers(jump);
}

/* Tells a call that ends early how much of its time is left, if Linux does. Returns false for a bad address. */
bool write_time_left(struct thread *t) {
  const struct user_regs_struct *asked = &t->asked;
  int64_t left = t->end > clocks[NOW] ? t->end - clocks[NOW] : 0, time[2] = {left / SECOND, left % SECOND};
  uint64_t at = 0;
  switch (asked->orig_rax) {
    case SYS_nanosleep: at = asked->rsi; break;
    case SYS_clock_nanosleep: at = asked->rsi & TIMER_ABSTIME ? 0 : asked->r10; break;
    case SYS_ppoll: at = asked->rdx; break;
    case SYS_pselect6: at = asked->r8; break;
    case SYS_select: at = asked->r8; time[1] /= 1000;
  }
  return !at || write_memory(&processes[t->process], at, time, sizeof time);
}

void on_sleep(struct thread *t) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  bool plain = r->orig_rax == SYS_nanosleep;
  int clock = plain ? CLOCK_MONOTONIC : (int)r->rdi;
  uint64_t at = plain ? r->rdi : r->rdx;
  bool can_sleep = clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME || clock == CLOCK_REALTIME || clock == CLOCK_TAI;
  int64_t end = !plain && r->rsi & TIMER_ABSTIME ? until(t, at, is_wall_clock(clock)) : from_now(span(p, at));
  if (!can_sleep) { answer(t, clock_of(t, clock) == INVALID ? -EINVAL : -EOPNOTSUPP); return; }
  if (!at || end == INVALID) return; /* the kernel refuses it */
  if (p->go && !p->monitor && t->tid != p->pid) p->monitor = t->number; /* it begins before all others */
  park(t, FOR_TIME, end);
}

/* -- waits in the kernel ------------------------------------------------------------------ */

/* Semaphores, message queues, shared futexes and the opening of FIFOs wait in the kernel, without their timeouts.
 * The kernel wakes such a sleeper within the system call of another thread, so that it is known to be awake when
 * that thread stops next; it then runs no further than to the end of its call. */

static bool is_expected_to_sleep(long call) {
  switch (call) {
    case SYS_futex: case SYS_semop: case SYS_semtimedop: case SYS_msgsnd: case SYS_msgrcv: case SYS_mq_timedsend: case SYS_mq_timedreceive:
    case SYS_open: case SYS_openat: case SYS_openat2: case SYS_creat: case SYS_connect: case SYS_fcntl: case SYS_flock:
    case SYS_splice: case SYS_tee: case SYS_vmsplice:
      return true;
    default: return false;
  }
}

void fall_asleep(struct thread *t, int64_t end) {
  if (!is_expected_to_sleep(t->sleeps_in)) unheld("a wait in the kernel", t->sleeps_in);
  park(t, FOR_TIME, end);
  t->state = ASLEEP;
  sleepers++;
  shares = true;
  stirs |= t->sleeps_in != SYS_futex; /* the opening of a FIFO may have woken its peer */
}

/* Makes the present call in the kernel, where it may sleep until `end`. */
void wait_in_kernel(struct thread *t, int64_t end) {
  int status;
  set_registers(t->tid, &t->regs);
  ptrace(PTRACE_SYSCALL, t->tid, 0, 0);
  t->changed = false;
  t->sleeps_in = (long)t->regs.orig_rax;
  changes++;
  if (!await_stop_or_sleep(t, &status)) { fall_asleep(t, end); return; }
  stirs = true;
  if (WIFSTOPPED(status)) take_result(t);
  else keep_report(t->tid, status);
}

/* The call of a sleeper has ended. A signal without a handler restarts it, though under ptrace it may say EINTR. */
void end_kernel_wait(struct thread *t) {
  struct user_regs_struct *r = &t->regs;
  long call = (long)t->asked.orig_rax;
  bool interrupted = (long)r->rax == -EINTR || r->orig_rax != (uint64_t)-1;
  bool has_timeout = call == SYS_futex && t->end != NEVER && (long)r->rax == -ERESTARTSYS;
  if (interrupted && t->end <= clocks[NOW]) { answer(t, call == SYS_semtimedop ? -EAGAIN : -ETIMEDOUT); return; }
  if ((long)r->rax == -EINTR || has_timeout) { r->rax = (uint64_t)-ERESTARTNOHAND; r->orig_rax = (uint64_t)call; }
  if (interrupted) { t->kept_end = t->end == NEVER ? 0 : t->end; signals_sent = true; }
  set_ready(t);
}

static void take_sleeper(struct thread *t, int status) {
  sleepers--;
  changes++;
  if (WIFSTOPPED(status) && WSTOPSIG(status) == (SIGTRAP | 0x80)) { on_stop(t, status); return; }
  keep_report(t->tid, status); /* it was killed, or has run on: its next turn handles that */
  t->phase = OUTSIDE;
  t->reported = true;
  set_ready(t);
  signals_sent = true;
}

/* Finds the sleepers that the kernel has woken. Those on futexes only if `all`: only few calls can wake them. */
void wake_sleepers(bool all) {
  int status;
  for (int i = 0; i < thread_count; i++) {
    struct thread *t = &threads[i];
    if (t->state != ASLEEP || (t->sleeps_in == SYS_futex && (!all || (!t->may_sleep_again && sleeps_on(t))))) continue;
    if (await_stop_or_sleep(t, &status)) take_sleeper(t, status);
  }
}

/* Takes the sleepers on futexes that a call has woken, if all `count` of them are ours and stop soon.
 * That is cheaper than asking /proc about each: a pool of processes has dozens on one semaphore. */
bool take_woken(int count) {
  enum { FEW = 4, ROUNDS = 20 };
  for (int round = 0; sleepers > FEW && round < ROUNDS; round++) {
    int stopped = 0, status;
    usleep(20);
    collect_reports();
    for (int i = 0; i < thread_count; i++) stopped += threads[i].state == ASLEEP && threads[i].sleeps_in == SYS_futex && has_report(threads[i].tid);
    if (stopped < count) continue;
    for (struct thread *t = threads; t < threads + thread_count; t++)
      if (t->state == ASLEEP && t->sleeps_in == SYS_futex && has_report(t->tid) && reap(t->tid, &status) > 0) take_sleeper(t, status);
    return true;
  }
  return false;
}

/* Replaces the machine's times in the status of a System V object by the present one, unless they are 0 for "never". */
static void on_control(struct thread *t) {
  enum { STAT = 2, SHM_STAT = 13, SEM_STAT = 18, MSG_STAT = 11, ANY = 2 }; /* "ANY" is added for the same without a check of rights */
  struct process *p = &processes[t->process];
  const struct user_regs_struct *asked = &t->asked;
  bool of_semaphores = asked->orig_rax == SYS_semctl, of_memory = asked->orig_rax == SYS_shmctl;
  int command = (int)(of_semaphores ? asked->rdx : asked->rsi), listing = of_semaphores ? SEM_STAT : of_memory ? SHM_STAT : MSG_STAT;
  uint64_t at = (of_semaphores ? asked->r10 : asked->rdx) + sizeof(struct ipc_perm) + (of_memory ? sizeof(size_t) : 0);
  int64_t times[3];
  stirs = true;
  if ((command != STAT && command != listing && command != listing + ANY) || !finish_call(t) || (long)t->regs.rax < 0) return;
  read_memory(p, at, times, sizeof times);
  for (int i = 0; i < (of_semaphores ? SEMAPHORE_TIMES : 3); i++) times[i] = times[i] ? (clocks[NOW] + clocks[OFFSET]) / SECOND : 0;
  write_memory(p, at, times, sizeof times);
}

bool on_queue_call(struct thread *t) {
  struct user_regs_struct *r = &t->regs;
  int64_t end = NEVER;
  switch (r->orig_rax) {
    case SYS_semop: case SYS_msgsnd: case SYS_msgrcv: break;
    case SYS_semtimedop: end = from_now(span(&processes[t->process], r->r10)); break;
    case SYS_mq_timedsend: case SYS_mq_timedreceive: end = until(t, r->r8, true); break;
    case SYS_semctl: case SYS_msgctl: case SYS_shmctl: on_control(t); return true;
    default: return false;
  }
  if (end == INVALID) return true; /* the kernel refuses it */
  /* The timeout is removed, because the kernel would count it in real time. */
  if (r->orig_rax == SYS_semtimedop) r->r10 = 0;
  else if (r->orig_rax == SYS_mq_timedsend || r->orig_rax == SYS_mq_timedreceive) r->r8 = 0;
  wait_in_kernel(t, end);
  return true;
}

/* -- the end of waits --------------------------------------------------------------------- */

static bool is_waiting(const struct thread *t) { return t->state == PARKED || t->state == ASLEEP; }

/* Returns when the wait of a thread has to end.
 *
 * The monitor of Go's runtime sleeps for some milliseconds, or until the next timer, and looks whether
 * other threads are stuck. While none of them is, it need not wake up: once a second is enough. It may come
 * later than a usual disk takes for a sync, as on a busy machine.
 */
static int64_t deadline_of(const struct thread *t) {
  int64_t late = SECOND;
  if (t->end == NEVER) return NEVER;
  if (t->rests && t->end < NEVER - late) return t->end + late;
  if (t->number != processes[t->process].monitor) return t->end + polling_delay(t);
  for (int i = 0; i < thread_count; i++) {
    const struct thread *other = &threads[i];
    bool idle = other->state == PARKED && (other->wait == FOR_FUTEX || (other->wait == FOR_FILES && other->fd < 0));
    if (other == t || other->process != t->process || idle || (other->state == READY && busy_calls < 1000)) continue;
    if (other->state != PARKED || other->wait != FOR_ANSWER) return t->end;
    late = 200000;
  }
  return t->end + late;
}

/* Returns when a wait ends or a timer expires next. */
int64_t next_wake(void) {
  int64_t next = NEVER;
  for (int i = 0; i < thread_count; i++) {
    const struct thread *t = &threads[i];
    if (is_waiting(t) && t->end < next && deadline_of(t) < next) next = deadline_of(t);
  }
  return next_timer(next);
}

int64_t next_deadline(void) {
  for (int i = 0; i < thread_count; i++)
    if (threads[i].state == READY) return clocks[NOW]; /* it is ahead of the world */
  return next_wake();
}

static void end_wait(struct thread *t) {
  int status;
  if (t->state == ASLEEP) {
    if (!await_stop_or_sleep(t, &status)) { halt(t); reap(t->tid, &status); }
    take_sleeper(t, status);
    return;
  }
  switch (t->wait) {
    case FOR_TIME: answer(t, 0); return;
    case FOR_FUTEX: answer(t, -ETIMEDOUT); return;
    case FOR_FILES: end_file_wait(t); return;
    case FOR_TURN: end_spin(t); return;
    case FOR_SOCKET: end_socket_wait(t, EAGAIN); return;
    default: answer(t, -EAGAIN);
  }
}

/* Ends the waits whose time has come, by their time and age; returns whether there was one. */
bool expire(void) {
  bool any = expire_timers();
  for (;;) {
    struct thread *next = NULL;
    for (int i = 0; i < thread_count; i++) {
      struct thread *t = &threads[i];
      if (is_waiting(t) && t->end <= clocks[NOW] && deadline_of(t) <= clocks[NOW] &&
          (!next || t->end < next->end || (t->end == next->end && t->turn < next->turn))) next = t;
    }
    if (!next) return any;
    end_wait(next);
    any = true;
  }
}

/* -- reports of waits --------------------------------------------------------------------- */

/* Returns whether all threads wait for each other: no time, descriptor or awaited signal can end a wait. */
bool is_deadlocked(void) {
  for (int i = 0; i < thread_count; i++) {
    const struct thread *t = &threads[i];
    bool for_others = t->wait == FOR_FUTEX || t->wait == FOR_CHILD || t->wait == FOR_THREADS || (t->wait == FOR_FILES && t->fd >= 0 && t->events == FOR_LOCK);
    if (t->state != ASLEEP && t->state != LENDING && !(t->state == PARKED && for_others)) return false;
  }
  return thread_count > 0;
}

/* Tells the world, for each thread, its number, its last system call, the time of that, and its state. */
void tell_waits(void) {
  int64_t (*rows)[4] = calloc((size_t)thread_count + 1, sizeof *rows);
  if (!rows) fail("no memory left");
  for (int i = 0; i < thread_count; i++) {
    const struct thread *t = &threads[i];
    bool runs = t->state == READY || t->state == RUNNING || (t->state == PARKED && t->wait == FOR_TURN);
    rows[i][0] = t->number;
    rows[i][1] = t->state == ASLEEP ? t->sleeps_in : (int64_t)t->asked.orig_rax;
    rows[i][2] = t->since;
    rows[i][3] = runs ? 1 : t->state == STOPPED ? 2 : 0;
  }
  tell(WAITING, 0, 0, rows, (size_t)thread_count * sizeof *rows);
  free(rows);
}
