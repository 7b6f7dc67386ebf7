/* The files of a host: its mount namespace, in which nothing of the machine is writable.
 *
 * The keeper makes each mount in its own namespace, where it sees the machine, and attaches it in that of
 * the host, where it does not. So no link that a program or an image has made can lead it to the machine.
 * Folders of the machine are lower layers of overlays, never binds: sockets and FIFOs in a read-only bind
 * would still be the machine's.
 */
#include "host.h"
#include <dirent.h>
#include <linux/mount.h>
#include <linux/openat2.h>
#include <sched.h>
#include <signal.h>
#include <sys/wait.h>

#define DETACH 2 /* MNT_DETACH: <sys/mount.h> and <linux/mount.h> conflict in some versions of glibc */

const char *failed_step;
int failed_error;
static int own_mounts, own_folder; /* of the keeper */

/* Returns the result of a call, and notes the first step that fails. */
int check(int result, const char *step) {
  if (result < 0 && !failed_step) { failed_step = step; failed_error = errno; }
  return result;
}

/* Opens a path as a process with this root would, but not through the links in /proc. */
int open_in_root(int root, const char *path, int flags) {
  struct open_how how = {.flags = (uint64_t)(flags | O_CLOEXEC), .mode = flags & O_CREAT ? 0644 : 0, .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
  int fd;
  while ((fd = (int)syscall(SYS_openat2, root, path, &how, sizeof how)) < 0 && errno == EAGAIN) {} /* a rename anywhere on the machine */
  return fd;
}

/* Returns a descriptor of a path, which is made with its parents if it is missing. */
int make_path(int root, const char *path, bool is_folder) {
  char parent[PATH], target[PATH];
  int fd = open_in_root(root, path, O_PATH);
  if (fd >= 0 || errno != ENOENT) return fd;
  snprintf(parent, sizeof parent, "%s", path);
  char *slash = strrchr(parent, '/');
  if (!slash) return -1;
  *slash = 0;
  int folder = make_path(root, parent[0] ? parent : "/", true);
  if (folder < 0) return -1;
  ssize_t size = readlinkat(folder, slash + 1, target, sizeof target - 1);
  if (size > 0) { /* a link to something that is missing, as /var/run in many images */
    char whole[2 * PATH];
    target[size] = 0;
    snprintf(whole, sizeof whole, "%s/%s", target[0] == '/' ? "" : parent, target);
    close(make_path(root, whole, is_folder));
  } else if (slash[1] && (is_folder ? mkdirat(folder, slash + 1, 0755) : mknodat(folder, slash + 1, S_IFREG | 0644, 0)) && errno != EEXIST) {
    close(folder);
    return -1;
  }
  close(folder);
  return open_in_root(root, path, O_PATH);
}

/* Returns a new file system that is not attached; `options` has keys and values in turn, and ends with NULL. */
static int new_mount(const char *type, const char *const *options, unsigned attributes) {
  int context = (int)syscall(SYS_fsopen, type, FSOPEN_CLOEXEC), result = context;
  for (; *options && result >= 0; options += 2)
    result = (int)syscall(SYS_fsconfig, context, options[1] ? FSCONFIG_SET_STRING : FSCONFIG_SET_FLAG, options[0], options[1], 0);
  if (result >= 0) result = (int)syscall(SYS_fsconfig, context, FSCONFIG_CMD_CREATE, NULL, NULL, 0);
  if (result >= 0) result = (int)syscall(SYS_fsmount, context, FSMOUNT_CLOEXEC, attributes);
  check(result, !strcmp(type, "overlay") ? "mount an overlay" : !strcmp(type, "proc") ? "mount /proc" : "mount a file system");
  close(context);
  return result;
}

static int set_attributes(int mount, uint64_t attributes) {
  uint64_t change[4] = {attributes, 0, MS_PRIVATE, 0}; /* struct mount_attr */
  return check((int)syscall(442 /* mount_setattr */, mount, "", AT_EMPTY_PATH, change, sizeof change), "restrict a mount");
}

static int new_bind(int folder, const char *path, uint64_t attributes) {
  int mount = check((int)syscall(SYS_open_tree, folder, path, OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH), "bind a file");
  if (mount < 0 || !set_attributes(mount, attributes)) return mount;
  close(mount);
  return -1;
}

/* Mounts the overlay of a folder that has `lower`, `upper` and `work`, each a folder or a link to one. */
static int new_overlay(const char *layers) {
  char lower[128], upper[128], work[128];
  snprintf(lower, sizeof lower, "%s/bytecode", layers); /* an optional layer above `lower` */
  snprintf(lower, sizeof lower, access(lower, F_OK) ? "%s/lower" : "%1$s/bytecode:%1$s/lower", layers);
  snprintf(upper, sizeof upper, "%s/upper", layers);
  snprintf(work, sizeof work, "%s/work", layers);
  /* Without xino, folders change their inode numbers. */
  const char *const options[] = {"lowerdir", lower, "upperdir", upper, "workdir", work, "userxattr", NULL, "xino", "on", NULL};
  return new_mount("overlay", options, 0);
}

/* Attaches a mount in the present namespace, and closes it. */
static int attach(int mount, const char *path) {
  struct stat about;
  if (mount < 0 || fstat(mount, &about)) return -1;
  int root = open("/", O_PATH | O_CLOEXEC), target = check(make_path(root, path, S_ISDIR(about.st_mode)), "make a mount point");
  int result = target < 0 ? -1 : check((int)syscall(SYS_move_mount, mount, "", target, "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH), "attach a mount");
  close(target);
  close(root);
  close(mount);
  return result;
}

static int enter_host(const char *host) {
  int mounts = open_kept(host, "mnt"), result = mounts < 0 ? -1 : check(setns(mounts, CLONE_NEWNS), "enter the mounts of a host");
  close(mounts);
  return result;
}

/* Returns to the keeper's namespace, and passes a result on. */
static int leave_host(int result) {
  if (setns(own_mounts, CLONE_NEWNS) || fchdir(own_folder)) _exit(1);
  return result;
}

/* Notes that a mount is a part of the host's disk, for inodes.c. */
static int note_device(const char *host, int mount) {
  char path[PATH];
  struct stat about;
  snprintf(path, sizeof path, "%s/devices", host);
  int list = mount < 0 || fstat(mount, &about) ? -1 : open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (list >= 0 && write(list, &about.st_dev, sizeof about.st_dev) < 0) check(-1, "write the list of devices");
  close(list);
  return mount;
}

static int attach_in_host(const char *host, int mount, const char *path) {
  if (mount < 0) return -1;
  if (!enter_host(host)) return leave_host(attach(mount, path));
  close(mount);
  return -1;
}

static int probe_overlay(void) {
  static const char *const folders[] = {"empty", "probe", "probe/lower", "probe/upper", "probe/work"};
  for (size_t i = 0; i < sizeof folders / sizeof *folders; i++) mkdir(folders[i], 0755);
  int overlay = new_overlay("probe"), result = overlay < 0 ? -1 : set_attributes(overlay, MOUNT_ATTR_RDONLY);
  close(overlay);
  return result;
}

/* Covers the keeper's folder with memory of its own, which others reach as /proc/PID/cwd. */
static int use_own_memory(void) {
  static const char *const options[] = {"mode", "700", NULL};
  failed_step = NULL;
  int mount = new_mount("tmpfs", options, 0);
  if (mount < 0 || check((int)syscall(SYS_move_mount, mount, "", AT_FDCWD, ".", MOVE_MOUNT_F_EMPTY_PATH), "attach a mount") || fchdir(mount)) return -1;
  close(mount);
  return probe_overlay();
}

/* Lets the keeper follow the machine's mounts, and finds out whether hosts can have theirs.
 * In Docker no folder serves: /dev/shm is small and noexec, and /tmp is an overlay, which cannot be an upper layer. */
int prepare_mounts(bool is_folder_suitable) {
  static const char *const none[] = {NULL};
  int status;
  if (check((int)syscall(SYS_mount, NULL, "/", NULL, MS_REC | MS_SLAVE, NULL), "change the propagation of mounts")) return -1;
  if ((!is_folder_suitable || probe_overlay()) && use_own_memory()) return -1;
  own_mounts = open("/proc/self/ns/mnt", O_RDONLY);
  own_folder = open(".", O_PATH);
  pid_t child = check((int)syscall(SYS_clone, CLONE_NEWPID | SIGCHLD, 0, 0, 0, 0), "make namespaces");
  if (!child) _exit(new_mount("proc", none, MOUNT_ATTR_RDONLY) < 0 ? failed_error : 0);
  if (child < 0 || waitpid(child, &status, 0) < 0) return -1;
  errno = WEXITSTATUS(status);
  return check(errno ? -1 : 0, "mount /proc");
}

static const char *const devices[] = {"/dev/null", "/dev/zero", "/dev/full", "/dev/tty", "/dev/random", "/dev/urandom"};
enum { DEVICES = sizeof devices / sizeof *devices };

static int fill_dev(const int *nodes) {
  static const char *const memory[] = {"mode", "755", "size", "64m", NULL}, *const terminals[] = {"ptmxmode", "0666", "mode", "0620", NULL};
  static const char *const links[][2] = {{"/proc/self/fd", "/dev/fd"}, {"/proc/self/fd/0", "/dev/stdin"}, {"/proc/self/fd/1", "/dev/stdout"},
                                         {"/proc/self/fd/2", "/dev/stderr"}, {"pts/ptmx", "/dev/ptmx"}};
  int result = attach(new_mount("tmpfs", memory, MOUNT_ATTR_NOSUID), "/dev");
  for (int i = 0; i < DEVICES; i++) result |= attach(nodes[i], devices[i]);
  for (size_t i = 0; i < sizeof links / sizeof *links; i++) result |= symlink(links[i][0], links[i][1]);
  return result | mkdir("/dev/shm", 0755) | attach(new_mount("devpts", terminals, MOUNT_ATTR_NOSUID | MOUNT_ATTR_NOEXEC), "/dev/pts");
}

/* HOST LAYERS: makes the namespace of a host, with an overlay as its root or, without LAYERS, HOST/disk. */
int make_root(char **words) {
  char path[PATH];
  int nodes[DEVICES];
  /* Output is opened through a mount of its own, so that /proc/self/fd/1 does not show the run's folder. */
  snprintf(path, sizeof path, "%s/logs", words[0]);
  if (keep(words[0], "output", new_bind(AT_FDCWD, path, MOUNT_ATTR_NODEV))) return -1;
  snprintf(path, sizeof path, "%s/disk", words[0]);
  int root = note_device(words[0], words[1][0] ? new_overlay(words[1]) : new_bind(AT_FDCWD, path, MOUNT_ATTR_NODEV));
  if (root < 0) return -1;
  /* A device can be written through a read-only mount, but its owner and mode cannot be changed. */
  for (int i = 0; i < DEVICES; i++) nodes[i] = new_bind(AT_FDCWD, devices[i], MOUNT_ATTR_RDONLY);
  int sys = new_bind(AT_FDCWD, "sys", MOUNT_ATTR_RDONLY);
  if (check(unshare(CLONE_NEWNS), "make namespaces")) return -1;
  int mounts = open("/proc/self/ns/mnt", O_RDONLY);
  bool entered = !syscall(SYS_move_mount, root, "", AT_FDCWD, "empty", MOVE_MOUNT_F_EMPTY_PATH) && !fchdir(root) &&
                 !syscall(SYS_pivot_root, ".", ".") && !syscall(SYS_umount2, ".", DETACH) && !chdir("/");
  close(root);
  int result = check(entered ? 0 : -1, "change the root") || fill_dev(nodes) || attach(sys, "/sys") ? -1 : 0;
  if (!result) {
    root = open("/", O_PATH | O_CLOEXEC);
    close(make_path(root, "/proc", true));
    close(root);
  }
  return leave_host(result) | keep(words[0], "mnt", mounts);
}

/* HOST PATH LAYERS READ_ONLY */
int mount_overlay(char **words) {
  int mount = note_device(words[0], new_overlay(words[2]));
  if (mount >= 0 && words[3][0] && set_attributes(mount, MOUNT_ATTR_RDONLY)) return -1;
  return attach_in_host(words[0], mount, words[1]);
}

/* HOST PATH SOURCE SUB_PATH READ_ONLY: SUB_PATH cannot leave SOURCE, whatever links are in it. */
int mount_bind(char **words) {
  int source = check(open(words[2], O_PATH | O_CLOEXEC), "open the source of a mount");
  int part = source >= 0 && words[3][0] ? check(make_path(source, words[3], true), "open the sub-path of a mount") : dup(source);
  int mount = part < 0 ? -1 : new_bind(part, "", MOUNT_ATTR_NODEV | (words[4][0] ? MOUNT_ATTR_RDONLY : 0));
  close(source);
  close(part);
  return attach_in_host(words[0], mount, words[1]);
}

/* HOST PATH SIZE */
int mount_tmpfs(char **words) {
  const char *const options[] = {"mode", "1777", "size", words[2], NULL};
  return attach_in_host(words[0], new_mount("tmpfs", options, MOUNT_ATTR_NODEV), words[1]);
}

/* HOST: makes its root read-only, but not the mounts in it. */
int seal_root(char **words) {
  if (enter_host(words[0])) return -1;
  int root = open("/", O_PATH | O_CLOEXEC), result = set_attributes(root, MOUNT_ATTR_RDONLY);
  close(root);
  return leave_host(result);
}

/* HOST PATH USE: returns a descriptor of a file of a host. USE is "read", "write", or "folder" to make one.
 * Without namespaces, the root is HOST/disk. */
int open_host_file(char **words) {
  char disk[PATH];
  bool writes = !strcmp(words[2], "write"), is_folder = !strcmp(words[2], "folder");
  snprintf(disk, sizeof disk, "%s/disk", words[0]);
  if (own_mounts && enter_host(words[0])) return -1;
  int root = open(own_mounts ? "/" : disk, O_PATH | O_CLOEXEC), fd = writes || is_folder ? make_path(root, words[1], is_folder) : 0;
  if (!is_folder && fd >= 0) {
    if (fd) close(fd);
    fd = open_in_root(root, words[1], O_NOCTTY | (writes ? O_RDWR | O_TRUNC : O_RDONLY) | O_NONBLOCK);
  }
  check(fd, "open a file of a host");
  close(root);
  return own_mounts ? leave_host(fd) : fd;
}

/* Lets a process that will execute a program enter the mounts of its host.
 *
 * The first one in a PID namespace also mounts /proc, which the kernel allows only where a whole /proc is
 * in sight. It is read-only: for root, the host's root is the machine's, who owns the kernel's settings.
 * The files in the keeper's folder `proc` cover those that describe the machine. */
int enter_mounts(int keeper_mounts, int base, int host_mounts, bool mounts_proc) {
  static const char *const none[] = {NULL};
  struct { char path[300]; int mount; } covers[32];
  int count = 0, proc = -1;
  if (mounts_proc) {
    if (check(setns(keeper_mounts, CLONE_NEWNS), "enter the keeper's mounts")) return -1;
    proc = new_mount("proc", none, MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC);
    DIR *folder = fdopendir(openat(base, "proc", O_RDONLY | O_CLOEXEC));
    for (struct dirent *entry; folder && count < 32 && (entry = readdir(folder));) {
      if (entry->d_name[0] == '.' || faccessat(proc, entry->d_name, F_OK, 0)) continue;
      snprintf(covers[count].path, sizeof covers->path, "/proc/%s", entry->d_name);
      covers[count++].mount = new_bind(dirfd(folder), entry->d_name, MOUNT_ATTR_RDONLY);
    }
  }
  if (check(setns(host_mounts, CLONE_NEWNS), "enter the mounts of the host")) return -1;
  if (!mounts_proc) return 0;
  syscall(SYS_umount2, "/proc", DETACH); /* that of the last boot */
  int result = attach(proc, "/proc");
  for (int i = 0; i < count; i++) result |= attach(covers[i].mount, covers[i].path);
  return result;
}
