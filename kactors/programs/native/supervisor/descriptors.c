/* What is known about the descriptors of each process. The first KNOWN_FILES of them are remembered. */
#include "supervisor.h"
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#define CLOSE_ON_EXEC 4 /* CLOSE_RANGE_CLOEXEC */

bool stat_file(const struct process *p, int fd, struct stat *about) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/fd/%d", p->pid, fd);
  return fd >= 0 && !stat(path, about);
}

static bool is_named(const struct process *p, int fd, const char *prefix) {
  char path[64], name[32] = "";
  snprintf(path, sizeof path, "/proc/%d/fd/%d", p->pid, fd);
  return readlink(path, name, sizeof name - 1) > 0 && !strncmp(name, prefix, strlen(prefix));
}

static enum kind find_kind(struct process *p, int fd) {
  struct stat about;
  if (!stat_file(p, fd, &about)) return UNKNOWN;
  unsigned driver = major(about.st_rdev);
  if (fd < KNOWN_FILES) { p->regular[fd].device = about.st_dev; p->regular[fd].number = S_ISREG(about.st_mode) ? about.st_ino : 0; }
  switch (about.st_mode & S_IFMT) {
    case S_IFSOCK: return is_ours(p, fd) ? OURS : WAITS;
    case S_IFIFO: return !is_named(p, fd, "pipe:") ? FIFO : is_timer(about.st_ino) ? TIMER : WAITS;
    case S_IFCHR: return driver == 5 || (driver >= 136 && driver <= 143) ? TERMINAL : PLAIN;
    case 0: return is_named(p, fd, "anon_inode:inotify") ? TELLS : WAITS;
    default: return PLAIN;
  }
}

enum kind kind_of(struct process *p, int fd) {
  bool remembered = fd >= 0 && fd < KNOWN_FILES;
  if (remembered && p->kinds[fd]) return p->kinds[fd] & KIND;
  enum kind kind = find_kind(p, fd);
  if (remembered) p->kinds[fd] = (uint8_t)kind;
  shares |= kind == FIFO;
  asks_for_signals |= kind == TERMINAL;
  return kind;
}

/* Returns whether reads and writes of a descriptor wait; remembered until somebody changes flags. */
bool may_wait(struct process *p, int fd) {
  bool known = fd >= 0 && fd < KNOWN_FILES && kind_of(p, fd);
  if (known && p->kinds[fd] & (NEVER_WAITS | MAY_WAIT)) return p->kinds[fd] & MAY_WAIT;
  int ours = borrow(p, fd);
  if (ours < 0) return false; /* the call itself fails */
  bool waits = !(fcntl(ours, F_GETFL) & O_NONBLOCK);
  close(ours);
  if (known) p->kinds[fd] |= waits ? MAY_WAIT : NEVER_WAITS;
  return waits;
}

/* Flags belong to open files, which several descriptors can share. */
void forget_flags(void) {
  for (int i = 0; i < process_count; i++) {
    struct process *p = &processes[i];
    if (!p->up) continue;
    for (int fd = 0; fd < KNOWN_FILES; fd++) p->kinds[fd] &= KIND;
    memset(p->passes, 0, sizeof p->passes);
  }
  drop_shortcuts();
}

void forget_files(struct process *p, unsigned first, unsigned last) {
  sockets_used = true;
  /* Unsigned, so that one comparison tests both ends of the range. */
  if ((unsigned)p->timer_fd - first <= last - first) p->timer_inode = 0;
  for (unsigned fd = first; fd <= last && fd < KNOWN_FILES; fd++) {
    if (p->held[fd]) close(p->held[fd] - 1);
    stirs |= (p->kinds[fd] & KIND) == FIFO;
    mark(p, (int)fd, false, false);
    mark(p, (int)fd, true, false);
    p->kinds[fd] = 0;
    p->held[fd] = 0;
    p->socks[fd] = 0;
  }
}

/* Forgets what a call is about to change. Not at its stop: other threads may run between that and the call. */
void forget_changed_files(struct thread *t, uint64_t call) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  switch (call) {
    case SYS_close: keep_awaited_file(p, (int)r->rdi); forget_files(p, (unsigned)r->rdi, (unsigned)r->rdi); return;
    case SYS_dup2: case SYS_dup3: forget_files(p, (unsigned)r->rsi, (unsigned)r->rsi); return;
    case SYS_close_range: if (!(r->rdx & CLOSE_ON_EXEC)) forget_files(p, (unsigned)r->rdi, (unsigned)r->rsi); return;
    case SYS_ioctl:
      if ((unsigned)r->rsi == FIONBIO) forget_flags();
      asks_for_signals |= (unsigned)r->rsi == FIOASYNC || (unsigned)r->rsi == TIOCSCTTY || (unsigned)r->rsi == TIOCSPTLCK;
      return;
    case SYS_fcntl:
      if (r->rsi == F_SETFL) { forget_flags(); asks_for_signals |= !!(r->rdx & O_ASYNC); }
  }
}

/* Asks without waiting. The supervisor's own timer may interrupt even that, and a run would differ. */
int poll_once(struct pollfd *asked, int count) {
  int ready;
  while ((ready = poll(asked, (nfds_t)count, 0)) < 0 && errno == EINTR) {}
  return ready;
}

bool is_ready(struct process *p, int fd, int events) {
  int ours = borrow(p, fd);
  if (ours < 0) return true; /* the call itself fails */
  struct pollfd asked = {ours, (short)events, 0};
  int count = poll_once(&asked, 1);
  close(ours);
  return count != 0;
}

/* Waits until a terminal has handled what was written to its master side: echo, and signals for keys such as Ctrl-C.
 * The kernel does that in a thread of its own, for which a poll of the other side waits. */
void settle_terminal(int master) {
  struct pollfd asked = {master, 0, 0};
  pid_t group = 0;
  signals_sent = true;
  if (ioctl(master, TIOCGPGRP, &group) || !group || poll_once(&asked, 1)) return; /* nobody has the other side */
  asked = (struct pollfd){ioctl(master, TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC), POLLIN, 0};
  if (asked.fd < 0) return;
  if (poll_once(&asked, 1)) usleep(1000); /* with input to read it has not waited */
  close(asked.fd);
}
