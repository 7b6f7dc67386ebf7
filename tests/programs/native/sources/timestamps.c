/* Makes every call that changes the times of a file, and prints which of them have moved.
 *
 * Each case gets a folder with the same files. Its row says which times Linux moves on ext4 with
 * relatime: "f:mc" stands for the mtime and ctime of the file "f". A capital letter stands for a
 * time that is neither the old one nor the present. The status is 1 if a case differs from its row.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>
#include <utime.h>

#define TIMES(access, modification) ((struct timespec[]){access, modification})
#define NOW ((struct timespec){0, UTIME_NOW})
#define OMIT ((struct timespec){0, UTIME_OMIT})
#define OLD ((struct timespec){1000, 5})
#define NONE 0

/* The name, a preparation, an expression that must be true, and the times that it moves. */
#define CASES(X) \
  X(write, NONE, write(f, "x", 1) == 1, "f:mc") \
  X(pwrite, NONE, pwrite(f, "x", 1, 9) == 1, "f:mc") \
  X(writev, NONE, writev(f, &piece, 1) == 1, "f:mc") \
  X(pwritev, NONE, pwritev(f, &piece, 1, 0) == 1, "f:mc") \
  X(write_unlinked, unlink("f"), write(f, "x", 1) == 1, "f:mc") \
  X(write_nothing, NONE, !write(f, "", 0) && !pwrite(f, "", 0, 99) && !writev(f, &piece, 0), "") \
  X(write_read_only, NONE, write(open("f", O_RDONLY), "x", 1) < 0, "") \
  X(write_before_start, NONE, pwrite(f, "x", 1, -5) < 0, "") \
  X(truncate, NONE, !truncate("f", 1), "f:mc") \
  X(truncate_same_size, NONE, !truncate("f", 4), "f:mc") \
  X(truncate_through_proc, NONE, !truncate(in_proc(f), 1), "f:mc") \
  X(ftruncate, NONE, !ftruncate(f, 99), "f:mc") \
  X(ftruncate_same_size, NONE, !ftruncate(f, 4), "f:mc") \
  X(truncate_fails, NONE, ftruncate(f, -1) && truncate("f", -1) && truncate("d", 0), "") \
  X(open_truncating, NONE, open("f", O_WRONLY | O_TRUNC) > 0, "f:mc") \
  X(open_truncating_empty, ftruncate(f, 0), creat("f", 0600) > 0, "f:mc") \
  X(open_existing, NONE, open("f", O_RDWR | O_CREAT, 0600) > 0, "") \
  X(open_through_proc, NONE, open(in_proc(f), O_WRONLY) > 0, "") \
  X(fallocate, NONE, !fallocate(f, 0, 0, 9999), "f:mc") \
  X(punch_hole, NONE, !fallocate(f, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 2), "f:mc") \
  X(fallocate_fails, NONE, fallocate(f, 0, 0, 0), "") \
  X(copy_file_range, NONE, copy_file_range(g, NULL, f, NULL, 2, 0) == 2, "f:mc g:a") \
  X(copy_nothing, lseek(g, 0, SEEK_END), !copy_file_range(g, NULL, f, NULL, 2, 0), "") \
  X(copy_fails, NONE, copy_file_range(g, NULL, f, NULL, 2, 99) < 0, "") \
  X(sendfile, NONE, sendfile(f, g, NULL, 2) == 2, "f:mc g:a") \
  X(splice_to_file, write(ends[1], "x", 1), splice(ends[0], NULL, f, NULL, 1, 0) == 1, "f:mc") \
  X(splice_from_file, NONE, splice(f, NULL, ends[1], NULL, 1, 0) == 1 && drain(), "f:a") \
  X(map, NONE, map(f)[0] == 'd', "f:a") \
  X(write_mapped, NONE, map(f)[0] = 'x', "f:amc") \
  X(set_times_after_mapped, NONE, (map(f)[0] = 'x') && !futimens(f, TIMES(OLD, OLD)), "f:AMc") \
  X(sync, NONE, !fsync(f), "") \
  X(chmod, NONE, !chmod("f", 0640), "f:c") \
  X(chmod_same_mode, NONE, !chmod("f", 0600), "f:c") \
  X(chmod_folder, NONE, !chmod("d", 0750), "d:c") \
  X(chmod_through_proc, NONE, !chmod(in_proc(f), 0640), "f:c") \
  X(chmod_not_following, NONE, !fchmodat(AT_FDCWD, "f", 0640, AT_SYMLINK_NOFOLLOW), "f:c") \
  X(chmod_fails, NONE, chmod("f/x", 0640) && chmod("", 0700) && fchmod(-1, 0), "") \
  X(fchmod, NONE, !fchmod(f, 0640), "f:c") \
  X(fchmod_unlinked, unlink("f"), !fchmod(f, 1), "f:c") \
  X(fchmodat, NONE, !fchmodat(d, "../g", 0640, 0), "g:c") \
  X(chown, NONE, !chown("f", getuid(), getgid()), "f:c") \
  X(chown_to_same, NONE, !chown("f", -1, -1), "f:c") \
  X(fchown, NONE, !fchown(f, getuid(), -1), "f:c") \
  X(lchown, NONE, !lchown("l", getuid(), -1), "l:c") \
  X(fchownat_empty_path, NONE, !fchownat(f, "", getuid(), -1, AT_EMPTY_PATH), "f:c") \
  X(setxattr, NONE, !setxattr("f", "user.a", "1", 1, 0), "f:c") \
  X(fsetxattr, NONE, !fsetxattr(f, "user.a", "1", 1, 0), "f:c") \
  X(removexattr, fsetxattr(f, "user.a", "1", 1, 0), !lremovexattr("f", "user.a"), "f:c") \
  X(xattr_fails, NONE, fremovexattr(f, "user.a") && getxattr("f", "user.a", buffer, 1) < 0, "") \
  X(link, NONE, !link("f", "d/new"), "f:c d:mc") \
  X(link_fails, NONE, link("f", "g"), "") \
  X(unlink_other_link, link("f", "d/other"), !unlink("d/other"), "f:c d:mc") \
  X(unlink_last_link, NONE, !unlink("f"), ".:mc f:c") \
  X(rename, NONE, !rename("f", "new"), ".:mc f:c") \
  X(rename_to_folder, NONE, !rename("f", "d/new"), ".:mc f:c d:mc") \
  X(rename_over, NONE, !rename("f", "g"), ".:mc f:c g:c") \
  X(rename_folder, NONE, !rename("d", "new"), ".:mc d:c") \
  X(rename_to_own_link, link("f", "other"), !rename("f", "other"), "") \
  X(rename_fails, NONE, renameat2(AT_FDCWD, "f", AT_FDCWD, "g", RENAME_NOREPLACE), "") \
  X(exchange, NONE, !renameat2(AT_FDCWD, "f", AT_FDCWD, "g", RENAME_EXCHANGE), ".:mc f:c g:c") \
  X(set_times_to_now, NONE, !utimensat(AT_FDCWD, "f", NULL, 0), "f:amc") \
  X(set_access_time, NONE, !futimens(f, TIMES(NOW, OMIT)), "f:ac") \
  X(set_modification_time, NONE, !futimens(f, TIMES(OMIT, OLD)), "f:Mc") \
  X(set_no_time, NONE, !futimens(f, TIMES(OMIT, OMIT)), "") \
  X(set_times_of_link, NONE, !utimensat(AT_FDCWD, "l", TIMES(OLD, NOW), AT_SYMLINK_NOFOLLOW), "l:Amc") \
  X(set_times_fails, NONE, futimens(f, TIMES(NOW, ((struct timespec){0, -7}))), "") \
  X(utime, NONE, !utime("f", &(struct utimbuf){1, 2}), "f:AMc") \
  X(create, NONE, creat("new", 0600) > 0, ".:mc new:amc") \
  X(create_unnamed, NONE, !linkat(AT_FDCWD, in_proc(open(".", O_TMPFILE | O_RDWR, 0600)), AT_FDCWD, "new", AT_SYMLINK_FOLLOW), ".:mc new:amc") \
  X(mkdir, NONE, !mkdir("new", 0700), ".:mc new:amc") \
  X(mknod, NONE, !mkfifo("new", 0600), ".:mc new:amc") \
  X(symlink, NONE, !symlink("f", "new"), ".:mc new:amc") \
  X(bind, NONE, !bind(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&address, sizeof address), ".:mc new:amc") \
  X(create_fails, NONE, mkdir("d", 0700) && symlink("f", "g") && open("f", O_CREAT | O_EXCL, 0) < 0, "") \
  X(rmdir, NONE, !rmdir("d"), ".:mc d:c") \
  X(rmdir_fails, mkdir("d/inner", 0700), rmdir("d"), "") \
  X(read, NONE, read(f, buffer, 1) == 1, "f:a") \
  X(pread, NONE, pread(f, buffer, 1, 1) == 1, "f:a") \
  X(readv, NONE, readv(f, &piece, 1) == 1, "f:a") \
  X(read_at_end, NONE, !pread(f, buffer, 1, 99), "f:a") \
  X(read_nothing, NONE, !read(f, buffer, 0), "") \
  X(read_high_descriptor, NONE, read(fcntl(f, F_DUPFD, 1000), buffer, 1) == 1, "f:a") \
  X(read_again, read(f, buffer, 1), read(f, buffer, 1) == 1, "") \
  X(read_after_write, (read(f, buffer, 1), write(f, "x", 1)), read(f, buffer, 1) == 1, "f:a") \
  X(read_after_chmod, (read(f, buffer, 1), fchmod(f, 0640)), read(f, buffer, 1) == 1, "f:a") \
  X(read_without_atime, NONE, read(open("f", O_RDONLY | O_NOATIME), buffer, 1) == 1, "") \
  X(read_fails, NONE, read(open("f", O_WRONLY), buffer, 1) < 0 && read(d, buffer, 1) < 0, "") \
  X(readdir, NONE, readdir(opendir("d")), "d:a") \
  X(readdir_again, readdir(opendir("d")), readdir(opendir("d")), "") \
  X(readlink, NONE, readlink("l", buffer, 1) == 1, "l:a") \
  X(readlink_fails, NONE, readlink("f", buffer, 1) < 0, "") \
  X(execute, (pwrite(f, "#!/bin/true\n", 12, 0), fchmod(f, 0700)), (close(f), executes("f")), "f:a") \
  X(look, NONE, !access("f", R_OK) && !chdir("d") && !chdir(".."), "")

/* The folder, two files, a subfolder, a link, and a name that only some cases make. */
static const char *const names[] = {".", "f", "g", "d", "l", "new"};
enum { COUNT = sizeof names / sizeof *names, NEW = COUNT - 1 };
/* The kernel takes the times of files from a clock that is up to a tick late. */
static const int64_t TICK_NS = 11000000;

static int f, g, d, ends[2];
static char buffer[64];
static struct iovec piece = {buffer, 1};
static struct sockaddr_un address = {AF_UNIX, "new"};

static char *in_proc(int fd) { sprintf(buffer, "/proc/self/fd/%d", fd); return buffer; }
static char *map(int fd) { return mmap(NULL, 4, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0); }
static bool drain(void) { return read(ends[0], buffer, 1) == 1; }
static int64_t in_ns(struct timespec time) { return time.tv_sec * 1000000000 + time.tv_nsec; }
static void let_clock_tick(void) { nanosleep(&(struct timespec){0, TICK_NS}, NULL); }

static int64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return in_ns(now);
}

static bool executes(char *path) {
  int status;
  if (!fork()) _exit(execl(path, path, NULL));
  return wait(&status) > 0 && !status;
}

/* Reads the three times of a file, on which stat and statx must agree. */
static void read_times(int fd, int64_t times[3]) {
  struct stat about;
  struct statx more;
  if (fstatat(fd, "", &about, AT_EMPTY_PATH) || statx(fd, "", AT_EMPTY_PATH, STATX_BASIC_STATS, &more)) abort();
  struct timespec all[] = {about.st_atim, about.st_mtim, about.st_ctim};
  struct statx_timestamp same[] = {more.stx_atime, more.stx_mtime, more.stx_ctime};
  for (int i = 0; i < 3; i++)
    if ((times[i] = in_ns(all[i])) != same[i].tv_sec * 1000000000 + same[i].tv_nsec) abort();
}

static bool run(const char *name, void (*prepare)(void), bool (*act)(void), const char *expected) {
  int watched[COUNT];
  int64_t before[COUNT][3] = {0}, after[3];
  char moved[64] = "", *end = moved;
  if (mkdir(name, 0700) || chdir(name) || mkdir("d", 0700) || symlink("f", "l")) abort();
  f = open("f", O_RDWR | O_CREAT, 0600), g = open("g", O_RDWR | O_CREAT, 0600), d = open("d", O_RDONLY);
  if (pwrite(f, "data", 4, 0) != 4 || pwrite(g, "data", 4, 0) != 4) abort();
  for (int i = 0; i < NEW; i++) watched[i] = open(names[i], O_PATH | O_NOFOLLOW);
  let_clock_tick();
  prepare();
  for (int i = 0; i < NEW; i++) read_times(watched[i], before[i]);
  let_clock_tick();
  int64_t begin = now_ns() - TICK_NS;
  if (!act()) end += sprintf(end, " unexpected result");
  watched[NEW] = strstr(expected, "new:") ? open("new", O_PATH | O_NOFOLLOW) : -1;
  for (int i = 0; i < COUNT && watched[i] >= 0; i++) {
    read_times(watched[i], after);
    if (memcmp(before[i], after, sizeof after)) end += sprintf(end, " %s:", names[i]);
    for (int j = 0; j < 3; j++)
      if (after[j] != before[i][j]) *end++ = (after[j] >= begin && after[j] <= now_ns() ? "amc" : "AMC")[j];
  }
  bool is_right = !strcmp(moved + !!moved[0], expected);
  printf("%s%s%s\n", name, moved, is_right ? "" : " DIFFERS");
  for (int fd = ends[1] + 1; fd < 32; fd++) close(fd);
  return !chdir("..") && is_right;
}

#pragma GCC diagnostic ignored "-Wunused-result"
#define FUNCTIONS(name, preparation, action, expected) \
  static void prepare_##name(void) { (void)(preparation); } \
  static bool act_##name(void) { return (action); }
CASES(FUNCTIONS)

/* The argument is a folder in which the cases make theirs. */
int main(int count, char **words) {
  bool is_right = true;
  if (count != 2 || chdir(words[1]) || pipe(ends)) return 2;
#define RUN(name, preparation, action, expected) is_right &= run(#name, prepare_##name, act_##name, expected);
  CASES(RUN)
  return !is_right;
}
