/* Signals. The kernel sends and queues them, and decides whether an interrupted call is restarted; here
 * threads that wait are woken for them, and stopped processes are held.
 */
#include "supervisor.h"

#define BIT(signal) (1UL << ((signal) - 1))
#define UNBLOCKABLE (BIT(SIGKILL) | BIT(SIGSTOP))
#define IGNORED_BY_DEFAULT (BIT(SIGCHLD) | BIT(SIGCONT) | BIT(SIGURG) | BIT(SIGWINCH))
#define OWN_CODE_STACK(at) ((at) - SCRATCH < SCRATCH_SIZE)

bool signals_sent, asks_for_signals;

/* -- the kernel's state ------------------------------------------------------------------- */

/* Adds the signals that wait for a stopped thread, or for its process, to a set. Returns false if it was killed. */
static bool add_queued(const struct thread *t, bool shared, uint64_t *set) {
  siginfo_t queued[32];
  struct __ptrace_peeksiginfo_args range = {0, shared ? PTRACE_PEEKSIGINFO_SHARED : 0, 32};
  for (long count = 32; count == 32; range.off += 32) {
    if ((count = ptrace(PTRACE_PEEKSIGINFO, t->tid, &range, queued)) < 0) return false;
    for (int i = 0; i < count; i++) *set |= BIT(queued[i].si_signo);
  }
  return true;
}

/* Returns the signals that wait for a thread or its process. */
static uint64_t pending_for(const struct thread *t) {
  uint64_t set = 0;
  add_queued(t, true, &set);
  add_queued(t, false, &set);
  return set;
}

/* Returns whether the signal of a timer still waits for a thread, or for its process. */
bool is_timer_queued(const struct thread *t, bool shared, int id) {
  siginfo_t about;
  struct __ptrace_peeksiginfo_args range = {0, shared ? PTRACE_PEEKSIGINFO_SHARED : 0, 1};
  for (; ptrace(PTRACE_PEEKSIGINFO, t->tid, &range, &about) == 1; range.off++)
    if (about.si_code == SI_TIMER && about.si_timerid == id) return true;
  return false;
}

/* Returns a set of signals from the status of a thread in /proc, such as "SigCgt:". */
static uint64_t set_in_status(const struct thread *t, const char *name) {
  char text[8192], *line;
  return read_about(t->tid, "status", text, sizeof text) && (line = strstr(text, name)) ? strtoull(line + strlen(name), NULL, 16) : 0;
}

bool has_handler(const struct thread *t, int signal) { return set_in_status(t, "SigCgt:") & BIT(signal); }

/* Returns the signals that a process ignores. The kernel queues them all the same, because it is traced. */
static uint64_t ignored_by(const struct thread *t) { return set_in_status(t, "SigIgn:") | (IGNORED_BY_DEFAULT & ~set_in_status(t, "SigCgt:")); }

/* Returns the address of the set of blocked signals that a call has while it waits, or 0. */
static uint64_t mask_of_call(struct thread *t) {
  const struct user_regs_struct *asked = &t->asked;
  uint64_t at = 0;
  if (t->wait == FOR_TURN) return 0;
  switch (asked->orig_rax) {
    case SYS_rt_sigsuspend: return asked->rdi;
    case SYS_ppoll: return asked->r10;
    case SYS_epoll_pwait: case SYS_epoll_pwait2: return asked->r8;
    case SYS_pselect6: case SYS_io_pgetevents: if (asked->r9) read_memory(&processes[t->process], asked->r9, &at, sizeof at);
  }
  return at;
}

static bool awaits_signal(const struct thread *t) { return t->state == PARKED && t->wait == FOR_SIGNAL && t->asked.orig_rax == SYS_rt_sigtimedwait; }

/* Returns the signals that a thread would take now. */
static uint64_t open_signals(struct thread *t) {
  uint64_t blocked = 0, at = t->state == PARKED ? mask_of_call(t) : 0;
  if (at) read_memory(&processes[t->process], at, &blocked, sizeof blocked);
  else ptrace(PTRACE_GETSIGMASK, t->tid, sizeof blocked, &blocked);
  return ~blocked | UNBLOCKABLE | (awaits_signal(t) ? t->futex : 0);
}

/* -- interrupting waits ------------------------------------------------------------------- */

/* Only the disk cannot be interrupted. */
static bool is_interruptible(const struct thread *t) {
  return t->state == PARKED && t->wait != FOR_ANSWER;
}

/* Returns the kernel's code for a wait that a signal interrupts; see "Interruption of system calls" in signal(7). */
static int restart_rule(const struct thread *t) {
  bool never = t->wait == FOR_TIME || t->wait == FOR_SIGNAL || (t->wait == FOR_FILES && t->fd < 0);
  return never || t->end != NEVER ? ERESTARTNOHAND : ERESTARTSYS;
}

/* Ends the wait of a thread for which the kernel has a signal, and runs it until it has taken that signal.
 * Else the next thread to run would take it. */
static void interrupt_wait(struct thread *t, uint64_t pending) {
  uint64_t mask = mask_of_call(t);
  if (t->wait == FOR_TURN) { set_ready(t); run_next(t); return; }
  if (t->done > 0) { answer(t, t->done); run_next(t); return; }
  if (awaits_signal(t) && pending & t->futex) { set_ready(t); finish_call(t); return; }
  if (!write_time_left(t) && t->wait == FOR_TIME) { answer(t, -EFAULT); run_next(t); return; }
  t->interrupted = restart_rule(t);
  t->kept_end = t->end == NEVER ? 0 : t->end;
  if (mask && pending && t->phase == BEFORE_CALL) { /* the handler runs with that mask, and then restores the other one */
    t->regs.orig_rax = SYS_rt_sigsuspend;
    t->regs.rdi = mask;
    t->regs.rsi = sizeof mask;
    t->changed = true;
    set_ready(t);
  } else {
    call_again(t);
  }
  run_thread(t);
  signals_sent = true;
}

/* Makes the registers of a thread at a signal look as if the kernel had interrupted its call. */
static void show_interrupted(struct thread *t, int signal) {
  t->regs = t->asked;
  t->changed = true;
  if (apply_restart_rule(t, signal)) t->interrupted = 0;
}

/* Looks whether a signal ends a wait that has just begun. */
void check_new_wait(struct thread *t) {
  bool unblocks = t->wait == FOR_SIGNAL || mask_of_call(t);
  if (processes[t->process].stopped || (unblocks && pending_for(t) & open_signals(t))) signals_sent = true;
}

/* -- stops for signals -------------------------------------------------------------------- */

/* Removes what shows the supervisor or real time from a signal. */
static void clean(struct thread *t, siginfo_t *about) {
  int signal = about->si_signo;
  if (signal == SIGCHLD && about->si_code > 0) about->si_utime = about->si_stime = 0;
  else if ((signal == SIGALRM || signal == SIGVTALRM || signal == SIGPROF) && about->si_code == SI_USER && !about->si_pid) about->si_code = SI_KERNEL;
  else return;
  ptrace(PTRACE_SETSIGINFO, t->tid, 0, about);
}

/* Number 1 of a namespace gets only the signals that it handles, and SIGSTOP from outside. */
static bool is_spared(const struct thread *t, const siginfo_t *about) {
  if (!first_of_all || t->process || about->si_code > 0 || (about->si_signo == SIGSTOP && !about->si_pid)) return false;
  return !has_handler(t, about->si_signo);
}

/* A thread is about to get a signal, or stops with all others of its process. */
void on_signal_stop(struct thread *t, int signal) {
  struct process *p = &processes[t->process];
  siginfo_t about;
  get_registers(t->tid, &t->regs, OUTSIDE);
  if (t->interrupted) show_interrupted(t, signal);
  if (ptrace(PTRACE_GETSIGINFO, t->tid, 0, &about)) {
    t->state = STOPPED;
    p->stopped = true;
    child_changed(p->parent);
    return;
  }
  if (is_halt(&about)) return;
  if ((signal == SIGSEGV && about.si_code == SI_KERNEL && on_rdtsc(t)) || is_spared(t, &about)) return;
  if (OWN_CODE_STACK(t->regs.rsp) && signal != SIGSEGV) { t->later = signal; return; } /* shortcuts have one stack */
  if (has_landlock_only) translate_signal(t, &about);
  clean(t, &about);
  if (t->kept_end && has_handler(t, signal)) t->kept_end = 0;
  if (signal == SIGCONT) signals_sent = true; /* the kernel has told the parent */
  t->signal = signal;
  if (about.si_code != SI_TKILL) run_next(t); /* a thread that raises signals in a loop would keep its turn for ever */
}

static void continue_process(int process) {
  processes[process].stopped = false;
  for (int i = 0; i < thread_count; i++)
    if (threads[i].process == process && threads[i].state == STOPPED) set_ready(&threads[i]);
  child_changed(processes[process].parent);
}

/* -- finding signals ---------------------------------------------------------------------- */

/* Notes the signals that wait for each process and thread. Returns a process that was killed, or -1. */
static int read_queues(void) {
  for (int i = 0; i < process_count; i++) processes[i].queue_read = false;
  for (int i = 0; i < thread_count; i++) {
    struct thread *t = &threads[i];
    struct process *p = &processes[t->process];
    t->pending = 0;
    if (t->state == ASLEEP) continue;
    if (!p->queue_read) p->pending = 0;
    if ((!p->queue_read && !add_queued(t, true, &p->pending)) || !add_queued(t, false, &t->pending)) return t->process;
    p->queue_read = true;
    if (p->stopped && (p->pending | t->pending) & BIT(SIGCONT)) continue_process(t->process);
  }
  return -1;
}

/* Returns how soon a thread is asked to take a signal for its process: Linux prefers the first thread. */
static int rank_of(const struct thread *t) { return t->tid == processes[t->process].pid ? 0 : t->state == READY ? 1 : 2; }

/* Wakes the threads for which there are signals, and buries processes that were killed. */
void look_for_signals(void) {
  if (sleepers) wake_sleepers(true);
  signals_sent = false;
  for (int killed; (killed = read_queues()) >= 0;) bury(killed, SIGKILL);
  for (int rank = 0; rank < 3; rank++)
    for (int i = 0; i < thread_count; i++) {
      struct thread *t = &threads[i];
      struct process *p = &processes[t->process];
      if (rank_of(t) != rank || (t->state != READY && !is_interruptible(t))) continue;
      uint64_t pending = p->pending | t->pending;
      if (pending) pending &= open_signals(t);
      bool keeps_file = t->watch && t->asked.orig_rax == SYS_read;
      if (pending && (t->done > 0 || keeps_file)) pending &= ~ignored_by(t); /* such a call cannot be restarted */
      if (!pending && !(p->stopped && t->state == PARKED)) continue;
      bool shared = pending & p->pending;
      if (t->state == READY && !shared && !t->asks) continue; /* it takes them in its next turn */
      signals_sent = true; /* it may leave some of them to others */
      if (t->state == READY) run_next(t); else interrupt_wait(t, pending);
      if (shared) return; /* nobody else runs before it has taken them */
    }
}

/* -- sending ------------------------------------------------------------------------------ */

void interrupt(int process, struct thread *target, int signal) { interrupt_with(process, target, signal, NULL); }

/* Sends a signal to a process, or to one of its threads; `about` says where it comes from (siginfo_t). */
void interrupt_with(int process, struct thread *target, int signal, const void *about) {
  if (process < 0 || !processes[process].up) return;
  pid_t pid = processes[process].pid;
  if (target && about) syscall(SYS_rt_tgsigqueueinfo, pid, target->tid, signal, about);
  else if (target) syscall(SYS_tgkill, pid, target->tid, signal);
  else if (about) syscall(SYS_rt_sigqueueinfo, pid, signal, about);
  else kill(pid, signal);
  signals_sent = true;
  changes++;
}

/* Sends a signal to the first process, or else to the daemons that it has left behind. */
void signal_program(int signal) {
  for (int i = 0; i < process_count; i++)
    if (processes[0].up ? !i : processes[i].parent < 0) interrupt(i, NULL, signal);
}

/* Waits until a process of another program has closed its files: it dies while the sender goes on. */
static void await_death(const struct process *p, int number) {
  char name[64], text[1024];
  snprintf(name, sizeof name, "root/proc/%d/stat", number);
  for (int round = 0; number != 1 && read_about(p->pid, name, text, sizeof text) && strrchr(text, ')')[2] != 'Z'; round++)
    if (!keeps_waiting(round, "a killed process whose end takes long in real time")) return;
}

static void send_signal(struct thread *t) {
  const struct user_regs_struct *asked = &t->asked;
  bool to_thread = asked->orig_rax == SYS_tgkill || asked->orig_rax == SYS_rt_tgsigqueueinfo;
  int signal = (int)(to_thread ? asked->rdx : asked->rsi), to = (int)asked->rdi;
  if (!signal) return;
  bool foreign = asked->orig_rax == SYS_pidfd_send_signal || !thread_of(to);
  signals_sent = true;
  stirs |= foreign;
  if (!finish_call(t) || t->regs.rax) return;
  if (foreign && signal == SIGKILL && asked->orig_rax == SYS_kill && to > 0) await_death(&processes[t->process], to);
}

static void wait_for_signal(struct thread *t) {
  struct process *p = &processes[t->process];
  struct user_regs_struct *r = &t->regs;
  bool takes = r->orig_rax == SYS_rt_sigtimedwait;
  int64_t ns = takes ? span(p, r->rdx) : NEVER;
  if (r->orig_rax != SYS_pause && ((takes ? r->r10 : r->rsi) != 8 || !read_memory(p, r->rdi, &t->futex, 8))) return; /* the kernel refuses it */
  if (ns > 0) park(t, FOR_SIGNAL, from_now(ns));
}

bool on_signal_call(struct thread *t) {
  switch (t->regs.orig_rax) {
    case SYS_kill: case SYS_rt_sigqueueinfo: case SYS_tkill: case SYS_tgkill: case SYS_rt_tgsigqueueinfo: case SYS_pidfd_send_signal:
      send_signal(t);
      return true;
    case SYS_rt_sigtimedwait: case SYS_rt_sigsuspend: case SYS_pause: wait_for_signal(t); return true;
    case SYS_rt_sigaction: note_signal_action(t); return true; /* it stops so that time passes in loops that change handlers while another thread sends signals */
    case SYS_signalfd: case SYS_signalfd4: processes[t->process].reads_signals = true; return true;
    case SYS_mq_notify: asks_for_signals = shares = true; return true;
    default: return false;
  }
}

/* -- signalfd ----------------------------------------------------------------------------- */

/* A signalfd is ready when the thread that polls it has a signal, and an epoll forgets it if that thread has none.
 * So the supervisor has the signals of a thread, blocked, while it polls for it. Returns them for `drop_signals`. */
uint64_t borrow_signals(struct thread *t) {
  if (!processes[t->process].reads_signals) return 0;
  uint64_t set = pending_for(t) & ~UNBLOCKABLE;
  if (set) syscall(SYS_rt_sigprocmask, SIG_BLOCK, &set, NULL, sizeof set);
  for (int signal = 1; signal <= 64; signal++)
    if (set & BIT(signal)) kill(getpid(), signal);
  return set;
}

void drop_signals(uint64_t set) {
  static const int64_t no_time[2];
  if (!set) return;
  while (syscall(SYS_rt_sigtimedwait, &set, NULL, no_time, sizeof set) > 0 || errno == EINTR) {}
  syscall(SYS_rt_sigprocmask, SIG_UNBLOCK, &set, NULL, sizeof set);
}
