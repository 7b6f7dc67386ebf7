/* The keeper: one process that holds the namespaces of all hosts of a kactors process, and their folder.
 *
 * Its working directory is that folder. It answers the requests of keeper.py on standard input. When
 * kactors ends, in whatever way, it ends all hosts and deletes the folder.
 *
 * A namespace lives as long as the keeper has a descriptor of it. Supervisors find these by symbolic links
 * such as 7/mnt, so that the messages to them contain nothing that differs from run to run.
 */
#include "fallback.h"
#include <dirent.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>

static char *own_name; /* argv[0] */

/* Keeps a descriptor until its folder is removed. */
int keep(const char *folder, const char *name, int fd) {
  char link[PATH], target[64];
  if (fd < 0) return -1;
  snprintf(link, sizeof link, "%s/%s", folder, name);
  snprintf(target, sizeof target, "/proc/%d/fd/%d", getpid(), fd);
  return check(symlink(target, link), "keep a namespace");
}

int open_kept(const char *folder, const char *name) {
  char link[PATH];
  snprintf(link, sizeof link, "%s/%s", folder, name);
  return check(open(link, O_RDONLY | O_CLOEXEC), "open a namespace");
}

static void release(const char *folder) {
  static const char *const names[] = {"init", "pid", "net", "ipc", "uts", "mnt", "output"};
  for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
    char link[PATH], target[64] = "";
    int owner, fd;
    snprintf(link, sizeof link, "%s/%s", folder, names[i]);
    if (readlink(link, target, sizeof target - 1) < 0 || sscanf(target, "/proc/%d/fd/%d", &owner, &fd) != 2 || owner != getpid()) continue;
    if (!strcmp(names[i], "init")) syscall(SYS_pidfd_send_signal, fd, SIGKILL, NULL, 0);
    close(fd);
  }
}

static void remove_tree(int parent, const char *name);

static void remove_entries(int parent, const char *name) {
  DIR *folder = fdopendir(openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (!folder) return;
  for (struct dirent *entry; (entry = readdir(folder));)
    if (strcmp(entry->d_name, ".") && strcmp(entry->d_name, "..")) remove_tree(dirfd(folder), entry->d_name);
  closedir(folder);
}

/* Deletes a file or a folder with all in it; follows no link. */
static void remove_tree(int parent, const char *name) {
  if (!unlinkat(parent, name, 0) || errno == ENOENT || !unlinkat(parent, name, AT_REMOVEDIR)) return;
  if (faccessat(parent, name, R_OK | W_OK | X_OK, AT_EACCESS)) fchmodat(parent, name, 0700, AT_SYMLINK_NOFOLLOW);
  remove_entries(parent, name);
  unlinkat(parent, name, AT_REMOVEDIR);
}

/* FOLDER: deletes a host, a sandbox or a volume. */
static int remove_folder(char **words) {
  release(words[0]);
  remove_tree(AT_FDCWD, words[0]);
  return 0;
}

/* FOLDER: deletes all that is in a volume. */
static int clear_folder(char **words) {
  remove_entries(AT_FDCWD, words[0]);
  return 0;
}

/* FOLDER: deletes what a keeper that was killed has left. */
static int remove_leftover(char **words) {
  remove_tree(AT_FDCWD, words[0]);
  return 0;
}

/* Number 1 of a sandbox. It does nothing: the kernel reaps the orphans of one that ignores SIGCHLD, and at
 * once, so that they are gone at the same point of each run. */
static void be_init(int keeper, const char *hostname) {
  char byte;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (read(keeper, &byte, 1) != 1 || sethostname(hostname, strnlen(hostname, 64)) || chroot("empty") || chdir("/")) _exit(1);
  prctl(PR_SET_DUMPABLE, 0); /* closes /proc/1/exe, mem, root and fd to programs */
  prctl(PR_SET_NAME, "init");
  strncpy(own_name, "init", strlen(own_name));
  signal(SIGCHLD, SIG_IGN);
  syscall(SYS_close_range, 0, ~0U, 0);
  for (;;) pause();
}

/* FOLDER HOSTNAME INIT: makes the namespaces that the programs of a host or pod share. */
static int make_sandbox(char **words) {
  static const char *const names[] = {"net", "ipc", "uts", "pid"};
  bool has_init = words[2][0];
  int pair[2], result = 0;
  char path[64], byte;
  if (check(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), "make a socket")) return -1;
  pid_t init = (pid_t)syscall(SYS_clone, CLONE_NEWNET | CLONE_NEWIPC | CLONE_NEWUTS | CLONE_NEWPID | SIGCHLD, 0, 0, 0, 0);
  if (!init) { close(pair[0]); be_init(pair[1], words[1]); }
  if (check(init, "make namespaces") < 0) result = -1;
  close(pair[1]);
  for (int i = 0; i < 3 + has_init && !result; i++) {
    snprintf(path, sizeof path, "/proc/%d/ns/%s", init, names[i]);
    result = keep(words[0], names[i], check(open(path, O_RDONLY), "open a namespace"));
  }
  if (!result && write(pair[0], "", 1) == 1) while (read(pair[0], &byte, 1) > 0) {}
  close(pair[0]);
  if (!result && has_init) return keep(words[0], "init", (int)syscall(SYS_pidfd_open, init, 0));
  if (init > 0) kill(init, SIGKILL);
  return result;
}

static bool has_all_users;

/* IS_FOLDER_SUITABLE */
static int use_namespaces(char **words) {
  return enter_user_namespace(&has_all_users) || prepare_mounts(words[0][0]) ? -1 : 0;
}

/* Sends errno, the step that has failed or else a remark, and a descriptor if `fd` is one. */
static void reply(int error, const char *text, int fd) {
  struct { struct cmsghdr head; int fd, padding; } control = {{CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}, fd, 0};
  struct iovec pieces[] = {{&error, sizeof error}, {(void *)text, strlen(text)}};
  struct msghdr message = {.msg_iov = pieces, .msg_iovlen = 2, .msg_control = fd > 0 ? &control : NULL, .msg_controllen = fd > 0 ? sizeof control : 0};
  sendmsg(0, &message, MSG_NOSIGNAL);
  if (fd > 0) close(fd);
}

static void serve(char *request, size_t size) {
  static const struct { const char *name; int (*run)(char **); } requests[] = {
    {"namespaces", use_namespaces}, {"landlock", has_landlock}, {"sandbox", make_sandbox}, {"root", make_root}, {"overlay", mount_overlay},
    {"bind", mount_bind}, {"tmpfs", mount_tmpfs}, {"seal", seal_root}, {"open", open_host_file},
    {"remove", remove_folder}, {"clear", clear_folder}, {"leftover", remove_leftover}, {"replaced", note_replaced_file}};
  char *words[8] = {0};
  int count = 0, result = -1;
  for (char *word = request; word < request + size && count < 8; word += strlen(word) + 1) words[count++] = word;
  failed_step = NULL;
  errno = EINVAL;
  for (size_t i = 0; i < sizeof requests / sizeof *requests; i++)
    if (!strcmp(words[0], requests[i].name)) result = requests[i].run(words + 1);
  if (result < 0) reply(failed_step ? failed_error : errno, failed_step ? failed_step : words[0], -1);
  else reply(0, has_all_users ? "all users" : "one user", result);
}

int run_keeper(char *name) {
  static char request[4 * PATH];
  char base[PATH];
  struct rlimit files;
  own_name = name;
  if (!getcwd(base, sizeof base)) return 1;
  umask(0);
  if (!getrlimit(RLIMIT_NOFILE, &files)) { files.rlim_cur = files.rlim_max; setrlimit(RLIMIT_NOFILE, &files); }
  /* The end of the input is not enough: copies of kactors (fork) keep the socket open. */
  struct pollfd watched[] = {{0, POLLIN, 0}, {(int)syscall(SYS_pidfd_open, getppid(), 0), POLLIN, 0}};
  while (poll(watched, 2, -1) > 0 && !watched[1].revents) {
    ssize_t size = recv(0, request, sizeof request - 1, 0);
    if (size <= 0) break;
    serve(request, (size_t)size);
    while (waitpid(-1, NULL, WNOHANG) > 0) {}
  }
  DIR *folders = opendir(".");
  for (struct dirent *entry; folders && (entry = readdir(folders));)
    if (entry->d_name[0] != '.') release(entry->d_name);
  syscall(SYS_umount2, base, 2 /* MNT_DETACH */); /* see `use_own_memory` */
  /* Programs may still be writing, until their supervisors notice that kactors has ended. */
  for (int attempt = 0; attempt < 40 && !access(base, F_OK); attempt++) {
    if (attempt) usleep(50000);
    remove_tree(AT_FDCWD, base);
  }
  return 0;
}
