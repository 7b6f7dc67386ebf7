/* Timers that are read (timerfd) or that send signals (alarm, setitimer, timer_create), in virtual time.
 *
 * A timerfd of the program is the reading end of a pipe, which has a byte while the timer has expired. So the
 * kernel polls it, keeps it through fork, exec and dup, and tells when the last descriptor is closed.
 */
#include "supervisor.h"
#include <poll.h>
#include <sys/stat.h>
#include <sys/timerfd.h>

enum style { READ, INTERVAL, POSIX }; /* timerfd, setitimer, timer_create */

static struct timer {
  enum style style;
  int process, clock;
  uint64_t id;            /* the inode of the pipe, the kind of interval timer, or the number that the program has */
  int64_t due, interval;  /* in monotonic or processor time */
  bool wall;              /* it is due at a time of day */
  int pipe;               /* our end */
  bool shown, cancels, cancelled; /* the pipe has its byte; TFD_TIMER_CANCEL_ON_SET */
  uint64_t rounds;        /* that were not read yet, or were missed */
  int signal, target;
  uint64_t value;
} *timers;
static int timer_count;

static struct timer *add_timer(enum style style, int process, uint64_t id, int clock) {
  timers = grown(timers, timer_count, sizeof *timers);
  timers[timer_count] = (struct timer){.style = style, .process = process, .id = id, .clock = clock, .due = NEVER};
  return &timers[timer_count++];
}

static struct timer *find_timer(enum style style, int process, uint64_t id) {
  for (struct timer *timer = timers; timer < timers + timer_count; timer++)
    if (timer->id == id && timer->style == style && timer->process == process) return timer;
  return NULL;
}

static void remove_timer(struct timer *timer) {
  if (timer->style == READ) close(timer->pipe);
  *timer = timers[--timer_count];
}

static int64_t now_of(const struct timer *timer) { return is_cpu_clock(timer->clock) ? cpu_time(timer->clock) : clocks[NOW]; }

/* Moves a timer that has expired to its next time; returns how often it has expired. */
static uint64_t advance(struct timer *timer) {
  if (timer->due > now_of(timer)) return 0;
  if (!timer->interval || timer->interval == NEVER) { timer->due = NEVER; return 1; }
  int64_t rounds = 1 + (now_of(timer) - timer->due) / timer->interval;
  timer->due += rounds * timer->interval;
  return (uint64_t)rounds;
}

/* Writes the interval of a timer and the time that is left; `unit` is 1000 for microseconds. */
static bool write_timer(struct process *p, uint64_t at, const struct timer *timer, int64_t unit) {
  struct timer next = *timer;
  advance(&next);
  int64_t left = next.due == NEVER ? 0 : next.due - now_of(timer) + unit - 1;
  int64_t to[4] = {timer->interval / SECOND, timer->interval % SECOND / unit, left / SECOND, left % SECOND / unit};
  return write_memory(p, at, to, sizeof to);
}

/* Sets a timer from an itimerspec or itimerval, and writes its old setting. Returns the result of the call. */
static long set_timer(struct process *p, struct timer *timer, uint64_t at, uint64_t old_at, bool absolute, int64_t unit) {
  int64_t asked[4] = {0};
  if (at && !read_memory(p, at, asked, sizeof asked)) return -EFAULT;
  if ((uint64_t)asked[1] >= (uint64_t)(SECOND / unit) || (uint64_t)asked[3] >= (uint64_t)(SECOND / unit)) return -EINVAL;
  int64_t interval = as_ns((int64_t[]){asked[0], asked[1] * unit}), first = as_ns((int64_t[]){asked[2], asked[3] * unit});
  if (interval == INVALID || first == INVALID) return -EINVAL;
  if (old_at && !write_timer(p, old_at, timer, unit)) return -EFAULT;
  timer->interval = first || timer->style == READ ? interval : 0;
  timer->wall = absolute && is_wall_clock(timer->clock);
  timer->rounds = 0;
  if (!first || first == NEVER) timer->due = NEVER;
  else timer->due = absolute ? first - (timer->wall ? clocks[OFFSET] : 0) : now_of(timer) + first;
  return 0;
}

/* -- behind descriptors ------------------------------------------------------------------- */

bool is_timer(uint64_t inode) { return find_timer(READ, -1, inode) != NULL; }

static struct timer *timer_behind(struct process *p, int fd) {
  struct stat about;
  if (!p->timer_inode || p->timer_fd != fd) {
    if (!stat_file(p, fd, &about) || !S_ISFIFO(about.st_mode)) return NULL;
    p->timer_fd = fd;
    p->timer_inode = about.st_ino;
  }
  return find_timer(READ, -1, p->timer_inode);
}

static bool is_closed(const struct timer *timer) { return poll_once(&(struct pollfd){timer->pipe, 0, 0}, 1) > 0; }

static void show(struct timer *timer) {
  if (!timer->shown && !is_closed(timer)) timer->shown = write(timer->pipe, "", 1) == 1;
  changes++;
}

static void hide(struct process *p, struct timer *timer, int fd) {
  char byte;
  int ours = timer->shown ? borrow(p, fd) : -1;
  if (ours < 0) return;
  timer->shown = poll_once(&(struct pollfd){ours, POLLIN, 0}, 1) && read(ours, &byte, 1) != 1;
  close(ours);
}

static void remove_closed(void) {
  static int limit = 16;
  if (timer_count < limit) return;
  for (int i = timer_count - 1; i >= 0; i--)
    if (timers[i].style == READ && is_closed(&timers[i])) remove_timer(&timers[i]);
  limit = 2 * timer_count + 16;
}

static long create_timerfd(struct thread *t) {
  struct process *p = &processes[t->process];
  int clock = (int)t->asked.rdi, flags = (int)t->asked.rsi, ends[2];
  struct stat about;
  if (flags & ~(TFD_NONBLOCK | TFD_CLOEXEC) || (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC && (clock < CLOCK_BOOTTIME || clock > CLOCK_BOOTTIME_ALARM)))
    return -EINVAL;
  remove_closed();
  long result = make_call(t, SYS_pipe2, SCRATCH, (uint64_t)flags, 0, 0, 0, 0);
  if (result) return result;
  read_memory(p, SCRATCH, ends, sizeof ends);
  int ours = borrow(p, ends[1]);
  inject(t, SYS_close, (uint64_t)ends[1], 0, 0, 0, 0, 0);
  if (fstat(ours, &about)) { inject(t, SYS_close, (uint64_t)ends[0], 0, 0, 0, 0, 0); return -ENFILE; }
  fcntl(ours, F_SETPIPE_SZ, 4096); /* the pages of a user's pipes are limited */
  add_timer(READ, -1, about.st_ino, clock)->pipe = ours;
  return ends[0];
}

static long set_timerfd(struct thread *t) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  struct timer *timer = timer_behind(p, (int)r->rdi);
  if (!timer) return kind_of(p, (int)r->rdi) ? -EINVAL : -EBADF;
  if (r->orig_rax == SYS_timerfd_gettime) return write_timer(p, r->rsi, timer, 1) ? 0 : -EFAULT;
  if ((int)r->rsi & ~(TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET)) return -EINVAL;
  long result = r->rdx ? set_timer(p, timer, r->rdx, r->r10, r->rsi & TFD_TIMER_ABSTIME, 1) : -EFAULT;
  if (result) return result;
  timer->cancels = timer->wall && r->rsi & TFD_TIMER_CANCEL_ON_SET;
  if (timer->cancelled && timer->cancels && timer->due != NEVER) result = -ECANCELED;
  timer->cancelled = false;
  hide(p, timer, (int)r->rdi);
  if (timer->due <= clocks[NOW]) show(timer);
  return result;
}

void on_read_timer(struct thread *t, int fd) {
  struct process *p = &processes[t->process];
  struct timer *timer = timer_behind(p, fd);
  uint64_t buffer[2] = {t->regs.rsi, t->regs.rdx};
  if (t->regs.orig_rax == SYS_readv && !read_memory(p, t->regs.rsi, buffer, sizeof buffer)) { answer(t, -EFAULT); return; }
  if (t->regs.orig_rax != SYS_readv && t->regs.orig_rax != SYS_read) buffer[1] = 0;
  if (!timer || buffer[1] < 8) { answer(t, -EINVAL); return; }
  uint64_t rounds = advance(timer);
  bool cancelled = timer->cancelled;
  timer->cancelled = false;
  hide(p, timer, fd);
  if (cancelled) answer(t, -ECANCELED);
  else if (rounds) answer(t, write_memory(p, buffer[0], &rounds, 8) ? 8 : -EFAULT);
  else if (!may_wait(p, fd)) answer(t, -EAGAIN);
  else { t->again = true; wait_for_files(t, fd, POLLIN, NEVER); }
}

/* -- with signals ------------------------------------------------------------------------- */

static long use_interval_timer(struct thread *t) {
  static const int signals[] = {SIGALRM, SIGVTALRM, SIGPROF};
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  unsigned kind = r->orig_rax == SYS_alarm ? 0 : (unsigned)r->rdi;
  if (kind > 2) return -EINVAL;
  struct timer *timer = find_timer(INTERVAL, t->process, kind);
  if (!timer) timer = add_timer(INTERVAL, t->process, kind, kind ? own_clock(t, CLOCK_PROCESS_CPUTIME_ID) : CLOCK_MONOTONIC);
  timer->signal = signals[kind];
  if (r->orig_rax == SYS_getitimer) return write_timer(p, r->rsi, timer, 1000) ? 0 : -EFAULT;
  if (r->orig_rax == SYS_setitimer) return set_timer(p, timer, r->rsi, r->rdx, false, 1000);
  int64_t left = timer->due == NEVER ? 0 : timer->due - clocks[NOW];
  timer->interval = 0;
  timer->due = (unsigned)r->rdi ? clocks[NOW] + (unsigned)r->rdi * SECOND : NEVER;
  return left && left < SECOND ? 1 : (left + SECOND / 2) / SECOND;
}

static long create_posix_timer(struct thread *t) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  int id = p->timers_made, clock = own_clock(t, (int)r->rdi);
  struct { uint64_t value; int signal, how, target; } asked = {(uint64_t)id, SIGALRM, SIGEV_SIGNAL, 0};
  if (r->rsi && !read_memory(p, r->rsi, &asked, 20)) return -EFAULT;
  struct thread *target = asked.how == SIGEV_THREAD_ID ? thread_of(asked.target) : t;
  bool sends = asked.how != SIGEV_NONE;
  if (clock_of(t, clock) == INVALID || !target || target->process != t->process || (unsigned)asked.how > SIGEV_THREAD_ID || (sends && (unsigned)asked.signal - 1 >= 64))
    return -EINVAL;
  if (!write_memory(p, r->rdx, &id, sizeof id)) return -EFAULT;
  struct timer *timer = add_timer(POSIX, t->process, (uint64_t)p->timers_made++, clock);
  timer->signal = sends ? asked.signal : 0;
  timer->target = asked.how == SIGEV_THREAD_ID ? asked.target : 0;
  timer->value = asked.value;
  return 0;
}

static long use_posix_timer(struct thread *t) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  struct timer *timer = find_timer(POSIX, t->process, (uint32_t)r->rdi);
  if (!timer) return -EINVAL;
  switch (r->orig_rax) {
    case SYS_timer_settime: return r->rdx ? set_timer(p, timer, r->rdx, r->r10, r->rsi & TIMER_ABSTIME, 1) : -EINVAL;
    case SYS_timer_gettime: return write_timer(p, r->rsi, timer, 1) ? 0 : -EFAULT;
    case SYS_timer_getoverrun: return timer->rounds < INT32_MAX ? (long)timer->rounds : INT32_MAX;
    default: remove_timer(timer); return 0;
  }
}

/* Sends the signal of a timer, unless its last one still waits: that counts as an overrun. */
static void send_expired(struct timer *timer) {
  uint64_t rounds = advance(timer);
  struct thread *target = timer->target ? thread_of(timer->target) : NULL;
  if (timer->style == INTERVAL) { interrupt(timer->process, NULL, timer->signal); return; }
  if (timer->target && !target) return;
  if (is_timer_queued(target ? target : thread_of(processes[timer->process].number), !target, (int)timer->id)) { timer->rounds += rounds; return; }
  timer->rounds = rounds - 1;
  siginfo_t about = {.si_signo = timer->signal, .si_code = SI_TIMER};
  about.si_timerid = (int)timer->id;
  about.si_overrun = (int)timer->rounds;
  about.si_value.sival_ptr = (void *)timer->value;
  interrupt_with(timer->process, target, timer->signal, &about);
}

/* Removes the timers of a process that executes another program; those of setitimer only if it has `ended`. */
void forget_timers(int process, bool ended) {
  for (int i = timer_count - 1; i >= 0; i--)
    if (timers[i].process == process && (ended || timers[i].style == POSIX)) remove_timer(&timers[i]);
}

/* -- all of them -------------------------------------------------------------------------- */

bool on_timer_call(struct thread *t) {
  switch (t->regs.orig_rax) {
    case SYS_timerfd_create: answer(t, create_timerfd(t)); return true;
    case SYS_timerfd_settime: case SYS_timerfd_gettime: answer(t, set_timerfd(t)); return true;
    case SYS_alarm: case SYS_setitimer: case SYS_getitimer: answer(t, use_interval_timer(t)); return true;
    case SYS_timer_create: answer(t, create_posix_timer(t)); return true;
    case SYS_timer_settime: case SYS_timer_gettime: case SYS_timer_getoverrun: case SYS_timer_delete: answer(t, use_posix_timer(t)); return true;
    default: return false;
  }
}

/* The time of day has jumped. */
void shift_timers(int64_t jump) {
  for (struct timer *timer = timers; timer < timers + timer_count; timer++) {
    if (timer->wall && timer->due != NEVER && !timer->shown) timer->due -= jump;
    if (timer->cancels) { timer->cancelled = true; show(timer); }
  }
}

/* A timerfd that was not read yet counts its further rounds when it is. */
static bool is_armed(const struct timer *timer) { return timer->due != NEVER && (timer->style == READ ? !timer->shown : timer->signal); }

/* Returns when the next timer expires, if that is before `next`. */
int64_t next_timer(int64_t next) {
  for (const struct timer *timer = timers; timer < timers + timer_count; timer++)
    if (timer->due < next && is_armed(timer) && !is_cpu_clock(timer->clock)) next = timer->due;
  return next;
}

/* Lets all timers expire whose time has come; returns whether there was one. */
bool expire_timers(void) {
  bool any = false;
  /* Backwards, because a removal moves the last timer into the gap. */
  for (int i = timer_count - 1; i >= 0; i--) {
    struct timer *timer = &timers[i];
    if (!is_armed(timer) || timer->due > now_of(timer)) continue;
    any = true;
    if (timer->style != READ) { send_expired(timer); continue; }
    show(timer);
    if (!timer->shown) remove_timer(timer);
  }
  return any;
}
