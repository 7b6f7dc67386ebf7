/* Waiting for the stop of one thread, whatever the others report meanwhile.
 *
 * The kernel reports stops in an order that varies. Reports that nobody has asked for are kept here until
 * their thread has its turn, so that the order in which they are handled repeats.
 */
#include "supervisor.h"
#include <sched.h>
#include <signal.h>
#include <sys/time.h>
#include <sys/wait.h>

#define PF_EXITING 4

static struct report { pid_t tid; int status; } *reports;
static int report_count;

void *grown(void *array, int count, size_t size) {
  if (count & (count - 1)) return array; /* there is room up to the next power of 2 */
  array = realloc(array, size * (size_t)(count ? 2 * count : 1));
  if (!array) fail("no memory left");
  return array;
}

void keep_report(pid_t tid, int status) {
  reports = grown(reports, report_count, sizeof *reports);
  reports[report_count++] = (struct report){tid, status};
}

static bool take_report(pid_t tid, int *status) {
  for (int i = 0; i < report_count; i++)
    if (reports[i].tid == tid) {
      *status = reports[i].status;
      memmove(reports + i, reports + i + 1, sizeof *reports * (size_t)(--report_count - i));
      return true;
    }
  return false;
}

bool has_report(pid_t tid) {
  for (int i = 0; i < report_count; i++)
    if (reports[i].tid == tid) return true;
  return false;
}

void collect_reports(void) {
  int status;
  for (pid_t tid; (tid = waitpid(-1, &status, __WALL | WNOHANG)) > 0;) keep_report(tid, status);
}

/* Waits for the next report of a thread. Those of others are taken, too: the end of the first thread
 * of a process is only reported after that of all others. */
pid_t reap(pid_t tid, int *status) {
  if (take_report(tid, status)) return tid;
  pid_t reporter = waitpid(tid, status, __WALL | WNOHANG);
  while (reporter >= 0 && reporter != tid) {
    if (reporter) keep_report(reporter, *status);
    reporter = waitpid(-1, status, __WALL);
    if (reporter < 0 && errno == EINTR) reporter = 0;
  }
  return reporter;
}

/* -- the tick, which interrupts waits for threads that sleep in the kernel or compute ------- */

static pid_t kactors;

/* The kernel kills the program with its supervisor. PR_SET_PDEATHSIG would come when a thread of kactors ends. */
void end_with_kactors(void) {
  if (kactors && getppid() != kactors) _exit(1);
}

static void on_tick(int signal) {
  (void)signal;
  end_with_kactors();
}

/* Between turns the signal is blocked, and the kernel then does not set the timer again: waiting supervisors cost nothing. */
void set_tick(bool on) {
  uint64_t alarm = 1UL << (SIGALRM - 1);
  if (!kactors) {
    kactors = getppid();
    /* Without SA_RESTART: the tick has to interrupt waitpid. */
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_tick}, NULL);
    sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_DFL, .sa_flags = SA_NOCLDSTOP}, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, TICK_NS / 1000}, {0, TICK_NS / 1000}}, NULL);
  }
  syscall(SYS_rt_sigprocmask, on ? SIG_UNBLOCK : SIG_BLOCK, &alarm, NULL, sizeof alarm);
}

/* -- the state of a thread in the kernel --------------------------------------------------- */

/* Reads a file about a thread below /proc; returns false if the thread is gone. */
bool read_about(pid_t tid, const char *name, char *text, size_t room) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/task/%d/%s", tid, tid, name);
  int file = open(path, O_RDONLY | O_CLOEXEC);
  ssize_t size = file < 0 ? 0 : read(file, text, room - 1);
  if (file >= 0) close(file);
  text[size > 0 ? size : 0] = 0;
  return size > 0;
}

/* Returns the letter for the state in a "stat" file of /proc; 'X' for a thread that is ending. */
char state_in(const char *stat) {
  const char *end = strrchr(stat, ')');
  char state;
  unsigned flags;
  if (!end || sscanf(end + 1, " %c %*d %*d %*d %*d %*d %u", &state, &flags) != 2) return 'X';
  return flags & PF_EXITING ? 'X' : state;
}

/* Returns the system call in which a thread sleeps, or -1. The state alone is not enough: a thread has
 * the state S already while it checks whether it has to sleep. */
static long sleeping_call(pid_t tid) {
  char text[1024];
  long call;
  if (!read_about(tid, "syscall", text, sizeof text) || sscanf(text, "%ld", &call) != 1) return -1;
  return read_about(tid, "stat", text, sizeof text) && state_in(text) == 'S' ? call : -1;
}

/* Returns whether a thread that has fallen asleep on a futex still is. Once woken it does not sleep again within the call,
 * so its state is enough. The file stays open, which makes a look eight times as cheap. */
bool sleeps_on(struct thread *t) {
  char text[1024];
  if (!t->stat_file) {
    snprintf(text, sizeof text, "/proc/%d/task/%d/stat", t->tid, t->tid);
    t->stat_file = open(text, O_RDONLY | O_CLOEXEC) + 1;
  }
  ssize_t size = pread(t->stat_file - 1, text, sizeof text - 1, 0);
  text[size > 0 ? size : 0] = 0;
  return state_in(text) == 'S';
}

/* Waits until a thread that is likely to sleep in the kernel does so, or stops. Returns whether it has stopped. */
bool await_stop_or_sleep(struct thread *t, int *status) {
  for (int round = 0;; round++) {
    collect_reports();
    if (take_report(t->tid, status)) return true;
    if (sleeping_call(t->tid) >= 0) return false;
    if (round < 4) sched_yield(); else usleep(round < 100 ? 20 : 1000);
  }
}

static bool is_exec(int status) { return status >> 16 == PTRACE_EVENT_EXEC; }

/* Waits until a thread that runs stops, or sleeps in the kernel. Returns whether it has stopped.
 *
 * `ends_others`: it may end other threads, for whose reports the kernel then waits.
 */
bool await_stop(struct thread *t, int *status, bool ends_others) {
  pid_t tid = t->tid, leader = processes[t->process].pid;
  if (report_count && take_report(tid, status)) return true;
  for (int ticks = 0;;) {
    pid_t reporter = waitpid(ends_others ? -1 : tid, status, __WALL);
    if (reporter == tid || (reporter == leader && is_exec(*status))) return true; /* a thread that executes takes the first one's number */
    if (reporter > 0) { keep_report(reporter, *status); continue; }
    if (errno != EINTR && ends_others) fail("a thread of the program has vanished");
    ends_others = true;
    if (++ticks < 2) continue; /* the first tick may have come at once */
    if (t->state == RUNNING && exceeds_memory()) { kill(leader, SIGKILL); continue; }
    long call = sleeping_call(tid);
    if (call >= 0) { t->sleeps_in = call; return false; }
    if (t->state == RUNNING) watch_computing(t, ticks);
  }
}

/* Stops a thread that runs or sleeps, with a signal that the program never gets. */
void halt(struct thread *t) {
  siginfo_t about = {.si_signo = SIGSTOP, .si_code = SI_QUEUE};
  about.si_value.sival_ptr = (void *)CLOCK_PAGE;
  syscall(SYS_rt_tgsigqueueinfo, processes[t->process].pid, t->tid, SIGSTOP, &about);
}

bool is_halt(const siginfo_t *about) {
  return about->si_signo == SIGSTOP && about->si_code == SI_QUEUE && about->si_value.sival_ptr == (void *)CLOCK_PAGE;
}
