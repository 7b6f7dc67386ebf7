/* System calls that tell the time. Processor time is the virtual time that has passed in the turns of a thread. */
#include "supervisor.h"
#include <sys/resource.h>
#include <sys/timex.h>

#define OF_THREAD 4     /* in the number of a processor clock, which is the complement of a process number times 8 */
#define SCHEDULED 2
#define CLOCK_TICK (SECOND / 100)
#define LOOKS_AS_CALLS 256 /* a turn of looks at the clock counts as so many calls without a pause */

void charge(struct thread *t, int64_t ns) {
  t->used += ns;
  processes[t->process].used += ns;
}

bool is_wall_clock(int clock) { return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_REALTIME_ALARM || clock == CLOCK_TAI; }

bool is_cpu_clock(int clock) { return clock < 0; }

/* Returns the clock with the number of the thread or process in it, if it is a processor clock of the caller. */
int own_clock(const struct thread *t, int clock) {
  bool of_thread = clock == CLOCK_THREAD_CPUTIME_ID || (clock < 0 && clock & OF_THREAD);
  if (clock != CLOCK_PROCESS_CPUTIME_ID && clock != CLOCK_THREAD_CPUTIME_ID && !(clock < 0 && !~(clock >> 3) && (clock & 3) != 3)) return clock;
  return (int)(~(unsigned)(of_thread ? t->number : processes[t->process].number) << 3) | (of_thread ? OF_THREAD : 0) | SCHEDULED;
}

int64_t cpu_time(int clock) {
  const struct thread *t = (clock & 3) == 3 ? NULL : thread_of(~(clock >> 3));
  return !t ? INVALID : clock & OF_THREAD ? t->used : processes[t->process].used;
}

/* Returns the time of a clock, or INVALID. */
int64_t clock_of(const struct thread *t, int clock) {
  clock = own_clock(t, clock);
  if (is_cpu_clock(clock)) return cpu_time(clock);
  if (clock > CLOCK_BOOTTIME_ALARM && clock != CLOCK_TAI) return INVALID;
  return clocks[NOW] + (is_wall_clock(clock) ? clocks[OFFSET] : 0);
}

static long write_time(struct process *p, uint64_t at, int64_t ns, int64_t unit) {
  int64_t time[2] = {ns / SECOND, ns % SECOND / unit};
  return write_memory(p, at, time, sizeof time) ? 0 : -EFAULT;
}

long write_usage(struct process *p, uint64_t at, int64_t ns) {
  struct rusage usage = {.ru_utime = {ns / SECOND, ns % SECOND / 1000}, .ru_maxrss = 40000};
  return write_memory(p, at, &usage, sizeof usage) ? 0 : -EFAULT;
}

/* The clock is synchronized, and only the world changes it. */
static long read_adjustment(struct process *p, uint64_t at, int64_t wall) {
  struct timex state;
  if (!read_memory(p, at, &state, sizeof state)) return -EFAULT;
  if (state.modes && state.modes != ADJ_OFFSET_SS_READ) return -EPERM;
  state = (struct timex){.modes = state.modes, .constant = 2, .precision = 1, .tolerance = 500 << 16, .tick = 10000, .time = {wall / SECOND, wall % SECOND / 1000}};
  return write_memory(p, at, &state, sizeof state) ? TIME_OK : -EFAULT;
}

bool on_clock_call(struct thread *t) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  int64_t wall = clocks[NOW] + clocks[OFFSET], ns;
  long result = 0;
  switch (r->orig_rax) {
    case SYS_time:
      result = wall / SECOND;
      if (r->rdi && !write_memory(p, r->rdi, &result, sizeof result)) result = -EFAULT;
      break;
    case SYS_gettimeofday:
      if (r->rdi) result = write_time(p, r->rdi, wall, 1000);
      if (r->rsi) write_result(t, r->rsi, &(int64_t){0}, 8);
      break;
    case SYS_clock_getres: result = clock_of(t, (int)r->rdi) == INVALID ? -EINVAL : r->rsi ? write_time(p, r->rsi, 1, 1) : 0; break;
    case SYS_clock_gettime: result = (ns = clock_of(t, (int)r->rdi)) == INVALID ? -EINVAL : write_time(p, r->rsi, ns, 1); break;
    case SYS_adjtimex: result = read_adjustment(p, r->rdi, wall); break;
    case SYS_clock_adjtime: result = r->rdi ? -EOPNOTSUPP : read_adjustment(p, r->rsi, wall); break;
    case SYS_clock_settime: result = (int)r->rdi ? -EINVAL : -EPERM; break;
    case SYS_settimeofday: result = -EPERM; break;
    case SYS_getrusage:
      ns = (int)r->rdi == RUSAGE_CHILDREN ? p->children_used : (int)r->rdi == RUSAGE_THREAD ? t->used : p->used;
      result = (unsigned)r->rdi + 1 > 2 ? -EINVAL : write_usage(p, r->rsi, ns);
      break;
    case SYS_times:
      result = clocks[NOW] / CLOCK_TICK;
      if (r->rdi) write_result(t, r->rdi, (int64_t[]){p->used / CLOCK_TICK, 0, p->children_used / CLOCK_TICK, 0}, 32);
      break;
    default: return false;
  }
  answer(t, result);
  /* Without this, a thread that polls the clock in a loop would never let another one run. */
  if (clocks[NOW] > clocks[TURN_END]) yield_turn(t, LOOKS_AS_CALLS);
  return true;
}
