/* Process numbers that repeat, on a host without a PID namespace. They lie above those of the kernel,
 * so one that is not translated names no process of the machine.
 */
#include "fallback.h"
#include <sched.h>
#include <signal.h>
#include <sys/wait.h>

#define NO_PROCESS 0x3fffffff

static pid_t *tids; /* by number, from `first_number` */
static int first_number, tid_count;

void begin_numbers(int first) { first_number = first; }

int new_number(pid_t tid) {
  tids = grown(tids, tid_count, sizeof *tids);
  tids[tid_count] = tid;
  return first_number + tid_count++;
}

/* Returns 1 for a process that is not the program's. */
static int number_of(pid_t tid) {
  for (int i = tid_count - 1; i >= 0; i--)
    if (tids[i] == tid) return first_number + i;
  return 1;
}

pid_t real_number(int number) { return number >= first_number && number - first_number < tid_count ? tids[number - first_number] : NO_PROCESS; }

/* Keeps 0 and -1, and the sign of a process group. */
static bool translate_argument(unsigned long long *argument) {
  int number = (int)*argument;
  if (number > 0 || number < -1) *argument = (uint64_t)(long)(number > 0 ? real_number(number) : -real_number(-number));
  return true;
}

/* Returns whether a signal could reach a process of the machine, which may have the number of one that has ended. */
static bool misses_program(int number) {
  for (int i = 0; i < process_count && number < -1; i++)
    if (processes[i].up && getpgid(processes[i].pid) == real_number(-number)) return false;
  return number && !thread_of(number);
}

/* Returns whether a call has process numbers among its arguments, which are then the kernel's. */
bool translate_arguments(long call, struct user_regs_struct *r) {
  switch (call) {
    case SYS_tgkill: case SYS_rt_tgsigqueueinfo: case SYS_setpgid: return translate_argument(&r->rdi) && translate_argument(&r->rsi);
    case SYS_kill: case SYS_tkill: case SYS_rt_sigqueueinfo: case SYS_wait4: case SYS_getpgid: case SYS_getsid: case SYS_prlimit64:
      return translate_argument(&r->rdi);
    case SYS_waitid: return translate_argument(&r->rsi);
    default: return false;
  }
}

void translate_result(struct process *p, long call, struct user_regs_struct *r) {
  siginfo_t about;
  switch (call) {
    case SYS_getpid: case SYS_gettid: case SYS_getppid: case SYS_getpgrp: case SYS_getpgid: case SYS_getsid: case SYS_setsid:
    case SYS_set_tid_address: case SYS_clone: case SYS_fork: case SYS_vfork: case SYS_wait4:
      if ((long)r->rax > 0) r->rax = (uint64_t)number_of((pid_t)r->rax);
      break;
    case SYS_waitid:
      if (r->rax || !read_memory(p, r->rdx, &about, sizeof about) || !about.si_pid) break;
      about.si_pid = number_of(about.si_pid);
      write_memory(p, r->rdx, &about, sizeof about);
  }
}

/* The C library keeps the number of a thread where the flags of clone say. */
void translate_birth(struct thread *parent, const struct thread *child) {
  uint64_t flags = parent->asked.orig_rax == SYS_clone ? parent->asked.rdi : 0;
  if (flags & CLONE_PARENT_SETTID) write_memory(&processes[parent->process], parent->asked.rdx, &child->number, 4);
  if (flags & CLONE_CHILD_SETTID) write_memory(&processes[child->process], CHILD_TID_ARGUMENT(parent->asked), &child->number, 4);
  parent->phase = BEFORE_CALL; /* so that it stops with the result */
  parent->changed = true;
}

void translate_signal(struct thread *t, siginfo_t *about) {
  if (about->si_signo != SIGCHLD && about->si_code != SI_USER && about->si_code != SI_TKILL) return;
  if (about->si_pid >= first_number) return;
  about->si_pid = about->si_pid == getpid() ? 0 : number_of(about->si_pid);
  about->si_uid = 0;
  ptrace(PTRACE_SETSIGINFO, t->tid, 0, about);
}

static bool on_number_call(struct thread *t) {
  const struct user_regs_struct *r = &t->regs;
  switch (r->orig_rax) {
    case SYS_kill: case SYS_tkill: case SYS_tgkill: case SYS_rt_sigqueueinfo: case SYS_rt_tgsigqueueinfo:
      if (misses_program((int)r->rdi)) { answer(t, -ESRCH); return true; }
      signals_sent = true;
      break;
    case SYS_set_tid_address: t->cleared = r->rdi; break;
    case SYS_setsid: processes[t->process].detached = true; break;
    case SYS_prlimit64: if (r->rdi && !thread_of((int)r->rdi)) { answer(t, -ESRCH); return true; } break;
    case SYS_getpid: case SYS_gettid: case SYS_getppid: case SYS_getpgrp: case SYS_getpgid: case SYS_getsid: case SYS_setpgid: break;
    default: return false;
  }
  finish_call(t);
  return true;
}

/* Returns a file about the calling process as the kernel would write it, for proc.c; to be freed. */
char *fixed_process_file(struct thread *t, const char *name) {
  const struct process *p = &processes[t->process];
  int parent = p->parent < 0 ? 1 : processes[p->parent].number;
  char *text = NULL;
  size_t size;
  FILE *to = open_memstream(&text, &size);
  if (!strcmp(name, "stat")) fprintf(to, "%d (program) R %d %d %d 0 -1", p->number, parent, p->number, p->number);
  for (int field = 9; field <= 52 && !strcmp(name, "stat"); field++) fputs(field == 20 ? " 1" : " 0", to);
  if (!strcmp(name, "status")) fprintf(to, "Name:\tprogram\nState:\tR\nTgid:\t%d\nPid:\t%d\nPPid:\t%d\nUid:\t0\t0\t0\t0\nGid:\t0\t0\t0\t0\nThreads:\t1\n", p->number, p->number, parent);
  if (!strcmp(name, "mountinfo")) fputs("1 1 0:1 / / rw\n", to);
  fclose(to);
  return text;
}

bool on_fallback_call(struct thread *t) { return on_number_call(t) || on_translated_path(t); }
