/* Locks of files, and descriptors that tell of changed files. */
#include "supervisor.h"
#include <poll.h>
#include <sys/file.h>
#include <sys/inotify.h>

/* -- locks of files ----------------------------------------------------------------------- */

/* Returns the process that has a lock of fcntl in the way of a thread's call: -1 if an open file has it, 0 if it is free. */
static pid_t holder_of_lock(struct thread *t) {
  struct process *p = &processes[t->process];
  struct flock lock;
  int ours = borrow(p, (int)t->asked.rdi);
  read_memory(p, t->asked.rdx, &lock, sizeof lock);
  /* Asked about F_UNLCK, newer kernels report the open file's own lock. */
  bool free = lock.l_type == F_UNLCK || fcntl(ours, t->asked.rsi == F_SETLKW ? F_GETLK : F_OFD_GETLK, &lock) || lock.l_type == F_UNLCK;
  close(ours);
  return free || (t->asked.rsi == F_SETLKW && lock.l_pid == p->pid) ? 0 : lock.l_pid ? lock.l_pid : -1;
}

static bool waits_for_process(const struct thread *t) {
  return t->state == PARKED && t->wait == FOR_FILES && t->asked.orig_rax == SYS_fcntl && t->asked.rsi == F_SETLKW;
}

/* Returns whether the holder of the lock that a thread wants waits, perhaps through others, for that thread's process. */
static bool closes_cycle(struct thread *t) {
  struct thread *waiter = t;
  for (int steps = 0; waiter && steps < 10; steps++) { /* as far as Linux looks */
    pid_t holder = holder_of_lock(waiter);
    if (holder == processes[t->process].pid) return true;
    waiter = NULL;
    for (int i = 0; i < thread_count; i++)
      if (processes[threads[i].process].pid == holder && waits_for_process(&threads[i])) waiter = &threads[i];
  }
  return false;
}

/* Holds a call that waits for a lock. Other programs of the host may have it, so they are looked after, too. */
void on_lock(struct thread *t) {
  bool waits = t->regs.orig_rax == SYS_flock ? !(t->regs.rsi & (LOCK_NB | LOCK_UN)) : t->regs.rsi == F_SETLKW || t->regs.rsi == F_OFD_SETLKW;
  if (!waits) return;
  wait_for_files(t, (int)t->regs.rdi, FOR_LOCK, NEVER);
  if (waits_for_process(t) && closes_cycle(t)) answer(t, -EDEADLK);
  if (t->state == PARKED) shares = true;
}

/* Returns whether a thread would get the lock at once. */
bool lock_is_free(struct thread *t) {
  if (t->asked.orig_rax != SYS_flock) return !holder_of_lock(t);
  /* Such a lock belongs to the open file, which our copy shares: taking it here gives it to the program. */
  int ours = borrow(&processes[t->process], t->fd);
  bool free = !flock(ours, (int)t->asked.rsi | LOCK_NB) || errno != EWOULDBLOCK;
  close(ours);
  return free;
}

/* -- changed files (inotify) -------------------------------------------------------------- */

/* Reads what has changed. The numbers that connect the two names of a file are the kernel's: count anew. */
void on_read_changes(struct thread *t) {
  struct process *p = &processes[t->process];
  static uint32_t last, count;
  char data[65536];
  int fd = (int)t->regs.rdi;
  uint64_t at = t->regs.rsi;
  if (t->regs.orig_rax != SYS_read) { on_blocking(t, fd, POLLIN); return; }
  if (!is_ready(p, fd, POLLIN)) {
    if (!may_wait(p, fd)) return; /* the call itself says so */
    t->again = true;
    wait_for_files(t, fd, POLLIN, NEVER);
    return;
  }
  if (t->regs.rdx > sizeof data) { t->regs.rdx = sizeof data; t->changed = true; }
  if (!finish_call(t) || (long)t->regs.rax <= 0) return;
  size_t size = t->regs.rax;
  read_memory(p, at, data, size);
  for (size_t i = 0; i + sizeof(struct inotify_event) <= size;) {
    struct inotify_event *event = (void *)(data + i);
    if (event->cookie && event->cookie != last) { last = event->cookie; count++; }
    if (event->cookie) event->cookie = count;
    i += sizeof *event + event->len;
  }
  write_memory(p, at, data, size);
}
