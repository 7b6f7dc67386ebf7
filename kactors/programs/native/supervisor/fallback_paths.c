/* System calls with paths on a host without namespaces: each gets the real path, and is made at once, before
 * another thread can put its own path in the same place.
 *
 * Landlock does not cover modes, owners, times and attributes of files, and in its older versions neither
 * truncation nor local sockets. So these are refused here unless the file is on the host's disk.
 */
#include "fallback.h"
#include <stddef.h>
#include <sys/inotify.h>
#include <sys/socket.h>
#include <sys/un.h>

#define PATHS (SCRATCH + 2 * PATH) /* two for a call, then four for calls of execve, which run later */

struct path_argument { int folder, path; enum use use; bool follows; };
static const struct path_call { int number; struct path_argument first, second; } path_calls[] = {
  {SYS_open, {-1, 0, READS, true}}, {SYS_openat, {0, 1, READS, true}}, {SYS_creat, {-1, 0, WRITES, true}}, {SYS_truncate, {-1, 0, WRITES, true}},
  {SYS_stat, {-1, 0}}, {SYS_lstat, {-1, 0}}, {SYS_newfstatat, {0, 1}}, {SYS_statx, {0, 1}}, {SYS_statfs, {-1, 0}},
  {SYS_access, {-1, 0}}, {SYS_faccessat, {0, 1}}, {SYS_faccessat2, {0, 1}}, {SYS_readlink, {-1, 0}}, {SYS_readlinkat, {0, 1}},
  {SYS_chdir, {-1, 0}}, {SYS_execve, {-1, 0}}, {SYS_execveat, {0, 1}}, {SYS_inotify_add_watch, {-1, 1, WRITES, true}},
  {SYS_getxattr, {-1, 0}}, {SYS_lgetxattr, {-1, 0}}, {SYS_listxattr, {-1, 0}}, {SYS_llistxattr, {-1, 0}},
  {SYS_mkdir, {-1, 0, CREATES}}, {SYS_mkdirat, {0, 1, CREATES}}, {SYS_mknod, {-1, 0, CREATES}}, {SYS_mknodat, {0, 1, CREATES}},
  {SYS_symlink, {-1, 1, CREATES}}, {SYS_symlinkat, {1, 2, CREATES}},
  {SYS_unlink, {-1, 0, CHANGES}}, {SYS_unlinkat, {0, 1, CHANGES}}, {SYS_rmdir, {-1, 0, CHANGES}},
  {SYS_chmod, {-1, 0, CHANGES, true}}, {SYS_fchmodat, {0, 1, CHANGES, true}},
  {SYS_chown, {-1, 0}}, {SYS_lchown, {-1, 0}}, {SYS_fchownat, {0, 1}}, /* single_user.c answers them */
  {SYS_utime, {-1, 0, CHANGES, true}}, {SYS_utimes, {-1, 0, CHANGES, true}}, {SYS_futimesat, {0, 1, CHANGES, true}}, {SYS_utimensat, {0, 1, CHANGES, true}},
  {SYS_setxattr, {-1, 0, CHANGES, true}}, {SYS_lsetxattr, {-1, 0, CHANGES}}, {SYS_removexattr, {-1, 0, CHANGES, true}}, {SYS_lremovexattr, {-1, 0, CHANGES}},
  {SYS_rename, {-1, 0, CHANGES}, {-1, 1, CREATES}}, {SYS_renameat, {0, 1, CHANGES}, {2, 3, CREATES}}, {SYS_renameat2, {0, 1, CHANGES}, {2, 3, CREATES}},
  {SYS_link, {-1, 0, WRITES}, {-1, 1, CREATES}}, {SYS_linkat, {0, 1, WRITES}, {2, 3, CREATES}},
};

static const struct path_call *path_call_of(int number) {
  for (size_t i = 0; i < sizeof path_calls / sizeof *path_calls; i++)
    if (path_calls[i].number == number) return &path_calls[i];
  return NULL;
}

bool is_path_call(int number) { return path_call_of(number); }

/* Closes a file, and returns whether it is the machine's. Pipes and the program's output are nobody's. */
static bool is_foreign(int file) {
  char real[PATH];
  struct stat about;
  if (file < 0) return false;
  bool foreign = read_location(file, real) && real[0] == '/' && !is_below(real, host_disk) && strncmp(real, "/memfd:", 7) && !fstat(file, &about) && !is_output(&about);
  close(file);
  return foreign;
}

/* Returns whether a real path leads to a file of the machine, or may do so through a link in /proc. */
static bool leads_to_machine(struct thread *t, const char *real, bool follows) {
  int fd, used = 0, pid;
  if (sscanf(real, "/proc/%d/fd/%d%n", &pid, &fd, &used) == 2 && !real[used] && pid == processes[t->process].pid) return is_foreign(open_descriptor(t, fd));
  int file = open_path(t, AT_FDCWD, real, O_PATH | (follows ? 0 : O_NOFOLLOW));
  if (file >= 0) return is_foreign(file);
  if (errno != ENOENT) return errno == ELOOP || errno == EXDEV;
  /* It may be missing for the supervisor alone, behind a link to /proc/self. */
  char parent[PATH];
  struct stat about;
  snprintf(parent, sizeof parent, "%s", real);
  while (lstat(parent, &about) && strrchr(parent, '/') > parent) *strrchr(parent, '/') = 0;
  return !S_ISDIR(about.st_mode) || leads_to_machine(t, parent, true);
}

/* Landlock decides which devices can be opened. */
static bool is_device(const char *real) {
  struct stat about;
  return !stat(real, &about) && S_ISCHR(about.st_mode);
}

static int folder_in(struct thread *t, struct path_argument operand) { return operand.folder < 0 ? AT_FDCWD : (int)*argument(t, operand.folder); }

/* Returns whether a call means the target of a link at the end of its path. */
static bool means_target(struct thread *t, struct path_argument operand) {
  const struct user_regs_struct *r = &t->regs;
  uint64_t flags = *argument(t, operand.path + 1);
  switch (r->orig_rax) {
    case SYS_open: case SYS_openat: return !(flags & (O_NOFOLLOW | O_EXCL));
    case SYS_inotify_add_watch: return !(flags & IN_DONT_FOLLOW);
    case SYS_statx: return !(flags & AT_SYMLINK_NOFOLLOW);
    case SYS_newfstatat: case SYS_faccessat2: return !(r->r10 & AT_SYMLINK_NOFOLLOW);
    case SYS_fchownat: case SYS_execveat: return !(r->r8 & AT_SYMLINK_NOFOLLOW);
    case SYS_lstat: case SYS_lchown: case SYS_readlink: case SYS_readlinkat: case SYS_lgetxattr: case SYS_llistxattr: return false;
    case SYS_execve: return operand.follows;
    default: return operand.follows || operand.use == READS;
  }
}

/* Puts the real path in the place of an argument; returns 0, or an error. */
static int translate(struct thread *t, struct path_argument operand, int slot, char *real) {
  struct process *p = &processes[t->process];
  char path[PATH] = "", seen[PATH];
  uint64_t at = *argument(t, operand.path), address = PATHS + (uint64_t)slot * PATH;
  real[0] = 0;
  if (at && !read_text(p, at, path, sizeof path)) return EFAULT;
  if (!path[0]) return operand.use != READS && is_foreign(open_descriptor(t, folder_in(t, operand))) ? EROFS : 0;
  if (!absolute_name(t, folder_in(t, operand), path, means_target(t, operand), seen)) return path[0] == '/' ? ENAMETOOLONG : EBADF;
  int error = resolve(p->pid, seen, operand.use, real);
  if (error) return error;
  /* Scripts see the name by which they are executed, so that stays the link's if the kernel can follow it. */
  if (t->regs.orig_rax == SYS_execve && !operand.follows && access(real, F_OK)) { operand.follows = true; return translate(t, operand, slot, real); }
  if (operand.use != READS && leads_to_machine(t, real, operand.follows) && !(operand.use == WRITES && is_device(real))) return EROFS;
  write_memory(p, address, real, strlen(real) + 1);
  *argument(t, operand.path) = address;
  t->changed = true;
  return 0;
}

static void answer_text(struct thread *t, uint64_t to, const char *text, size_t size) {
  answer(t, write_memory(&processes[t->process], to, text, size) ? (long)size : -EFAULT);
}

static void on_readlink(struct thread *t, const char *real, int index) {
  char target[PATH];
  ssize_t size = readlink(real, target, sizeof target - 1);
  if (size < 0) { answer(t, -errno); return; }
  target[size] = 0;
  int link = open(real, O_PATH | O_NOFOLLOW | O_CLOEXEC);
  if (link >= 0) { note_access(link); close(link); }
  const char *seen = is_below(real, "/proc") ? as_seen(target) : target;
  answer_text(t, *argument(t, index + 1), seen, strnlen(seen, (uint32_t)*argument(t, index + 2)));
}

static void on_getcwd(struct thread *t) {
  char seen[PATH];
  if (!absolute_name(t, AT_FDCWD, ".", false, seen)) answer(t, -ENOENT);
  else if (strlen(seen) >= t->regs.rsi) answer(t, -ERANGE);
  else answer_text(t, t->regs.rdi, seen, strlen(seen) + 1);
}

static void on_call_with_path(struct thread *t, const struct path_call *call) {
  struct path_argument first = call->first;
  char real[PATH], second[PATH];
  bool executes = call->number == SYS_execve || call->number == SYS_execveat;
  if (call->number == SYS_open || call->number == SYS_openat) {
    uint64_t flags = *argument(t, first.path + 1);
    if (flags & (O_CREAT | O_TRUNC | O_WRONLY | O_RDWR)) first.use = WRITES;
    if (read_text(&processes[t->process], *argument(t, first.path), real, sizeof real) && open_made_up(t, folder_in(t, first), real, first.path, flags)) return;
  }
  if (call->number == SYS_utimensat && t->regs.r10 & AT_SYMLINK_NOFOLLOW) first.follows = false;
  int error = translate(t, first, executes ? 2 + t->number % 4 : 0, real);
  if (!error && call->second.path) error = translate(t, call->second, 1, second);
  if (error) answer(t, -error);
  else if (executes) { on_path_call(t); run_next(t); }
  else if (real[0] && (call->number == SYS_readlink || call->number == SYS_readlinkat)) on_readlink(t, real, first.path);
  else if (!on_user_call(t)) {
    on_path_call(t);
    if (t->state == READY && t->phase == BEFORE_CALL && (long)t->regs.orig_rax >= 0) finish_call(t);
  }
}

/* Writes the real address of a local socket to PATHS; returns its size, 0 for other addresses, or an error below 0. */
static long translate_address(struct thread *t, uint64_t at, uint32_t size) {
  struct process *p = &processes[t->process];
  const size_t head = offsetof(struct sockaddr_un, sun_path);
  struct { struct sockaddr_un address; char end; } given = {0};
  struct sockaddr_un real = {.sun_family = AF_UNIX};
  char seen[PATH], path[2 * PATH];
  if (!at || size <= head || size > sizeof real) return 0;
  read_memory(p, at, &given.address, size);
  if (given.address.sun_family != AF_UNIX) return 0;
  if (given.address.sun_path[0]) {
    if (!absolute_name(t, AT_FDCWD, given.address.sun_path, t->regs.orig_rax != SYS_bind, seen)) return -ENAMETOOLONG;
    if (resolve(p->pid, seen, t->regs.orig_rax == SYS_bind ? CREATES : READS, path)) return -EADDRINUSE;
    if (leads_to_machine(t, path, true)) return -EACCES;
    size = (uint32_t)strlen(path) + 1;
  } else { /* an abstract name gets that of the host's disk in front of it */
    int prefix = sprintf(path, "%c%s", 0, strstr(host_disk, "kactors-") + 8);
    memcpy(path + prefix, given.address.sun_path + 1, size - head - 1);
    size += (uint32_t)prefix - (uint32_t)head - 1;
  }
  if (size > sizeof real.sun_path) return -ENAMETOOLONG;
  memcpy(real.sun_path, path, size);
  write_memory(p, PATHS, &real, sizeof real);
  return (long)(head + size);
}

static bool on_address(struct thread *t) {
  struct process *p = &processes[t->process];
  struct user_regs_struct *r = &t->regs;
  struct mmsghdr message;
  long size = 0;
  if (r->orig_rax == SYS_sendmmsg) {
    for (uint64_t i = 0; i < (uint32_t)r->rdx && i < 1024 && !size; i++) {
      read_memory(p, r->rsi + i * sizeof message, &message, sizeof message);
      if (translate_address(t, (uint64_t)message.msg_hdr.msg_name, message.msg_hdr.msg_namelen)) size = -EOPNOTSUPP;
    }
  } else if (r->orig_rax == SYS_sendmsg) {
    read_memory(p, r->rsi, &message.msg_hdr, sizeof message.msg_hdr);
    if ((size = translate_address(t, (uint64_t)message.msg_hdr.msg_name, message.msg_hdr.msg_namelen)) > 0) {
      message.msg_hdr.msg_name = (void *)PATHS;
      message.msg_hdr.msg_namelen = (socklen_t)size;
      write_memory(p, r->rsi = PATHS + PATH, &message.msg_hdr, sizeof message.msg_hdr);
    }
  } else {
    int index = r->orig_rax == SYS_sendto ? 4 : 1;
    if ((size = translate_address(t, *argument(t, index), (uint32_t)*argument(t, index + 1))) > 0) {
      *argument(t, index) = PATHS;
      *argument(t, index + 1) = (uint64_t)size;
    }
  }
  if (size < 0) answer(t, size);
  if (size > 0) {
    shares = stirs = t->changed = true;
    if (r->orig_rax == SYS_bind) bind_to_path(t);
    if (t->state == READY && t->phase == BEFORE_CALL) finish_call(t);
  }
  return size;
}

/* Makes a call that names a file; returns false for other calls. */
bool on_translated_path(struct thread *t) {
  const struct path_call *call = path_call_of((int)t->regs.orig_rax);
  if (call) { on_call_with_path(t, call); return true; }
  switch (t->regs.orig_rax) {
    case SYS_getcwd: on_getcwd(t); return true;
    case SYS_bind: case SYS_connect: case SYS_sendto: case SYS_sendmsg: case SYS_sendmmsg: return on_address(t);
    case SYS_fchmod: case SYS_fsetxattr: case SYS_fremovexattr:
      if (is_foreign(open_descriptor(t, (int)t->regs.rdi))) answer(t, -EROFS); else on_path_call(t);
      return true;
    default: return false;
  }
}
