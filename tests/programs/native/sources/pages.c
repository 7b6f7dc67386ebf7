/* Changes the four pages of /srv/file as its arguments say, such as "store 0 msync 0", and then waits.
 * The file begins with zeros that are on the disk. A step that fails prints its name and the error. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#define PAGE 4096
#define PATH "/srv/file"
#define IS(name) !strcmp(step, name)

static char page[PAGE], *map;
static int file;

static long map_file(long pages, int access, int flags) { return (long)(map = mmap(NULL, pages * PAGE, access, flags, file, 0)); }

static long submit(long at) {
  aio_context_t context = 0;
  struct iocb job = {.aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = file, .aio_buf = (long)page, .aio_nbytes = PAGE, .aio_offset = at};
  syscall(SYS_io_setup, 1, &context);
  return syscall(SYS_io_submit, context, 1, &(struct iocb *){&job});
}

static void *close_soon(void *unused) { usleep(10); close(file); return NULL; }

static long take(const char *step, long number) {
  long at = number * PAGE;
  if (IS("map")) return map_file(number, PROT_READ | PROT_WRITE, MAP_SHARED);
  if (IS("map_read_only")) return map_file(number, PROT_READ, MAP_SHARED);
  if (IS("map_private")) return map_file(number, PROT_READ | PROT_WRITE, MAP_PRIVATE);
  if (IS("map_sync")) return map_file(number, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_SYNC);
  if (IS("mprotect")) return mprotect(map, at, PROT_READ | PROT_WRITE);
  if (IS("mremap")) return (long)(map = mremap(map, PAGE, at, MREMAP_MAYMOVE));
  if (IS("munmap")) return munmap(map, at);
  if (IS("store")) return (long)memset(map + at, 'x', PAGE);
  if (IS("msync")) return msync(map + at, PAGE, MS_SYNC);
  if (IS("msync_async")) return msync(map + at, PAGE, MS_ASYNC);
  if (IS("write")) return pwrite(file, page, PAGE, at);
  if (IS("write_pages")) return pwrite(file, memset(malloc(at), 'x', at), at, 0);
  if (IS("close_soon")) return pthread_create(&(pthread_t){0}, NULL, close_soon, NULL);
  if (IS("fsync_path")) return fsync(open(PATH, O_PATH));
  if (IS("o_dsync")) return pwrite(open(PATH, O_WRONLY | O_DSYNC), page, PAGE, at);
  if (IS("o_direct")) return pwrite(open(PATH, O_WRONLY | O_DIRECT), memset(aligned_alloc(PAGE, PAGE), 'x', PAGE), PAGE, at);
  if (IS("rwf_dsync")) return pwritev2(file, &(struct iovec){page, PAGE}, 1, at, RWF_DSYNC);
  if (IS("aio")) return submit(at);
  if (IS("copy")) return copy_file_range(file, &(off_t){0}, file, &at, PAGE, 0);
  if (IS("read")) return pread(file, (char[PAGE]){0}, PAGE, at);
  if (IS("truncate")) return ftruncate(file, at);
  if (IS("fsync")) return fsync(file);
  if (IS("syncfs")) return syncfs(file);
  if (IS("syncfs_shm")) return syncfs(open("/dev/shm", O_RDONLY));
  if (IS("child_fsync")) { if (!fork()) _exit(fsync(file)); return usleep(10); }
  if (IS("fork")) { if (fork()) { wait(NULL); pause(); } return 0; }
  if (IS("sleep")) return sleep(number);
  if (IS("say")) return printf("%ld\n", number);
  exit(number);
}

int main(int count, char **words) {
  setvbuf(stdout, NULL, _IONBF, 0);
  if ((file = open(PATH, O_RDWR)) < 0) {
    file = open(PATH, O_RDWR | O_CREAT, 0644);
    if (ftruncate(file, 4 * PAGE) || fsync(file)) return 1;
  }
  memset(page, 'x', PAGE);
  for (int i = 1; i + 1 < count; i += 2)
    if (take(words[i], atol(words[i + 1])) == -1) printf("%s: %s\n", words[i], strerror(errno));
  pause();
}
