/* Users on a host for which the kernel has only one: an ordinary user's without /etc/subuid, or one without namespaces.
 *
 * Programs can change their user and give files away, and see that they have. The kernel checks no permission by these numbers.
 */
#include "files.h"
#include <sys/prctl.h>

#define UNCHANGED ((uint32_t)-1)

const int user_calls[] = {
  SYS_getuid, SYS_geteuid, SYS_getresuid, SYS_setuid, SYS_setreuid, SYS_setresuid, SYS_setfsuid,
  SYS_getgid, SYS_getegid, SYS_getresgid, SYS_setgid, SYS_setregid, SYS_setresgid, SYS_setfsgid,
  SYS_getgroups, SYS_setgroups, SYS_chown, SYS_lchown, SYS_fchown, SYS_fchownat, -1};

void begin_as_user(struct process *p, const struct launch *launch) {
  for (int i = 0; i < 3; i++) { p->users.user[i] = launch->user; p->users.group[i] = launch->group; }
  for (int i = 0; i < launch->groups.count && i < MOST_GROUPS; i++) p->users.groups[p->users.group_count++] = (uint32_t)atol(launch->groups.items[i]);
}

/* setpriv and others change their user before their groups, and ask to keep root's capabilities for that. */
static bool is_privileged(struct thread *t) {
  return !processes[t->process].users.user[EFFECTIVE] || make_call(t, SYS_prctl, PR_GET_KEEPCAPS, 0, 0, 0, 0, 0) == 1;
}

static long set_ids(uint32_t *ids, bool is_root, uint32_t real, uint32_t effective, uint32_t saved) {
  uint32_t wanted[] = {real, effective, saved};
  for (int i = 0; i < 3 && !is_root; i++)
    if (wanted[i] != UNCHANGED && wanted[i] != ids[REAL] && wanted[i] != ids[EFFECTIVE] && wanted[i] != ids[SAVED]) return -EPERM;
  for (int i = 0; i < 3; i++)
    if (wanted[i] != UNCHANGED) ids[i] = wanted[i];
  return 0;
}

static long on_ids(struct thread *t, uint32_t *ids) {
  const struct user_regs_struct *r = &t->asked;
  bool is_root;
  uint32_t first = (uint32_t)r->rdi, second = (uint32_t)r->rsi;
  switch (r->orig_rax) {
    case SYS_getuid: case SYS_getgid: return ids[REAL];
    case SYS_setuid: case SYS_setgid:
      is_root = is_privileged(t);
      return set_ids(ids, is_root, is_root ? first : UNCHANGED, first, is_root ? first : UNCHANGED);
    case SYS_setresuid: case SYS_setresgid: return set_ids(ids, is_privileged(t), first, second, (uint32_t)r->rdx);
    case SYS_setreuid: case SYS_setregid: {
      bool saves = first != UNCHANGED || (second != UNCHANGED && second != ids[REAL]);
      return set_ids(ids, is_privileged(t), first, second, !saves ? UNCHANGED : second != UNCHANGED ? second : ids[EFFECTIVE]);
    }
    case SYS_getresuid: case SYS_getresgid:
      for (int i = 0; i < 3; i++) write_result(t, *argument(t, i), &ids[i], sizeof *ids);
      return 0;
    default: return ids[EFFECTIVE];
  }
}

static long on_groups(struct thread *t) {
  struct process *p = &processes[t->process];
  struct users *users = &p->users;
  int count = (int)t->regs.rdi;
  if (t->regs.orig_rax == SYS_getgroups) {
    if (count && count < users->group_count) return -EINVAL;
    if (count) write_result(t, t->regs.rsi, users->groups, sizeof *users->groups * (size_t)users->group_count);
    return users->group_count;
  }
  if (!is_privileged(t)) return -EPERM;
  if (count < 0) return -EINVAL;
  struct users changed = *users;
  changed.group_count = count < MOST_GROUPS ? count : MOST_GROUPS;
  if (!read_memory(p, t->asked.rsi, changed.groups, sizeof *changed.groups * (size_t)changed.group_count)) return -EFAULT;
  *users = changed;
  return 0;
}

/* `owner` is the position of the new user among the arguments. The file itself is not changed. */
static long on_chown(struct thread *t, int folder, int owner, int flags) {
  struct process *p = &processes[t->process];
  struct stat about;
  char path[PATH] = "";
  if (t->regs.orig_rax != SYS_fchown && !read_text(p, *argument(t, owner - 1), path, sizeof path)) return -EFAULT;
  if (!strncmp(path, "/dev/std", 8) || !strncmp(path, "/proc/self/fd/", 14)) return 0;
  int file = path[0] ? open_path(t, folder, path, O_PATH | flags) : open_descriptor(t, folder);
  if (file < 0) return path[0] ? -ENOENT : -EBADF;
  fstat(file, &about);
  close(file);
  struct inode *inode = inode_of(&about);
  uint32_t user = (uint32_t)*argument(t, owner), group = (uint32_t)*argument(t, owner + 1);
  touch_status(&about);
  if (!inode->has_owner) give_to(inode, p);
  if (user != UNCHANGED) inode->user = user;
  if (group != UNCHANGED) inode->group = group;
  return 0;
}

void give_to(struct inode *inode, const struct process *p) {
  inode->has_owner = true;
  inode->user = p->users.user[EFFECTIVE];
  inode->group = p->users.group[EFFECTIVE];
}

/* A file that no program has made or given away belongs to whoever looks: daemons insist on owning their folders. */
void show_owner(const struct inode *inode, const struct process *p, uint32_t *user, uint32_t *group) {
  *user = inode->has_owner ? inode->user : p->users.user[EFFECTIVE];
  *group = inode->has_owner ? inode->group : p->users.group[EFFECTIVE];
}

bool on_user_call(struct thread *t) {
  struct users *users = &processes[t->process].users;
  const struct user_regs_struct *r = &t->regs;
  switch (r->orig_rax) {
    case SYS_getuid: case SYS_geteuid: case SYS_getresuid: case SYS_setuid: case SYS_setreuid: case SYS_setresuid: case SYS_setfsuid:
      answer(t, on_ids(t, users->user));
      return true;
    case SYS_getgid: case SYS_getegid: case SYS_getresgid: case SYS_setgid: case SYS_setregid: case SYS_setresgid: case SYS_setfsgid:
      answer(t, on_ids(t, users->group));
      return true;
    case SYS_getgroups: case SYS_setgroups: answer(t, on_groups(t)); return true;
    case SYS_chown: answer(t, on_chown(t, AT_FDCWD, 1, 0)); return true;
    case SYS_lchown: answer(t, on_chown(t, AT_FDCWD, 1, O_NOFOLLOW)); return true;
    case SYS_fchown: answer(t, on_chown(t, (int)r->rdi, 1, 0)); return true;
    case SYS_fchownat: answer(t, on_chown(t, (int)r->rdi, 2, r->r8 & AT_SYMLINK_NOFOLLOW ? O_NOFOLLOW : 0)); return true;
    default: return false;
  }
}
