/* Numbers and times of files, as programs see them: the kernel's differ from run to run.
 *
 * Those of disks are in a file that the supervisors of a world share, of which only one runs at a time. So all
 * programs agree on them, in all their lives. Those of pipes, /proc and the like are each supervisor's own.
 */
#include "fallback.h"
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#define DAY (24 * 60 * 60)
#define COMPARED_FOR_STAT (4 << 20) /* comparing a larger mapped file at each stat would be slow */

static struct table *shared, *own;
static dev_t *devices, base_device; /* of the host's mounts; of volumes */
static size_t device_count;
static uint64_t host_number, machine_number;
static struct stat output_file;
static char *table_path;

const char *inodes_path(void) { return table_path; }

/* Opens the table for reading, through the mount of the output: /proc/self/maps must not show the run's folder. */
int open_table_for_program(void) {
  char path[PATH];
  snprintf(path, sizeof path, "%lu/logs/inodes", host_number);
  if (link(table_path, path) && errno != EEXIST) return -1;
  snprintf(path, sizeof path, "%lu/output/inodes", host_number);
  return open(path, O_RDONLY | O_CLOEXEC);
}

void open_inodes(const struct launch *launch, int output) {
  char path[PATH];
  struct stat about;
  int file = open(launch->inodes, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0 || ftruncate(file, sizeof *shared) || fstat(file, &about)) fail("cannot open the table of files");
  base_device = about.st_dev;
  table_path = strdup(launch->inodes);
  shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, file, 0);
  own = mmap(NULL, sizeof *own, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (shared == MAP_FAILED || own == MAP_FAILED) fail("cannot map the table of files: raise the limit of virtual memory (ulimit -v)");
  madvise(shared, sizeof *shared, MADV_RANDOM); /* reading ahead would fill megabytes with zeros */
  close(file);
  host_number = strtoull(launch->folder, NULL, 10);
  machine_number = launch->machine;
  fstat(output, &output_file);
  snprintf(path, sizeof path, "%s/devices", launch->folder);
  if ((file = open(path, O_RDONLY | O_CLOEXEC)) < 0) return;
  if (!fstat(file, &about) && (devices = malloc((size_t)about.st_size)) && read(file, devices, (size_t)about.st_size) == about.st_size)
    device_count = (size_t)about.st_size / sizeof *devices;
  close(file);
}

bool is_output(const struct stat *about) { return about->st_dev == output_file.st_dev && about->st_ino == output_file.st_ino; }

bool is_on_disk(const struct stat *about) {
  for (size_t i = 0; i < device_count; i++)
    if (devices[i] == about->st_dev) return !is_output(about);
  return about->st_dev == base_device && !is_output(about);
}

static uint32_t *bucket_of(struct table *table, uint64_t device, uint64_t real_number) {
  return &table->buckets[BUCKET(device, real_number)];
}

static struct inode *known_inode(struct table *table, uint64_t device, uint64_t real_number) {
  for (uint32_t index = *bucket_of(table, device, real_number); index; index = table->inodes[index].next)
    if (table->inodes[index].real_number == real_number && table->inodes[index].device == device) return &table->inodes[index];
  return NULL;
}

static struct inode *look_up(struct table *table, uint64_t device, uint64_t real_number, bool is_new) {
  uint32_t *bucket = bucket_of(table, device, real_number);
  struct inode *known = is_new ? NULL : known_inode(table, device, real_number);
  if (known) return known;
  if (table->count == INODES - 1) fail("the programs of this world have used more than 16 million files");
  struct inode *inode = &table->inodes[++table->count];
  *inode = (struct inode){device, real_number, *bucket, table->count + 1, LONG_AGO, LONG_AGO, LONG_AGO, UNSEEN};
  *bucket = table->count;
  return inode;
}

/* The kernel gives the device number of a host that is gone to another one, at a time of its own choice. */
uint64_t shared_device(dev_t device) { return device == base_device ? 0 : host_number << 40 ^ device; }

static struct inode *find_inode(const struct stat *about, bool is_new) {
  if (!is_on_disk(about)) return look_up(own, about->st_dev, about->st_ino, is_new);
  return look_up(shared, shared_device(about->st_dev), about->st_ino, is_new);
}

struct inode *inode_of(const struct stat *about) { return find_inode(about, false); }

/* A file that kactors has put into a volume gets the time at which it is first seen: programs watch times for changes. */
static void date_foreign_file(struct inode *inode, dev_t device, mode_t mode) {
  if (device == base_device && !has_landlock_only && S_ISREG(mode) && inode->changed.tv_sec == LONG_AGO.tv_sec)
    inode->accessed = inode->modified = inode->changed = wall_time();
}

/* The keeper's request TABLE FOLDER DEVICE NUMBER WALL_NS: kactors has replaced the content of a
 * file. If programs know it, it gets that time, and no power failure takes back their changes. */
int note_replaced_file(char **words) {
  struct stat about;
  int file = open(words[0], O_RDWR | O_CLOEXEC);
  if (file < 0)
    return errno == ENOENT ? 0 : -1; /* no program has run yet */
  struct table *table = MAP_FAILED;
  if (!fstat(file, &about))
    table = mmap(NULL, sizeof *table, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, file, 0);
  close(file);
  if (table == MAP_FAILED)
    return -1;
  madvise(table, sizeof *table, MADV_RANDOM);
  base_device = about.st_dev;
  host_number = strtoull(words[1], NULL, 10);
  uint64_t device = shared_device(strtoull(words[2], NULL, 10));
  struct inode *inode =
      about.st_size ? known_inode(table, device, strtoull(words[3], NULL, 10)) : NULL;
  if (inode) {
    int64_t now = strtoll(words[4], NULL, 10);
    inode->modified = inode->changed = (struct timespec){now / SECOND, now % SECOND};
    inode->synced = ++table->changes;
  }
  return munmap(table, sizeof *table);
}

/* Returns the entry of a file that was just made: its real number may have been another file's. */
struct inode *new_inode(const struct stat *about) {
  struct inode *inode = find_inode(about, true);
  inode->accessed = inode->modified = inode->changed = wall_time();
  return inode;
}

/* Returns whether faults of the disk apply to a file. Those in /dev/shm and other volumes in memory escape them. */
bool is_durable(int file, const struct stat *about) {
  char path[PATH];
  if (!is_on_disk(about)) return false;
  struct inode *inode = inode_of(about);
  if (inode->storage == UNSEEN) {
    bool is_elsewhere = has_landlock_only ? !read_location(file, path) || !is_below(path, host_disk) : !find_device(inode, file);
    inode->storage = is_elsewhere ? ELSEWHERE : DURABLE;
  }
  return inode->storage == DURABLE;
}

/* Returns whether programs have written a file of the disk: libraries and the files of images do not rot. */
bool is_written_file(const struct stat *about) { return is_on_disk(about) && inode_of(about)->storage == DURABLE; }

/* Returns the entry that stands for all files of the host or node, for `sync`. */
struct inode *whole_disk(void) { return look_up(shared, 1UL << 63 | machine_number, 0, false); }

/* Returns the entry that stands for the file system with a file, for `syncfs`. */
struct inode *volume_around(const struct inode *inode) {
  return look_up(shared, inode->shown_device > ROOT_DEVICE ? 1UL << 62 | inode->shown_device : host_number << 40, 0, false);
}

/* Returns whether a sync of `target` is for this file. */
bool is_part_of(const struct inode *inode, const struct inode *target) { return inode == target || volume_around(inode) == target || whole_disk() == target; }

/* Returns the number before which all changes of a file were synced. */
uint64_t last_sync(const struct inode *inode, bool with_ranges) {
  uint64_t volume = volume_around(inode)->synced, all = whole_disk()->synced, later = volume > all ? volume : all;
  if (with_ranges && inode->range_synced > later) later = inode->range_synced;
  return inode->synced > later ? inode->synced : later;
}

/* Returns an upper bound of the size of all files that the world's programs have written. */
int64_t *world_file_bytes(void) { return &shared->file_bytes; }

/* Returns a number that orders the changes and syncs of all programs. */
uint64_t next_change(void) { return ++shared->changes; }

struct timespec wall_time(void) {
  int64_t now = clocks[NOW] + clocks[OFFSET];
  return (struct timespec){now / SECOND, now % SECOND};
}

void touch(const struct stat *about) {
  struct inode *inode = inode_of(about);
  inode->modified = inode->changed = wall_time();
}

/* Notes a change of a file's mode, owner, attributes or names. */
void touch_status(const struct stat *about) {
  struct inode *inode = inode_of(about);
  date_foreign_file(inode, about->st_dev, about->st_mode);
  inode->changed = wall_time();
}

static bool is_later(struct timespec a, struct timespec b) { return a.tv_sec != b.tv_sec ? a.tv_sec > b.tv_sec : a.tv_nsec > b.tv_nsec; }

/* Returns the entry of a file whose time of access is due by the rule of relatime, or NULL.
 * The machine's files keep theirs, as in the lower layer of an overlay. */
static struct inode *due_for_access(const struct stat *about) {
  struct inode *inode = is_on_disk(about) ? known_inode(shared, shared_device(about->st_dev), about->st_ino) : NULL;
  if (!inode || inode->changed.tv_sec == LONG_AGO.tv_sec) return NULL;
  bool is_recent = is_later(inode->accessed, inode->modified) && is_later(inode->accessed, inode->changed);
  return is_recent && inode->accessed.tv_sec > wall_time().tv_sec - DAY ? NULL : inode;
}

static bool sets_access_time(int file) {
  struct statvfs system;
  return !(fcntl(file, F_GETFL) & O_NOATIME) && !fstatvfs(file, &system) && !(system.f_flag & ST_RDONLY);
}

/* Notes that a program has read a file, folder or link that the supervisor has open. */
void note_access(int file) {
  struct stat about;
  struct inode *inode = fstat(file, &about) ? NULL : due_for_access(&about);
  if (inode && sets_access_time(file)) inode->accessed = wall_time();
}

/* Notes a read from a program's descriptor. Reads are frequent, so this needs no system call after the first. */
void note_read(struct process *p, int fd) {
  struct stat about;
  uint8_t unremembered = 0, *kind = &unremembered;
  if (kind_of(p, fd) != PLAIN) return;
  if (fd < KNOWN_FILES) { kind = &p->kinds[fd]; about.st_dev = p->regular[fd].device; about.st_ino = p->regular[fd].number; }
  else if (!stat_file(p, fd, &about) || !S_ISREG(about.st_mode)) return;
  struct inode *inode = about.st_ino ? due_for_access(&about) : NULL;
  if (inode && !(*kind & (SETS_ATIME | KEEPS_ATIME))) {
    int file = borrow(p, fd), flags = fcntl(file, F_GETFL);
    *kind |= !(flags & O_PATH) && (flags & O_ACCMODE) != O_WRONLY && sets_access_time(file) ? SETS_ATIME : KEEPS_ATIME;
    if (file >= 0) close(file);
  }
  if (inode && *kind & SETS_ATIME) inode->accessed = wall_time();
}

/* Returns the device of the file that a call of the stat family has examined. */
static dev_t shown_device(struct thread *t, struct inode *inode, const struct stat *real) {
  struct stat about;
  if (!is_on_disk(real)) return OTHER_DEVICE;
  if (real->st_dev != base_device || has_landlock_only) return ROOT_DEVICE;
  int file = inode->shown_device ? -1 : open_examined(t);
  if (file >= 0 && !fstat(file, &about) && about.st_ino == real->st_ino) find_device(inode, file);
  if (file >= 0) close(file);
  return inode->shown_device ? inode->shown_device : ROOT_DEVICE;
}

/* Python compiles a module again unless its source has the time that is noted in the compiled file. */
void date_python_source(const struct stat *about) {
  struct inode *inode = inode_of(about);
  if (inode->changed.tv_sec == LONG_AGO.tv_sec) inode->modified = about->st_mtim;
}

/* `copied_stat` does the same within programs. */
void patch_stat(struct thread *t, uint64_t at, bool is_python_source) {
  struct process *p = &processes[t->process];
  struct stat about;
  read_memory(p, at, &about, sizeof about);
  struct inode *inode = inode_of(&about);
  bool on_disk = is_on_disk(&about);
  date_foreign_file(inode, about.st_dev, about.st_mode);
  notice_mapped_writes(inode, COMPARED_FOR_STAT);
  if (is_python_source) date_python_source(&about);
  /* The real size of a folder depends on the machine's file system. */
  if (S_ISDIR(about.st_mode)) { about.st_size = 4096; about.st_blocks = 8; }
  if (S_ISDIR(about.st_mode) && !on_disk) about.st_nlink = 2; /* that of /proc counts the processes of the machine */
  if (has_one_user) show_owner(inode, p, &about.st_uid, &about.st_gid);
  about.st_dev = shown_device(t, inode, &about);
  about.st_ino = inode->number;
  about.st_atim = inode->accessed;
  about.st_mtim = inode->modified;
  about.st_ctim = inode->changed;
  write_memory(p, at, &about, sizeof about);
}

static struct statx_timestamp as_timestamp(struct timespec time) { return (struct statx_timestamp){.tv_sec = time.tv_sec, .tv_nsec = (uint32_t)time.tv_nsec}; }

void patch_statx(struct thread *t, uint64_t at) {
  struct process *p = &processes[t->process];
  struct statx about;
  read_memory(p, at, &about, sizeof about);
  struct stat identity = {.st_dev = makedev(about.stx_dev_major, about.stx_dev_minor), .st_ino = about.stx_ino};
  struct inode *inode = inode_of(&identity);
  bool on_disk = is_on_disk(&identity);
  date_foreign_file(inode, identity.st_dev, about.stx_mode);
  notice_mapped_writes(inode, COMPARED_FOR_STAT);
  if (S_ISDIR(about.stx_mode)) { about.stx_size = 4096; about.stx_blocks = 8; }
  if (S_ISDIR(about.stx_mode) && !on_disk) about.stx_nlink = 2;
  if (has_one_user) show_owner(inode, p, &about.stx_uid, &about.stx_gid);
  about.stx_ino = inode->number;
  dev_t device = shown_device(t, inode, &identity);
  about.stx_dev_major = major(device);
  about.stx_dev_minor = minor(device);
  about.stx_atime = as_timestamp(inode->accessed);
  about.stx_mtime = as_timestamp(inode->modified);
  about.stx_ctime = as_timestamp(inode->changed);
  about.stx_btime = (struct statx_timestamp){0};
  about.stx_mask &= STATX_BASIC_STATS;
  memset(&about.stx_dev_minor + 1, 0, 8); /* the number of the mount */
  write_memory(p, at, &about, sizeof about);
}
