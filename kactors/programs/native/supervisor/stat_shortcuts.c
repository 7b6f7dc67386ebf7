/* Calls of stat that Python makes without a stop. They would be two thirds of the stops of its
 * imports.
 *
 * The C library's "mov eax, NUMBER" before the `syscall` instruction becomes a jump to the code of
 * shortcuts.c. That makes the call, and takes the file's number and times from the table of
 * inodes.c, which it can only read. A file that is not in the table yet, or needs more than that,
 * is left to the `syscall` instruction, which stops. Only on x86-64.
 */
#include "files.h"
#include <stddef.h>
#include <sys/mman.h>

#ifdef __x86_64__
#define TABLE (SHORTCUTS + 1048576)
#define MAPPED_INODES 262144

/* Makes any call with the instruction that the filter lets pass. */
#define IN_REGISTER __attribute__((unused)) uint64_t
COPIED __attribute__((naked)) static long
copied_free_call(IN_REGISTER a, IN_REGISTER b, IN_REGISTER c, IN_REGISTER d, IN_REGISTER number) {
  __asm__("mov %rcx, %r10\n\tmov %r8, %rax\n\tjmp copied_read + 2");
}

/* Within the program. Returns the result of fstat or newfstatat as `patch_stat` would leave it, or
 * REFUSED. */
WITHIN long copied_stat(uint64_t number, uint64_t file, char *path, uint64_t result_at,
                        uint64_t flags) {
  const struct table *table = (void *)TABLE;
  const int64_t *clocks = (void *)CLOCK_PAGE;
  if (!clocks[STAT_HOST] || table->count >= MAPPED_INODES)
    return REFUSED;
  long result = copied_free_call(file, (uint64_t)path, result_at, flags, number);
  if (result)
    return result;
  struct stat *about = number == SYS_fstat ? (void *)path : (void *)result_at;
  uint64_t device = (uint64_t)clocks[STAT_HOST] ^ about->st_dev;
  const struct inode *inode = &table->inodes[table->buckets[BUCKET(device, about->st_ino)]];
  while (inode->number && (inode->real_number != about->st_ino || inode->device != device))
    inode = &table->inodes[inode->next];
  if (!inode->number || inode->storage != UNSEEN)
    return REFUSED; /* the latter may have changed through a mapping */
  if (number != SYS_fstat && !(flags & AT_EMPTY_PATH) &&
      inode->modified.tv_sec == LONG_AGO.tv_sec) {
    const volatile char *end = path; /* volatile, or it becomes a call of strlen */
    while (*end)
      end++;
    if (end - path > 3 && end[-3] == '.' && end[-2] == 'p' && end[-1] == 'y')
      return REFUSED; /* it has to get its real time */
  }
  if (S_ISDIR(about->st_mode))
    about->st_size = 4096, about->st_blocks = 8;
  if (clocks[STAT_USER] >= 0) {
    about->st_uid = inode->has_owner ? inode->user : (uid_t)clocks[STAT_USER];
    about->st_gid = inode->has_owner ? inode->group : (gid_t)clocks[STAT_GROUP];
  }
  about->st_dev = ROOT_DEVICE;
  about->st_ino = inode->number;
  about->st_atim = inode->accessed;
  about->st_mtim = inode->modified;
  about->st_ctim = inode->changed;
  return 0;
}

/* Gives a process the table, and returns a page for its jumps; 0 if it has no room or descriptors
 * for that. */
static uint64_t map_table(struct thread *t) {
  int file = open_table_for_program();
  long fd = file < 0 ? -1 : give(t, file, true);
  if (file >= 0)
    close(file);
  if (fd < 0)
    return 0;
  long at = inject(t, SYS_mmap, TABLE, offsetof(struct table, inodes[MAPPED_INODES]), PROT_READ,
                   MAP_PRIVATE | MAP_FIXED, (uint64_t)fd, 0);
  inject(t, SYS_close, (uint64_t)fd, 0, 0, 0, 0, 0);
  if (at > 0)
    at = inject(t, SYS_mmap, 0, 4096, PROT_READ | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS,
                (uint64_t)-1, 0);
  return at < 0 ? 0 : (uint64_t)at;
}

/* Patches the place of a call that has just ended, once the process has looked at a Python file. */
void shorten_stat(struct thread *t, bool is_python_source) {
  enum { MOVE = 5 };
  struct process *p = &processes[t->process];
  uint64_t number = t->asked.orig_rax, call = t->asked.rip - CALL_LENGTH,
           entry = address_in_program(copied_entry);
  if (has_landlock_only || p->go || (number != SYS_fstat && number != SYS_newfstatat) ||
      !(p->stat_page || is_python_source))
    return;
  /* mov eax, number; mov r11, call; mov rcx, entry; jmp rcx */
  /* clang-format off */
  unsigned char way[] =
      {0xb8, number & 255, number >> 8, [5] = 0x49, 0xbb, [15] = 0x48, 0xb9, [25] = 0xff, 0xe1};
  /* clang-format on */
  unsigned char found[MOVE];
  if (!read_memory(p, call - MOVE, found, MOVE) || memcmp(found, way, MOVE))
    return;
  if (!p->stat_page && !(p->stat_page = map_table(t)))
    return;
  int64_t distance = (int64_t)(p->stat_page + p->near_used - call);
  unsigned char jump[MOVE] = {0xe9};
  memcpy(jump + 1, &distance, 4);
  memcpy(way + 7, &call, 8);
  memcpy(way + 17, &entry, 8);
  if (distance != (int32_t)distance || p->near_used + sizeof way > 4096)
    return;
  if (patch_memory(p, p->stat_page + p->near_used, way, sizeof way))
    patch_memory(p, call - MOVE, jump, MOVE);
  p->near_used += sizeof way;
}
#else
void shorten_stat(__attribute__((unused)) struct thread *t,
                  __attribute__((unused)) bool is_python_source) {}
#endif
