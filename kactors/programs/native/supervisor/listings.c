/* Folders are read in the order of names: that of file systems varies. */
#include "fallback.h"
#include <dirent.h>
#include <linux/magic.h>
#include <stddef.h>
#include <sys/statfs.h>

#define LISTINGS 512

/* The names that a folder had when a descriptor began to read it. The position is the descriptor's own. */
static struct listing { pid_t pid; int fd, count; struct inode *folder; struct dirent **entries; bool is_in_use; } listings[LISTINGS];

static int by_name(const struct dirent **a, const struct dirent **b) { return strcmp((*a)->d_name, (*b)->d_name); }

static void clear_listing(struct listing *listing) {
  for (int i = 0; i < listing->count; i++) free(listing->entries[i]);
  free(listing->entries);
  *listing = (struct listing){0};
}

static struct listing *listing_of(const struct process *p, int fd, int folder, const struct stat *about, bool begins) {
  static int next;
  pid_t pid = p->pid;
  struct listing *listing = NULL;
  struct stat entry;
  for (int i = 0; i < LISTINGS && !listing; i++)
    if (listings[i].pid == pid && listings[i].fd == fd) listing = &listings[i];
  if (listing && !begins && listing->folder == inode_of(about)) return listing;
  for (int i = 0; i < LISTINGS && !listing && listings[next % LISTINGS].is_in_use; i++) next++;
  if (!listing) listing = &listings[next++ % LISTINGS];
  clear_listing(listing);
  struct dirent **entries;
  int count = has_landlock_only ? list_both_layers(folder, &entries, by_name) : scandirat(folder, ".", &entries, NULL, by_name);
  if (count <= 0) return NULL;
  *listing = (struct listing){pid, fd, count, inode_of(about), entries};
  for (int i = 0; i < count; i++) {
    const char *suffix = strrchr(entries[i]->d_name, '.');
    entries[i]->d_ino = fstatat(folder, entries[i]->d_name, &entry, AT_SYMLINK_NOFOLLOW) ? 1 : inode_of(&entry)->number;
    /* Python lists a package before it looks at a module, which then needs no stop. */
    if (p->stat_page && entries[i]->d_ino > 1 && suffix && !strcmp(suffix, ".py") && S_ISREG(entry.st_mode)) date_python_source(&entry);
  }
  return listing;
}

static void answer_entries(struct thread *t, const struct listing *listing, int folder, off_t position) {
  _Alignas(8) char data[32768];
  size_t used = 0, room = (uint32_t)t->regs.rdx < sizeof data ? (uint32_t)t->regs.rdx : sizeof data;
  for (; position < listing->count; position++) {
    const struct dirent *entry = listing->entries[position];
    size_t size = offsetof(struct dirent, d_name) + strlen(entry->d_name), length = (size + 8) & ~7UL;
    if (used + length > room) break;
    struct dirent *copy = memset(data + used, 0, length);
    memcpy(copy, entry, size);
    copy->d_off = position + 1;
    copy->d_reclen = (unsigned short)length;
    used += length;
  }
  if (!used) answer(t, position < listing->count ? -EINVAL : 0);
  else if (!write_memory(&processes[t->process], t->regs.rsi, data, used)) answer(t, -EFAULT);
  else { lseek(folder, position, SEEK_SET); answer(t, (long)used); }
}

void on_read_folder(struct thread *t) {
  struct process *p = &processes[t->process];
  struct stat about;
  struct statfs system;
  int fd = (int)t->regs.rdi, folder = borrow(p, fd);
  if (folder < 0) return;
  off_t position = lseek(folder, 0, SEEK_CUR);
  /* /proc has a fixed order already. Errors are left to the kernel. */
  if (position >= 0 && !fstat(folder, &about) && S_ISDIR(about.st_mode) && !fstatfs(folder, &system) && system.f_type != PROC_SUPER_MAGIC) {
    struct listing *listing = listing_of(p, fd, folder, &about, !position);
    if (listing) listing->is_in_use = position < listing->count;
    if (listing) { answer_entries(t, listing, folder, position); note_access(folder); }
  }
  close(folder);
}
