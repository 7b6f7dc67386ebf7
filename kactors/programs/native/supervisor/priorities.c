/* Priorities and processors. A host has one processor, and the seed decides which thread has it: settings are checked and remembered, and have no effect. */
#include "supervisor.h"
#include <sched.h>
#include <sys/resource.h>

static bool exists(struct thread *t, int number) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/root/proc/%d", t->tid, number);
  return !number || thread_of(number) || (!has_landlock_only && !access(path, F_OK));
}

static long on_affinity(struct thread *t) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  uint64_t mask = 1;
  if (!exists(t, (int)r->rdi)) return -ESRCH;
  if (r->orig_rax == SYS_sched_setaffinity) return !read_memory(p, r->rdx, &mask, 1) ? -EFAULT : (uint32_t)r->rsi && mask & 1 ? 0 : -EINVAL;
  if (!(uint32_t)r->rsi || r->rsi % sizeof mask) return -EINVAL;
  return write_memory(p, r->rdx, &mask, sizeof mask) ? (long)sizeof mask : -EFAULT;
}

static long on_nice(struct thread *t) {
  const struct user_regs_struct *r = &t->regs;
  int which = (int)r->rdi, number = (int)r->rsi, nice = (int)r->rdx;
  if (which < PRIO_PROCESS || which > PRIO_USER) return -EINVAL;
  if (which == PRIO_PROCESS && !exists(t, number)) return -ESRCH;
  struct thread *target = which == PRIO_PROCESS && number ? thread_of(number) : t;
  if (r->orig_rax == SYS_getpriority) return 20 - (target ? processes[target->process].nice : 0);
  if (target) processes[target->process].nice = nice < -20 ? -20 : nice > 19 ? 19 : nice;
  return 0;
}

static long on_policy(struct thread *t) {
  const struct user_regs_struct *r = &t->regs;
  int priority;
  if ((int)r->rdi < 0) return -EINVAL;
  if (!exists(t, (int)r->rdi)) return -ESRCH;
  uint64_t at = r->orig_rax == SYS_sched_setscheduler ? r->rdx : r->rsi;
  if (!read_memory(&processes[t->process], at, &priority, sizeof priority)) return at ? -EFAULT : -EINVAL;
  if (r->orig_rax == SYS_sched_setattr) return 0;
  return priority < 0 || priority > 99 ? -EINVAL : 0;
}

bool on_priority_call(struct thread *t) {
  switch (t->regs.orig_rax) {
    case SYS_sched_getaffinity: case SYS_sched_setaffinity: answer(t, on_affinity(t)); return true;
    case SYS_getpriority: case SYS_setpriority: answer(t, on_nice(t)); return true;
    case SYS_sched_setscheduler: case SYS_sched_setparam: case SYS_sched_setattr: answer(t, on_policy(t)); return true;
    case SYS_ioprio_set: case SYS_ioprio_get: answer(t, 0); return true;
    default: return false;
  }
}
