/* Volumes of a container that are lost, read-only or full, or that have a capacity. */
#include "container.h"
#include "files.h"
#include <libgen.h>
#include <sys/mman.h>
#include <sys/statfs.h>

#define BLOCK 4096

static struct volume {
  char *path;             /* of its mount in the container */
  uint64_t mount;         /* the kernel's number of the mount; 0 until it is looked up */
  int lost, read_only, full;
  long capacity, at_most; /* bytes; `at_most` is the size when it was last counted, and all writes since */
  int64_t world_bytes;    /* `world_file_bytes` at that count */
} *volumes;
static int volume_count;
static bool any_fails;

/* `settings` is "LOST READ_ONLY FULL CAPACITY PATH". */
void set_volume(int index, const char *settings) {
  int path_at = 0;
  compare_mappings();
  if (index == volume_count) {
    volumes = grown(volumes, volume_count++, sizeof *volumes);
    volumes[index] = (struct volume){0};
  }
  struct volume *volume = &volumes[index];
  sscanf(settings, "%d %d %d %ld %n", &volume->lost, &volume->read_only, &volume->full, &volume->capacity, &path_at);
  if (!volume->path) volume->path = strdup(settings + path_at);
  volume->at_most = volume->capacity; /* count before the next write */
  any_fails = false;
  for (int i = 0; i < volume_count; i++) any_fails |= volumes[i].lost || volumes[i].read_only || volumes[i].full;
}

/* Returns the volume with a file, or NULL; closes the descriptor. */
static struct volume *volume_of(struct thread *t, int file, struct statx *about) {
  struct statx top;
  bool exists = file >= 0 && !statx(file, "", AT_EMPTY_PATH, STATX_MNT_ID | STATX_SIZE | STATX_BLOCKS | STATX_TYPE, about);
  close(file);
  for (int i = 0; exists && i < volume_count; i++) {
    if (!volumes[i].mount) {
      int mount = open_path(t, AT_FDCWD, volumes[i].path, O_PATH);
      volumes[i].mount = statx(mount, "", AT_EMPTY_PATH, STATX_MNT_ID, &top) ? UINT64_MAX : top.stx_mnt_id;
      close(mount);
    }
    if (volumes[i].mount == about->stx_mnt_id) return &volumes[i];
  }
  return NULL;
}

static long count_bytes(struct thread *t, struct volume *volume) {
  int top = open_path(t, AT_FDCWD, volume->path, O_PATH);
  volume->at_most = bytes_below(top);
  volume->world_bytes = *world_file_bytes();
  close(top);
  return volume->at_most;
}

/* Returns whether the volume of a file would refuse a write that has already happened, through a mapping. */
bool volume_refuses(int file, bool grows) {
  struct statx about;
  struct volume *volume = volume_count && thread_count ? volume_of(threads, dup(file), &about) : NULL;
  if (!volume) return false;
  return volume->lost || volume->read_only || (grows && (volume->full || (volume->capacity && count_bytes(threads, volume) > volume->capacity)));
}

static bool has_room(struct thread *t, struct volume *volume, long growth) {
  if (growth <= 0) return true;
  if (volume->full) return false;
  /* Counting walks the whole volume, so it is done only when the upper bound exceeds the capacity.
   * Whatever other programs have written since may be in this volume. */
  int64_t elsewhere = *world_file_bytes() - volume->world_bytes;
  bool may_overflow = elsewhere < 0 || volume->at_most + elsewhere + growth > volume->capacity;
  if (volume->capacity && may_overflow && count_bytes(t, volume) + growth > volume->capacity) return false;
  volume->at_most += (growth + BLOCK - 1) / BLOCK * BLOCK;
  return true;
}

/* Answers a call with an error if its volume cannot do it. */
static bool refuses(struct thread *t, struct volume *volume, bool writes, long growth) {
  if (!volume) return false;
  int error = volume->lost ? EIO : writes && volume->read_only ? EROFS : !has_room(t, volume, growth) ? ENOSPC : 0;
  if (!error) return false;
  tell(FROM_CONTAINER, VOLUME_REFUSED, volume - volumes, NULL, 0);
  answer(t, -error);
  return true;
}

static bool refuses_descriptor(struct thread *t, int fd, bool writes) {
  struct statx about;
  if ((!writes && !any_fails) || kind_of(&processes[t->process], fd) != PLAIN) return false;
  struct volume *volume = volume_of(t, open_descriptor(t, fd), &about);
  if (!volume) return false;
  return refuses(t, volume, writes, writes && (volume->full || volume->capacity) ? space_of_write(t, fd, volume->capacity) : 0);
}

/* A call with a path; `folder_at` is the position of its folder's descriptor among the arguments, or -1.
 * `flags` say what it does, as those of open. */
static bool refuses_path(struct thread *t, int folder_at, int path_at, uint64_t flags) {
  char path[PATH];
  struct statx about;
  int folder = folder_at < 0 ? AT_FDCWD : (int)*argument(t, folder_at);
  if (!any_fails || !read_text(&processes[t->process], *argument(t, path_at), path, sizeof path)) return false;
  int file = open_path(t, folder, path, O_PATH | (int)(flags & O_NOFOLLOW));
  bool creates = file < 0 && flags & O_CREAT;
  if (file < 0) file = open_path(t, folder, dirname(path), O_PATH);
  return refuses(t, volume_of(t, file, &about), creates || flags & (O_WRONLY | O_RDWR | O_TRUNC), creates);
}

/* Returns the flags for `refuses_path` of a change with AT_ flags. */
static uint64_t change_flags(uint64_t flags) { return O_WRONLY | (flags & AT_SYMLINK_NOFOLLOW ? O_NOFOLLOW : 0); }

static bool answers_statfs(struct thread *t) {
  struct statx about;
  struct volume *volume = volume_of(t, open_examined(t), &about);
  if (!volume || !volume->capacity) return false;
  long left = volume->full ? 0 : volume->capacity - count_bytes(t, volume);
  struct statfs system = {.f_type = 0xEF53, .f_bsize = BLOCK, .f_frsize = BLOCK, .f_namelen = 255, .f_files = 1 << 20, .f_ffree = 1 << 19};
  system.f_blocks = (uint64_t)volume->capacity / BLOCK;
  system.f_bfree = system.f_bavail = left > 0 ? (uint64_t)left / BLOCK : 0;
  int file = open_examined(t);
  describe_file_system(file, &system);
  close(file);
  write_memory(&processes[t->process], t->regs.rsi, &system, sizeof system);
  answer(t, 0);
  return true;
}

static void refuse_mapped_sync(struct thread *t, int file, off_t begin, off_t end) {
  struct statx about;
  if (t->regs.orig_rax == SYS_msync) refuses(t, volume_of(t, dup(file), &about), true, 0);
}

/* Returns whether a call was answered because of the state of a volume. */
bool on_volume_call(struct thread *t) {
  const struct user_regs_struct *r = &t->regs;
  uint64_t flags;
  if (!volume_count) return false;
  switch (r->orig_rax) {
    case SYS_write: case SYS_writev: case SYS_pwrite64: case SYS_pwritev: case SYS_pwritev2:
    case SYS_ftruncate: case SYS_fallocate: case SYS_fchmod: case SYS_fchown: case SYS_fsetxattr: case SYS_fremovexattr:
      return refuses_descriptor(t, (int)r->rdi, true);
    case SYS_sendfile: return refuses_descriptor(t, (int)r->rsi, false) || refuses_descriptor(t, (int)r->rdi, true);
    case SYS_copy_file_range: case SYS_splice: return refuses_descriptor(t, (int)r->rdi, false) || refuses_descriptor(t, (int)r->rdx, true);
    case SYS_msync:
      if (any_fails && r->rdx & MS_SYNC) visit_mapped_parts(t, refuse_mapped_sync);
      return r->orig_rax != SYS_msync;
    case SYS_io_submit:
      if (any_fails) meet_limit(AIO_FAULT);
      return false;
    case SYS_read: case SYS_readv: case SYS_pread64: case SYS_preadv: case SYS_preadv2: case SYS_getdents64:
    case SYS_fsync: case SYS_fdatasync: case SYS_syncfs:
      return refuses_descriptor(t, (int)r->rdi, false);
    case SYS_open: return refuses_path(t, -1, 0, r->rsi);
    case SYS_openat: return refuses_path(t, 0, 1, r->rdx);
    case SYS_openat2: return read_memory(&processes[t->process], r->rdx, &flags, sizeof flags) && refuses_path(t, 0, 1, flags);
    case SYS_creat: return refuses_path(t, -1, 0, O_WRONLY | O_CREAT);
    case SYS_mkdir: case SYS_mknod: return refuses_path(t, -1, 0, O_CREAT | O_NOFOLLOW);
    case SYS_mkdirat: case SYS_mknodat: return refuses_path(t, 0, 1, O_CREAT | O_NOFOLLOW);
    case SYS_symlink: case SYS_link: return refuses_path(t, -1, 1, O_CREAT | O_NOFOLLOW);
    case SYS_symlinkat: return refuses_path(t, 1, 2, O_CREAT | O_NOFOLLOW);
    case SYS_linkat: return refuses_path(t, 2, 3, O_CREAT | O_NOFOLLOW);
    case SYS_unlink: case SYS_rmdir: case SYS_rename: case SYS_lchown: case SYS_lsetxattr: case SYS_lremovexattr:
      return refuses_path(t, -1, 0, O_WRONLY | O_NOFOLLOW);
    case SYS_unlinkat: case SYS_renameat: case SYS_renameat2: return refuses_path(t, 0, 1, O_WRONLY | O_NOFOLLOW);
    case SYS_truncate: case SYS_chmod: case SYS_chown: case SYS_utime: case SYS_utimes: case SYS_setxattr: case SYS_removexattr:
      return refuses_path(t, -1, 0, O_WRONLY);
    case SYS_fchmodat: case SYS_futimesat: return refuses_path(t, 0, 1, O_WRONLY);
    case SYS_fchownat: return refuses_path(t, 0, 1, change_flags(r->r8));
    case SYS_utimensat: case 452 /* fchmodat2 */:
      return r->rsi ? refuses_path(t, 0, 1, change_flags(r->r10)) : refuses_descriptor(t, (int)r->rdi, true);
    case SYS_statfs: case SYS_fstatfs: return answers_statfs(t);
    default: return false;
  }
}
