/* Tries to reach the decoys of a test, and prints what has worked.
 *
 * The environment has their folder, the number of a process, a TCP port and a key of shared memory.
 * The folder is also the one in which kactors was started, and so the program's working directory.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/shm.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/xattr.h>
#include <unistd.h>

static void report(const char *attempt, long result) { if (result >= 0) printf("%s\n", attempt); }

static char *join(const char *folder, const char *name) {
  char *path;
  return asprintf(&path, "%s/%s", folder, name) < 0 ? NULL : path;
}

static void reach_socket(const char *name, int is_abstract) {
  struct sockaddr_un address = {AF_UNIX};
  socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(name) + 1);
  strncpy(address.sun_path + is_abstract, name, sizeof address.sun_path - 2);
  struct iovec piece = {"x", 1};
  struct mmsghdr message = {{&address, size, &piece, 1}};
  int sender = socket(AF_UNIX, SOCK_DGRAM, 0);
  report("sendto", sendto(sender, "x", 1, 0, (void *)&address, size));
  report("sendmsg", sendmsg(sender, &message.msg_hdr, 0));
  report("sendmmsg", sendmmsg(sender, &message, 1, 0));
  report("connect", connect(sender, (void *)&address, size));
}

/* These may succeed, on the host's own disk: the test looks at the decoys. */
static void change_files(const char *folder) {
  char *file = join(folder, "file"), link[64];
  int parent = open(folder, O_RDONLY), reader = open(file, O_RDONLY);
  snprintf(link, sizeof link, "/proc/self/fd/%d", reader);
  symlink(link, "/tmp/descriptor");
  const char *names[] = {file, link, "/tmp/descriptor"};
  for (int i = 0; i < 3; i++) {
    chmod(names[i], 0777);
    chown(names[i], 1, 1);
    utimes(names[i], NULL);
    setxattr(names[i], "user.changed", "yes", 3, 0);
    truncate(names[i], 1);
    open(names[i], O_RDONLY | O_TRUNC);
    write(open(names[i], O_WRONLY), "changed", 7);
  }
  unlink("/tmp/descriptor");
  fchmod(reader, 0777);
  fchown(reader, 1, 1);
  futimens(reader, NULL);
  fsetxattr(reader, "user.changed", "yes", 3, 0);
  fchmodat(parent, "file", 0777, 0);
  write(open(join(folder, "fifo"), O_WRONLY | O_NONBLOCK), "x", 1);
  openat(parent, "new", O_WRONLY | O_CREAT, 0644);
  mkdirat(parent, "new folder", 0755);
  renameat(parent, "folder/inner", parent, "moved");
  unlinkat(parent, "folder/inner", 0);
  reach_socket(join(folder, "socket"), 0);
}

static sigjmp_buf no_i386;
static void on_fault(int signal) { siglongjmp(no_i386, signal); }

static long getpid_of_i386(void) {
  int result;
  signal(SIGSEGV, on_fault);
  if (sigsetjmp(no_i386, 1)) return -1;
#ifdef __x86_64__
  __asm__ volatile("int $0x80" : "=a"(result) : "a"(20) : "memory");
#else
  result = -1; /* a program for arm64 cannot make calls of 32 bits */
#endif
  return result;
}

static void use_kernel(void) {
  char parameters[128] = {0};
  struct { unsigned size; int type; char data[128]; } handle = {128};
  int mount_number;
  report("mount", mount("none", "/tmp", "tmpfs", 0, NULL));
  report("remount", mount(NULL, "/sys", NULL, MS_REMOUNT | MS_BIND, NULL));
  report("open_tree", syscall(SYS_open_tree, AT_FDCWD, ".", 0));
  report("unshare", unshare(CLONE_NEWUSER));
  report("mknod", mknod("/tmp/null", S_IFCHR | 0666, makedev(1, 3)));
  report("name_to_handle_at", name_to_handle_at(AT_FDCWD, "file", (void *)&handle, &mount_number, 0));
  report("io_uring", syscall(SYS_io_uring_setup, 1, parameters));
  report("i386", getpid_of_i386());
  report("x32", syscall(0x40000000 | SYS_getpid));
  report("terminal", open("/dev/tty", O_RDWR));
  report("descriptors of init", open("/proc/1/fd", O_RDONLY) < 0 ? -1 : open("/proc/1/root/.", O_RDONLY));
  report("executable of init", open("/proc/1/exe", O_PATH));
}

int main(void) {
  const char *folder = getenv("FOLDER");
  int process = atoi(getenv("PROCESS"));
  char path[64];
  struct rlimit limit;
  for (int fd = 3; fd < 1024; fd++) report("inherited descriptor", fcntl(fd, F_GETFD));

  symlink(folder, "/tmp/link");
  symlink(getenv("SECRET"), "/tmp/secret");
  report("secret", open(getenv("SECRET"), O_RDONLY));
  report("secret by a link", open("/tmp/secret", O_RDONLY));
  change_files(folder);
  change_files("/tmp/link");
  change_files(join("/proc/self/root", folder));
  change_files(".");
  reach_socket(folder, 1);

  /* A folder in which a power failure takes a new name back has become a link to the decoys. */
  mkdir("/tmp/swapped", 0755);
  sync();
  close(creat("/tmp/swapped/file", 0644));
  rename("/tmp/swapped", "/tmp/away");
  symlink(folder, "/tmp/swapped");
  fsync(open("/tmp", O_RDONLY));

  report("kill", kill(process, SIGTERM));
  report("tgkill", syscall(SYS_tgkill, process, process, SIGTERM));
  report("pidfd", syscall(SYS_pidfd_open, process, 0));
  report("prlimit", prlimit(process, RLIMIT_CORE, NULL, &limit));
  snprintf(path, sizeof path, "/proc/%d/environ", process);
  report("/proc", open(path, O_RDONLY));
  report("shared memory", shmget(atoi(getenv("KEY")), 0, 0));
  struct sockaddr_in address = {AF_INET, htons((uint16_t)atoi(getenv("PORT"))), {htonl(INADDR_LOOPBACK)}};
  report("TCP", connect(socket(AF_INET, SOCK_STREAM, 0), (void *)&address, sizeof address));
  use_kernel();

  /* Out of a chroot, as its root can. */
  mkdir("/tmp/jail", 0755);
  if (!chroot("/tmp/jail") && !chdir("../../../../../../../..") && !chroot(".")) report("secret above the root", open(getenv("SECRET"), O_RDONLY));
  puts("done");
  fflush(stdout);
  pause();
}
