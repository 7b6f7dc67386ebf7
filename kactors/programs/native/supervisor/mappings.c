/* Writes through shared mappings of files, which no system call shows.
 *
 * Each file of the disk that is mapped for writing has a copy here. Where the two differ, the program has written,
 * and power.c gets the old page. They are compared before a sync or another change of the file, every few virtual
 * seconds, and when the program ends. The kernel's own record of dirty pages would be cheaper, but tmpfs keeps none.
 */
#include "files.h"
#include <sys/mman.h>

#define PAGE 4096
#define COMPARE_NS (5 * SECOND) /* a page counts as written at most this much too early */

static struct mapped_file {
  struct inode *inode;
  int fd;
  char *copy; /* holes take no memory */
  off_t room, size;
  blkcnt_t blocks;
  uint64_t number; /* see `next_change`: the program's unseen writes are later than this */
  int64_t compared_at;
  off_t stale_begin, stale_end; /* the part that the present system call changes */
} *mapped;
static int mapped_count;
static bool any_stale, reads_mapped_file;

/* The addresses of read-only mappings that mprotect may make writable. */
static struct range { uint64_t begin, end; } *read_only;
static int read_only_count;

static off_t page_floor(off_t at) { return at / PAGE * PAGE; }
static off_t page_ceiling(off_t at) { return at > NEVER - PAGE ? page_floor(NEVER) : page_floor(at + PAGE - 1); }

/* -- comparing ---------------------------------------------------------------------------------- */

static void make_room(struct mapped_file *file, off_t size) {
  if (size <= file->room) return;
  size = page_ceiling(size);
  file->copy = file->room ? mremap(file->copy, (size_t)file->room, (size_t)size, MREMAP_MAYMOVE)
                          : mmap(NULL, (size_t)size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (file->copy == MAP_FAILED) fail("cannot copy a mapped file: raise the limit of virtual memory (ulimit -v)");
  file->room = size;
}

static void clear_copy(struct mapped_file *file, off_t begin, off_t end) {
  if (end > file->room) end = file->room;
  if (begin < end) madvise(file->copy + begin, (size_t)(end - begin), MADV_DONTNEED);
}

static bool is_zero(const char *page, size_t size) { return !page[0] && !memcmp(page, page + 1, size - 1); }

/* Brings a part of the copy up to date. If `notes`, the differences are the program's writes. */
static void update_copy(struct mapped_file *file, off_t begin, off_t end, bool notes) {
  static char buffer[64 * PAGE];
  struct stat about;
  long written = 0, filled = 0;
  if (fstat(file->fd, &about)) return;
  make_room(file, about.st_size);
  if (about.st_size < file->size) clear_copy(file, page_ceiling(about.st_size), NEVER); /* another program has cut it */
  file->size = about.st_size;
  if (end > about.st_size) end = about.st_size;
  for (off_t at = page_floor(begin), data; at < end && (data = lseek(file->fd, at, SEEK_DATA)) >= 0 && data < end;) {
    at = page_floor(data);
    off_t wanted = page_ceiling(end) - at;
    ssize_t size = pread(file->fd, buffer, wanted < (off_t)sizeof buffer ? (size_t)wanted : sizeof buffer, at);
    if (size <= 0) break;
    for (ssize_t offset = 0; offset < size; offset += PAGE) {
      size_t length = size - offset < PAGE ? (size_t)(size - offset) : PAGE;
      char *old = file->copy + at + offset;
      if (!memcmp(old, buffer + offset, length)) continue;
      if (notes) {
        filled += is_zero(old, length);
        written++;
        note_mapped_page(file->fd, at + offset, old, length, file->number, file->compared_at, loses_write());
      }
      memcpy(old, buffer + offset, length);
    }
    at += page_ceiling(size);
  }
  bool has_grown = filled && about.st_blocks > file->blocks;
  if (written) touch(&about);
  if (has_grown) count_file_growth(filled * PAGE);
  if (written && (volume_refuses(file->fd, has_grown) || (has_grown && has_free_limit()))) meet_limit(MAPPED_WRITE_UNREFUSED);
  if (!begin && end == about.st_size) file->blocks = about.st_blocks;
}

static void compare_whole(struct mapped_file *file) {
  update_copy(file, 0, NEVER, true);
  file->number = next_change();
  file->compared_at = clocks[NOW];
}

/* Notes all writes so far, as before a change of the disk's faults. */
void compare_mappings(void) {
  for (int i = 0; i < mapped_count; i++) compare_whole(&mapped[i]);
}

/* Notes the writes that another program has synced since this one ran, before they mix with later ones. */
void follow_other_syncs(void) {
  for (int i = 0; i < mapped_count; i++)
    if (last_sync(mapped[i].inode, true) > mapped[i].number) compare_whole(&mapped[i]);
}

/* Notes the writes to a part of the files that a sync is for. Returns the number of the sync. */
uint64_t begin_sync(struct inode *target, off_t begin, off_t end) {
  for (int i = 0; i < mapped_count; i++)
    if (is_part_of(mapped[i].inode, target)) update_copy(&mapped[i], begin, end, true);
  uint64_t number = next_change();
  for (int i = 0; i < mapped_count; i++)
    if (is_part_of(mapped[i].inode, target)) mapped[i].number = next_change();
  return number;
}

/* -- other changes of mapped files -------------------------------------------------------------- */

static struct mapped_file *find_mapped(const struct inode *inode) {
  for (int i = 0; i < mapped_count; i++)
    if (mapped[i].inode == inode) return &mapped[i];
  return NULL;
}

/* Brings the times of a file up to date before they are read or set, unless it is mapped with more than `largest` bytes. */
void notice_mapped_writes(const struct inode *inode, off_t largest) {
  struct mapped_file *file = find_mapped(inode);
  if (file && file->size <= largest) compare_whole(file);
}

/* A system call is about to change a part of a file, which must not be taken for a write through its mapping. */
void before_file_change(int fd, off_t at, off_t size) {
  struct stat about;
  struct mapped_file *file = mapped_count && size > 0 && !fstat(fd, &about) ? find_mapped(inode_of(&about)) : NULL;
  if (!file) return;
  off_t end = size > NEVER - at ? NEVER : at + size;
  if (!file->stale_end || at < file->stale_begin) file->stale_begin = page_floor(at);
  if (end > file->stale_end) file->stale_end = page_ceiling(end);
  update_copy(file, file->stale_begin, file->stale_end, true);
  any_stale = true;
}

/* Ends such a call before the program can write to its memory again, and copies what it has changed. */
void after_file_change(struct thread *t) {
  if (!any_stale) return;
  any_stale = false;
  if (t->state == READY && t->phase == BEFORE_CALL && t->regs.orig_rax != (uint64_t)-1) finish_call(t);
  for (struct mapped_file *file = mapped; file < mapped + mapped_count; file++) {
    clear_copy(file, file->stale_begin, file->stale_end);
    if (file->stale_end) update_copy(file, file->stale_begin, file->stale_end, false);
    file->stale_begin = file->stale_end = 0;
  }
}

/* -- the beginning and the end of mappings ------------------------------------------------------ */

/* A line of /proc/PID/maps. */
struct region { uint64_t begin, end, offset; char access[5], *path, line[PATH + 128]; };

static FILE *open_regions(pid_t pid) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/maps", pid);
  return fopen(path, "re");
}

/* Reads the next shared mapping of a file; at the end, closes the table and returns false. */
static bool next_shared_region(FILE *table, struct region *region) {
  while (table && fgets(region->line, sizeof region->line, table)) {
    region->line[strcspn(region->line, "\n")] = 0;
    if (sscanf(region->line, "%lx-%lx %4s %lx", &region->begin, &region->end, region->access, &region->offset) == 4 &&
        region->access[3] == 's' && (region->path = strchr(region->line, '/'))) return true;
  }
  if (table) fclose(table);
  return false;
}

/* Calls a function with each part of a file that is mapped as shared at the addresses of an msync or mprotect. */
void visit_mapped_parts(struct thread *t, void (*visit)(struct thread *, int file, off_t begin, off_t end)) {
  struct region region;
  uint64_t begin = t->asked.rdi, end = begin + t->asked.rsi;
  for (FILE *table = open_regions(t->tid); next_shared_region(table, &region);) {
    if (region.end <= begin || region.begin >= end) continue;
    int file = open_path(t, AT_FDCWD, region.path, O_PATH);
    if (file < 0) continue; /* it has no name, so nothing is left of it after a power failure */
    uint64_t first = begin > region.begin ? begin : region.begin, last = end < region.end ? end : region.end;
    visit(t, file, (off_t)(region.offset + first - region.begin), (off_t)(region.offset + last - region.begin));
    close(file);
  }
}

/* Returns whether a process may still write to a file. Names are compared, since overlays show other inodes there. */
static bool is_still_mapped(const struct mapped_file *file) {
  char path[PATH];
  struct region region;
  bool is_mapped = false;
  read_location(file->fd, path);
  const char *name = strrchr(path, '/');
  for (int i = 0; name && i < process_count && !is_mapped; i++)
    for (FILE *table = processes[i].up ? open_regions(processes[i].pid) : NULL; next_shared_region(table, &region);)
      is_mapped |= !strcmp(strrchr(region.path, '/'), name);
  /* A thread may have stopped at mmap, and not have made the call yet. */
  for (int i = 0; i < thread_count; i++) is_mapped |= threads[i].phase == BEFORE_CALL && threads[i].regs.orig_rax == SYS_mmap;
  return is_mapped;
}

static void forget_mapped(struct mapped_file *file) {
  if (file->room) munmap(file->copy, (size_t)file->room);
  close(file->fd);
  *file = mapped[--mapped_count];
}

/* Notes older writes before a thread runs, so that they reach the disk after 30 seconds like all others. */
void compare_mappings_if_due(void) {
  for (int i = mapped_count; i-- > 0;) {
    if (clocks[NOW] - mapped[i].compared_at < COMPARE_NS) continue;
    compare_whole(&mapped[i]);
    if (!is_still_mapped(&mapped[i])) forget_mapped(&mapped[i]);
  }
}

/* Notes the last writes of a program that has ended. */
void end_mappings(void) {
  compare_mappings();
  while (mapped_count) forget_mapped(mapped);
}

static void watch_file(struct thread *t, int fd, off_t begin, off_t end) {
  struct stat about;
  (void)t; (void)begin; (void)end; /* the whole file is compared, since mremap can move and extend a mapping */
  if (fstat(fd, &about) || !S_ISREG(about.st_mode) || !is_durable(fd, &about) || find_mapped(inode_of(&about))) return;
  int own = reopen(fd, O_RDONLY);
  if (own < 0) { meet_limit(MAPPING_UNWATCHED); return; }
  mapped = grown(mapped, mapped_count, sizeof *mapped);
  struct mapped_file *file = &mapped[mapped_count++];
  *file = (struct mapped_file){.inode = inode_of(&about), .fd = own, .number = next_change(), .compared_at = clocks[NOW]};
  update_copy(file, 0, NEVER, false);
}

static bool overlaps_read_only(uint64_t begin, uint64_t end) {
  for (int i = 0; i < read_only_count; i++)
    if (read_only[i].begin < end && begin < read_only[i].end) return true;
  return false;
}

static void note_read_only(uint64_t begin, uint64_t end) {
  for (int i = 0; i < read_only_count; i++)
    if (read_only[i].begin <= begin && end <= read_only[i].end) return;
  read_only = grown(read_only, read_only_count, sizeof *read_only);
  read_only[read_only_count++] = (struct range){begin, end};
}

bool has_mapped_written_file(void) { return reads_mapped_file; }

/* Only shared mappings of files stop. */
void on_map(struct thread *t) {
  const struct user_regs_struct *asked = &t->asked;
  struct stat about;
  int file = borrow(&processes[t->process], (int)asked->r8);
  if (file < 0) return;
  bool is_file = !fstat(file, &about) && S_ISREG(about.st_mode) && is_on_disk(&about);
  bool may_write = is_file && (fcntl(file, F_GETFL) & O_ACCMODE) == O_RDWR;
  if (is_file && asked->r10 & MAP_SYNC && is_durable(file, &about)) answer(t, -EOPNOTSUPP); /* as ext4 without DAX */
  else if (may_write && asked->rdx & PROT_WRITE && exceeds_file_bound(0)) answer(t, -ENOMEM);
  else if (may_write && asked->rdx & PROT_WRITE) watch_file(t, file, 0, 0);
  /* Only a call within a turn is watched for the memory that it takes, so the address of this one stays unknown. */
  else if (may_write && asked->r10 & MAP_POPULATE) note_read_only(0, UINT64_MAX);
  else if (may_write && finish_call(t) && (long)t->regs.rax > 0) note_read_only(t->regs.rax, t->regs.rax + asked->rsi);
  if (is_file) note_read(&processes[t->process], (int)asked->r8);
  reads_mapped_file |= is_file && is_written_file(&about);
  check_mapped_reads();
  close(file);
}

/* Only calls that permit writing stop. */
void on_protect(struct thread *t) {
  if (overlaps_read_only(t->asked.rdi, t->asked.rdi + t->asked.rsi)) visit_mapped_parts(t, watch_file);
}
