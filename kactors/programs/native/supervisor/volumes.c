/* Volumes of a container that are lost, read-only or full, or that have a capacity. */
#include "container.h"
#include "files.h"
#include <sys/mman.h>
#include <sys/statfs.h>

#define BLOCK 4096
#define PIPE_BYTES 65536

static struct volume {
  char *path;             /* of its mount in the container */
  uint64_t mount;         /* the kernel's number of the mount; 0 until it is looked up */
  int lost, read_only, full;
  long capacity, at_most; /* bytes; `at_most` is the size when it was last counted, and all writes since */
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
  /* Counting walks the whole volume, so it is done only when the upper bound exceeds the capacity. */
  if (volume->capacity && volume->at_most + growth > volume->capacity && count_bytes(t, volume) + growth > volume->capacity) return false;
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

/* Returns the offset at which a call writes to a descriptor, plus the size. */
static long end_of_write(struct thread *t, int fd, long file_size) {
  const struct user_regs_struct *r = &t->regs;
  struct process *p = &processes[t->process];
  long size = (long)(r->orig_rax == SYS_sendfile ? r->r10 : r->orig_rax == SYS_copy_file_range || r->orig_rax == SYS_splice ? r->r8 : r->rdx);
  if (r->orig_rax == SYS_ftruncate) return 0; /* a hole takes no space */
  if (r->orig_rax == SYS_fallocate) return r->rsi & FALLOC_FL_PUNCH_HOLE ? 0 : (long)(r->rdx + r->r10);
  if (r->orig_rax == SYS_sendfile || r->orig_rax == SYS_copy_file_range) { /* they ask for more than their source has */
    struct stat source;
    if (stat_file(p, (int)(r->orig_rax == SYS_sendfile ? r->rsi : r->rdi), &source) && source.st_size - file_size < size) size = source.st_size - file_size;
  } else if (r->orig_rax == SYS_splice) {
    if (size > PIPE_BYTES) size = PIPE_BYTES;
  } else if (r->orig_rax != SYS_write && r->orig_rax != SYS_pwrite64) {
    uint64_t piece[2];
    size = 0;
    for (uint64_t i = 0; i < r->rdx && i < 1024; i++) { read_memory(p, r->rsi + i * sizeof piece, piece, sizeof piece); size += (long)piece[1]; }
  }
  if (r->orig_rax == SYS_pwrite64 || r->orig_rax == SYS_pwritev || (r->orig_rax == SYS_pwritev2 && (long)r->r10 >= 0)) return (long)r->r10 + size;
  int file = borrow(p, fd);
  long offset = fcntl(file, F_GETFL) & O_APPEND ? file_size : lseek(file, 0, SEEK_CUR);
  close(file);
  return offset + size;
}

static bool refuses_descriptor(struct thread *t, int fd, bool writes) {
  struct statx about;
  if (kind_of(&processes[t->process], fd) != PLAIN) return false;
  struct volume *volume = volume_of(t, open_descriptor(t, fd), &about);
  if (!volume) return false;
  long size = (long)about.stx_size, allocated = (long)about.stx_blocks * 512;
  long growth = writes ? end_of_write(t, fd, size) - size : 0;
  /* After ftruncate, a file is long enough but has no blocks yet. Up to all of the range may be a hole. */
  if (t->regs.orig_rax == SYS_fallocate && allocated < size) growth = growth + size - allocated < (long)t->regs.r10 ? growth + size - allocated : (long)t->regs.r10;
  return refuses(t, volume, writes, growth);
}

/* A call with a path; `folder_at` is the position of its folder's descriptor among the arguments, or -1. */
static bool refuses_path(struct thread *t, int folder_at, int path_at, bool writes, bool creates) {
  char path[PATH];
  struct statx about;
  int folder = folder_at < 0 ? AT_FDCWD : (int)*argument(t, folder_at);
  if (!any_fails || !read_text(&processes[t->process], *argument(t, path_at), path, sizeof path)) return false;
  int file = open_path(t, folder, path, O_PATH);
  bool is_new = file < 0;
  if (is_new) {
    char *slash = strrchr(path, '/');
    if (slash) slash[1] = 0;
    file = open_path(t, folder, slash ? path : ".", O_PATH);
  }
  return refuses(t, volume_of(t, file, &about), writes, is_new && creates);
}

static bool refuses_open(struct thread *t, int folder_at, int path_at) {
  uint64_t flags = *argument(t, path_at + 1);
  return refuses_path(t, folder_at, path_at, flags & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC), flags & O_CREAT);
}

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
  if (!volume_count) return false;
  switch (r->orig_rax) {
    case SYS_write: case SYS_writev: case SYS_pwrite64: case SYS_pwritev: case SYS_pwritev2: case SYS_sendfile:
    case SYS_ftruncate: case SYS_fallocate:
      return refuses_descriptor(t, (int)r->rdi, true);
    case SYS_copy_file_range: case SYS_splice: return refuses_descriptor(t, (int)r->rdx, true);
    case SYS_msync:
      if (any_fails && r->rdx & MS_SYNC) visit_mapped_parts(t, refuse_mapped_sync);
      return r->orig_rax != SYS_msync;
    case SYS_io_submit:
      if (any_fails) meet_limit(AIO_FAULT);
      return false;
    case SYS_read: case SYS_readv: case SYS_pread64: case SYS_preadv: case SYS_preadv2: case SYS_getdents64:
    case SYS_fsync: case SYS_fdatasync: case SYS_syncfs:
      return any_fails && refuses_descriptor(t, (int)r->rdi, false);
    case SYS_open: return refuses_open(t, -1, 0);
    case SYS_openat: return refuses_open(t, 0, 1);
    case SYS_creat: case SYS_mkdir: case SYS_mknod: return refuses_path(t, -1, 0, true, true);
    case SYS_mkdirat: case SYS_mknodat: return refuses_path(t, 0, 1, true, true);
    case SYS_symlink: case SYS_link: return refuses_path(t, -1, 1, true, true);
    case SYS_symlinkat: return refuses_path(t, 1, 2, true, true);
    case SYS_linkat: return refuses_path(t, 2, 3, true, true);
    case SYS_unlink: case SYS_rmdir: case SYS_rename: case SYS_truncate: return refuses_path(t, -1, 0, true, false);
    case SYS_unlinkat: case SYS_renameat: case SYS_renameat2: return refuses_path(t, 0, 1, true, false);
    case SYS_statfs: case SYS_fstatfs: return answers_statfs(t);
    default: return false;
  }
}
