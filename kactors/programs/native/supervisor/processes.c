/* The beginning and the end of threads and processes, and waiting for children. */
#include "supervisor.h"
#include <sched.h>
#include <sys/resource.h>
#include <sys/wait.h>

#define P_DESCRIPTOR 3 /* P_PIDFD */

struct process *processes;
struct thread *threads;
int process_count, thread_count;
bool first_of_all;

int process_of(int number) {
  for (int i = process_count - 1; i >= 0; i--)
    if (processes[i].up && processes[i].number == number) return i;
  return -1;
}

struct thread *thread_of(int number) {
  for (int i = 0; i < thread_count; i++)
    if (threads[i].number == number) return &threads[i];
  return NULL;
}

static struct thread *find(pid_t tid) {
  for (int i = 0; i < thread_count; i++)
    if (threads[i].tid == tid) return &threads[i];
  return NULL;
}

/* Returns a thread of a process that is not its first one, or NULL. */
static struct thread *later_thread(int process) {
  for (int i = thread_count - 1; i >= 0; i--)
    if (threads[i].process == process && threads[i].tid != processes[process].pid) return &threads[i];
  return NULL;
}

/* -- beginning ---------------------------------------------------------------------------- */

struct thread *add_thread(pid_t tid, int process) {
  threads = grown(threads, thread_count, sizeof *threads);
  struct thread *t = &threads[thread_count++];
  *t = (struct thread){.tid = tid, .process = process, .since = clocks[NOW]};
  t->asked.orig_rax = (uint64_t)-1;
  set_ready(t);
  return t;
}

static int add_process(int parent, pid_t pid) {
  int index = 1;
  while (index < process_count && processes[index].up) index++;
  if (index == process_count) processes = grown(processes, process_count++, sizeof *processes);
  struct process *p = &processes[index];
  *p = processes[parent];
  p->pid = pid;
  p->parent = parent;
  p->mem = p->lender = p->timers_made = 0;
  p->used = p->children_used = 0;
  p->detached = p->stopped = false;
  memset(p->held, 0, sizeof p->held);
  drop_shortcuts();
  /* A stream of its own: with a copy of the parent's, both would get the same random bytes. */
  p->chance = draw(&processes[parent].chance) | 1;
  p->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
  if (p->pidfd < 0) fail("the program has more processes than the limit of open files permits: raise 'ulimit -Hn'");
  open_memory(p);
  return index;
}

/* A thread has begun another one, or a process. After vfork it stays in its call until the child executes or ends. */
void on_birth(struct thread *t, bool lends) {
  unsigned long tid;
  int status, process = t->process, parent = (int)(t - threads);
  uint64_t flags = t->asked.orig_rax == SYS_clone ? t->asked.rdi : 0;
  uint64_t cleared = flags & CLONE_CHILD_CLEARTID ? CHILD_TID_ARGUMENT(t->asked) : 0;
  ptrace(PTRACE_GETEVENTMSG, t->tid, 0, &tid);
  if (reap((pid_t)tid, &status) < 0 || !WIFSTOPPED(status)) return;
  int number = number_in_host((pid_t)tid);
  if (!(flags & CLONE_THREAD)) {
    process = add_process(t->process, (pid_t)tid);
    processes[process].number = number;
    if (flags & CLONE_PARENT) processes[process].parent = processes[t->process].parent;
    if (lends) { t->state = LENDING; processes[process].lender = t->tid; }
  }
  struct thread *child = add_thread((pid_t)tid, process);
  child->number = number;
  child->cleared = cleared;
  if (has_landlock_only) translate_birth(&threads[parent], child);
}

static void release_lender(struct process *p) {
  struct thread *lender = p->lender ? find(p->lender) : NULL;
  p->lender = 0;
  if (lender) set_ready(lender);
}

static void release_thread(struct thread *t) {
  sleepers -= t->state == ASLEEP;
  drop_watch(t);
  if (t->stat_file) close(t->stat_file - 1);
}

static void remove_thread(struct thread *t) {
  release_thread(t);
  *t = threads[--thread_count];
}

void on_exec(struct thread *t) {
  int process = t->process, status;
  struct process *p = &processes[process];
  struct thread caller = *t;
  for (struct thread *other; (other = later_thread(process));) {
    if (other->tid != caller.tid) reap(other->tid, &status);
    remove_thread(other);
  }
  t = find(p->pid);
  release_thread(t);
  *t = (struct thread){.tid = p->pid, .number = p->number, .process = process, .used = caller.used, .since = clocks[NOW]};
  t->asked.orig_rax = (uint64_t)-1;
  set_ready(t);
  forget_files(p, 0, ~0u);
  forget_timers(process, false);
  p->image = 0;
  release_lender(p);
  if (!finish_call(t)) return; /* the vDSO may be changed at any time, but the registers only after the call */
  t->changed = false;
  t->phase = OUTSIDE;
  install(t, false);
}

/* -- ending ------------------------------------------------------------------------------- */

/* Holds the end of the first thread while there are others: without it, /proc has no files of the process. */
void on_exit_thread(struct thread *t) {
  struct process *p = &processes[t->process];
  uint64_t all = ~0UL;
  uint32_t none = 0;
  if (t->tid != p->pid || !later_thread(t->process)) return;
  ptrace(PTRACE_SETSIGMASK, t->tid, sizeof all, &all);
  if (t->cleared) write_memory(p, t->cleared, &none, sizeof none);
  wake_futex(t->process, t->cleared, INT32_MAX, ~0u);
  park(t, FOR_THREADS, NEVER);
}

/* Waits until number 1 of the host has reaped an orphan: until then others would still see it. */
static void await_reaping(const struct process *p) {
  char text[2048];
  int parent = 0;
  if (has_landlock_only) return;
  if (read_about(p->pid, "stat", text, sizeof text)) sscanf(strrchr(text, ')') + 1, " %*c %d", &parent);
  if (!parent || !read_about(parent, "status", text, sizeof text) || !strstr(text, "TracerPid:\t0\n") || number_in_host(parent) != 1) return;
  for (int round = 0; !kill(p->pid, 0) && keeps_waiting(round, "an orphan whose removal takes long in real time"); round++) {}
}

/* Tells the world of the end of the program. A first process that succeeds may leave others behind, as
 * daemon(3) does: the program then ends with the last of them. */
static void report_end(int process, int status) {
  static int first_code;
  int code = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
  if (!process) first_code = code;
  if (processes[0].up) return;
  if (!process && thread_count) tell(EXITED, code, true, NULL, 0);
  if (!thread_count) tell(EXITED, process && processes[process].detached && !first_code ? code : first_code, false, NULL, 0);
}

/* Takes the reports of a process that ends. All its threads have to be gone before another one runs: else the order varies. */
void bury(int process, int status) {
  struct process *p = &processes[process];
  if (!p->up) return;
  p->up = false;
  for (struct thread *t; (t = later_thread(process)) || (t = find(p->pid));) {
    int last = status;
    while (reap(t->tid, &last) > 0 && WIFSTOPPED(last)) ptrace(PTRACE_CONT, t->tid, 0, 0);
    if (t->tid == p->pid) status = last;
    remove_thread(t);
  }
  changes++;
  signals_sent = stirs = true;
  release_lender(p);
  close(p->mem);
  close(p->pidfd);
  forget_files(p, 0, ~0u);
  forget_timers(process, true);
  for (int i = 0; i < process_count; i++)
    if (processes[i].parent == process) processes[i].parent = -1;
  if (p->parent >= 0) processes[p->parent].children_used += p->used + p->children_used;
  else if (process) await_reaping(p);
  if (process) child_changed(p->parent);
  report_end(process, status);
  if (!process && first_of_all) end_all();
}

void on_end(struct thread *t, int status) {
  int process = t->process;
  uint64_t cleared = t->cleared;
  bool alone = t->tid != processes[process].pid && t->asked.orig_rax == SYS_exit && WIFEXITED(status);
  remove_thread(t);
  if (!alone) { bury(process, status); return; }
  wake_futex(process, cleared, INT32_MAX, ~0u); /* the kernel has cleared its number, for pthread_join */
  if (sleepers) signals_sent = true;            /* and has released its robust mutexes */
  if (process_count > 1) signals_sent = true;   /* and has sent its children their PR_SET_PDEATHSIG */
  struct thread *first = find(processes[process].pid);
  if (first->state == PARKED && first->wait == FOR_THREADS && !later_thread(process)) call_again(first);
}

void end_all(void) {
  /* All are killed before any is waited for: number 1 of a namespace ends only after the others. */
  for (int i = 0; i < process_count; i++)
    if (processes[i].up) kill(processes[i].pid, SIGKILL);
  for (int i = process_count - 1; i >= 0; i--) bury(i, SIGKILL);
}

/* Returns a thread of a process that can make a system call for us, or NULL. */
static struct thread *stopped_thread(int process) {
  for (struct thread *t = threads; t < threads + thread_count; t++)
    if (t->process == process && t->state == PARKED && t->wait != FOR_TURN && !has_report(t->tid)) return t;
  return NULL;
}

/* Ends all processes between two turns. Each parent reaps its children first: otherwise their processor time would
 * reach no ancestor, and be missing from what kactors reports. */
void end_children_first(void) {
  for (int i = process_count - 1; i > 0; i--) {
    int parent = processes[i].parent;
    if (!processes[i].up || parent < 0 || has_landlock_only) continue;
    kill(processes[i].pid, SIGKILL);
    bury(i, SIGKILL);
    struct thread *t = stopped_thread(parent);
    if (t) make_call(t, SYS_wait4, (uint64_t)processes[i].number, 0, WNOHANG | __WALL, 0, 0, 0);
  }
  end_all();
}

/* Takes the reports of processes that end because number 1 of their namespace does: it waits for them. */
void release_namespace(void) {
  static int init = -1;
  char text[1024];
  siginfo_t ended = {0};
  if (init < 0 && process_count) {
    snprintf(text, sizeof text, "/proc/%d/root/proc/1/stat", processes[0].pid);
    init = open(text, O_RDONLY | O_CLOEXEC);
  }
  if (waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT | __WALL) || !ended.si_pid) return;
  ssize_t size = pread(init, text, sizeof text - 1, 0);
  text[size > 0 ? size : 0] = 0;
  if (state_in(text) == 'X') collect_reports();
}

/* -- waiting for children ----------------------------------------------------------------- */

/* Asks for children without waiting, and answers the call if there is a result. */
static bool ask_for_child(struct thread *t) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *asked = &t->asked;
  bool by_id = asked->orig_rax == SYS_waitid;
  uint64_t options = by_id ? asked->r10 : asked->rdx, usage = by_id ? asked->r8 : asked->r10, about = asked->rdx ? asked->rdx : SCRATCH;
  long result = by_id ? make_call(t, SYS_waitid, asked->rdi, asked->rsi, about, options | WNOHANG, 0, 0)
                      : make_call(t, SYS_wait4, asked->rdi, asked->rsi, options | WNOHANG, 0, 0, 0);
  int child = (int)result;
  if (by_id && !result) read_memory(p, about + 16, &child, sizeof child);
  if (!child && !(options & WNOHANG)) {
    if (!by_id || asked->rdi != P_DESCRIPTOR || may_wait(p, (int)asked->rsi)) return false;
    result = -EAGAIN;
  }
  if (usage && result >= 0 && child && write_usage(p, usage, 0)) result = -EFAULT;
  answer(t, result);
  return true;
}

void wait_for_child(struct thread *t) {
  if (!ask_for_child(t)) park(t, FOR_CHILD, NEVER);
}

/* A child has ended, stopped or continued. Any process may have adopted one whose parent is -1.
 * Those that wait learn of it before a handler of SIGCHLD runs, which could take the child away. */
void child_changed(int parent) {
  signals_sent = true;
  for (int i = 0; i < thread_count; i++) {
    struct thread *t = &threads[i];
    if (t->state == PARKED && t->wait == FOR_CHILD && (parent < 0 || t->process == parent)) ask_for_child(t);
  }
}
