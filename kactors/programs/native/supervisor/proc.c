/* Files whose content would differ from run to run: random devices, and figures in /proc. */
#include "fallback.h"
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>

#define STAT_ROOM 1000 /* more than /proc/PID/stat has */

static bool has_random_device; /* until one is opened, reads need not look for it */

static size_t fill_random(struct process *p, uint64_t at, size_t size) {
  uint32_t words[1024];
  size_t done = 0;
  while (done < size) {
    size_t step = size - done < sizeof words ? size - done : sizeof words;
    for (size_t i = 0; i < (step + 3) / 4; i++) words[i] = (uint32_t)draw(&p->chance);
    if (!write_memory(p, at + done, words, step)) break;
    done += step;
  }
  return done;
}

/* Answers a read of /dev/random or /dev/urandom from the seed; returns false for other reads. */
bool read_random(struct thread *t, int fd) {
  struct process *p = &processes[t->process];
  struct iovec piece = {(void *)t->regs.rsi, t->regs.rdx};
  struct stat about;
  char path[64];
  if (!has_random_device) return false;
  snprintf(path, sizeof path, "/proc/%d/fd/%d", t->tid, fd);
  if (stat(path, &about) || !S_ISCHR(about.st_mode) || (about.st_rdev != makedev(1, 8) && about.st_rdev != makedev(1, 9))) return false;
  uint64_t call = t->regs.orig_rax;
  /* The kernel would copy the machine's random bytes. After this error, programs read and write instead. */
  if (call == SYS_sendfile || call == SYS_splice || call == SYS_copy_file_range) { answer(t, -EINVAL); return true; }
  if (call != SYS_read && call != SYS_pread64) { /* a short read, into the first buffer that has room */
    piece.iov_len = 0;
    for (uint64_t i = 0; i < t->regs.rdx && !piece.iov_len && !t->bad_address; i++)
      t->bad_address = !read_memory(p, t->regs.rsi + i * sizeof piece, &piece, sizeof piece);
  }
  size_t size = fill_random(p, (uint64_t)piece.iov_base, piece.iov_len);
  answer(t, piece.iov_len && !size ? -EFAULT : (long)size);
  return true;
}

static bool is_stopped(int number) {
  const struct thread *t = thread_of(number);
  return t && processes[t->process].stopped;
}

/* The numbers and names of processes are the same in each run; times and sizes are not. */
static void write_stat(FILE *to, char *text) {
  char *end = strrchr(text, ')'), *rest = end ? end + 2 : NULL;
  if (end) fwrite(text, 1, (size_t)(end + 1 - text), to);
  for (int field = 3; rest && field <= 52; field++) {
    const char *value = strsep(&rest, " \n");
    if (field == 3) value = *value == 'Z' ? "Z" : is_stopped(atoi(text)) ? "T" : "S";
    else if (field == 23) value = "1000000000";
    else if (field == 24) value = "10000";
    else if (field == 18) value = "20";
    else if (field > 8 && field != 20) value = "0";
    fputc(' ', to);
    fputs(value, to);
  }
  fputc('\n', to);
}

static void write_status(FILE *to, char *text) {
  static const char *const kept[] = {"Name", "Umask", "Tgid", "Pid", "PPid", "Uid", "Gid", "Groups", "NS", "Threads", "SigPnd",
                                     "ShdPnd", "SigBlk", "SigIgn", "SigCgt", "Cap", "NoNewPrivs", NULL};
  const char *number = strstr(text, "\nPid:");
  bool stopped = number && is_stopped(atoi(number + 5));
  for (char *line; (line = strsep(&text, "\n"));) {
    if (!strncmp(line, "State", 5)) fprintf(to, "State:\t%s\n", strchr(line, 'Z') ? "Z (zombie)" : stopped ? "T (stopped)" : "S (sleeping)");
    if (!strncmp(line, "Uid", 3)) fputs("TracerPid:\t0\n", to);
    for (int i = 0; kept[i]; i++)
      if (!strncmp(line, kept[i], strlen(kept[i]))) fprintf(to, "%s\n", line);
  }
  fputs("VmPeak:\t 1000000 kB\nVmSize:\t 1000000 kB\nVmHWM:\t   40000 kB\nVmRSS:\t   40000 kB\nVmSwap:\t       0 kB\n"
        "Cpus_allowed:\t1\nCpus_allowed_list:\t0\nMems_allowed:\t1\nMems_allowed_list:\t0\n"
        "voluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n", to);
}

/* Writes the host's mount points, from the kernel's mountinfo, without the devices, folders and options of the run. */
static void write_mount_table(FILE *to, char *text, bool is_mountinfo) {
  char point[PATH], access[3], source[32];
  int number = 1;
  uint64_t id;
  dev_t device;
  for (char *line; (line = strsep(&text, "\n"));) {
    if (sscanf(line, "%lu %*s %*s %*s %4095s %2s", &id, point, access) != 3 || !strncmp(point, "/proc/", 6)) continue;
    const char *type = describe_mount(id, &device, source);
    const char *special = !strcmp(point, "/proc") ? "proc" : !strcmp(point, "/sys") ? "sysfs" : !strcmp(point, "/dev/pts") ? "devpts" :
                          !strcmp(point, "/dev") || !strcmp(point, "/dev/shm") ? "tmpfs" : NULL;
    if (special && device == ROOT_DEVICE) { type = strcpy(source, special); device = OTHER_DEVICE; }
    if (device == ROOT_DEVICE && !strncmp(point, "/dev/", 5)) continue;
    if (is_mountinfo) fprintf(to, "%d 1 %u:%u / %s %s,relatime - %s %s %s\n", number++, major(device), minor(device), point, access, type, source, access);
    else fprintf(to, "%s %s %s %s,relatime 0 0\n", source, point, type, access);
  }
}

static void write_mountinfo(FILE *to, char *text) { write_mount_table(to, text, true); }
static void write_mounts(FILE *to, char *text) { write_mount_table(to, text, false); }

/* Files in the folder of a process or thread: a fixed text, or one that is made from a file of the kernel. */
static const struct process_file { const char *name, *text, *source; void (*write)(FILE *, char *); } process_files[] = {
  {"stat", NULL, "stat", write_stat}, {"status", NULL, "status", write_status},
  {"mountinfo", NULL, "mountinfo", write_mountinfo}, {"mounts", NULL, "mountinfo", write_mounts},
  {"statm", "250000 10000 2000 1000 0 20000 0\n"}, {"cgroup", "0::/\n"}, {"cpuset", "/\n"}, {"schedstat", "0 0 0\n"},
  {"io", "rchar: 0\nwchar: 0\nsyscr: 0\nsyscw: 0\nread_bytes: 0\nwrite_bytes: 0\ncancelled_write_bytes: 0\n"},
  {"smaps", ""}, {"smaps_rollup", ""}, {"numa_maps", ""}, {"mountstats", ""}, {"sched", ""}, {"oom_score", "0\n"}, {"oom_score_adj", "0\n"},
};

/* Returns the content of a file in the folder of a process, to be freed; NULL if it cannot be read. */
static char *read_process_file(struct thread *t, const char *folder, const char *name) {
  char path[PATH], *text = NULL;
  size_t room = 0;
  int number = processes[t->process].number;
  if (has_landlock_only) return fixed_process_file(t, name);
  if (!strncmp(folder, "/proc/self/", 11)) snprintf(path, sizeof path, "/proc/%d/%s%s", number, folder + 11, name);
  else if (!strcmp(folder, "/proc/thread-self/")) snprintf(path, sizeof path, "/proc/%d/task/%d/%s", number, t->number, name);
  else snprintf(path, sizeof path, "%s%s", folder, name);
  FILE *file = fdopen(open_path(t, AT_FDCWD, path, O_RDONLY | O_NONBLOCK), "r");
  if (!file) return NULL;
  if (getdelim(&text, &room, 0, file) < 0) { free(text); text = NULL; }
  fclose(file);
  return text;
}

static const struct process_file *process_file_named(const char *name) {
  for (size_t i = 0; i < sizeof process_files / sizeof *process_files; i++)
    if (!strcmp(name, process_files[i].name)) return &process_files[i];
  return NULL;
}

/* Writes the content of a file below /proc; returns false if it is left to the kernel. */
static bool write_content(FILE *to, struct thread *t, char *path, uint64_t flags) {
  uint64_t *chance = &processes[t->process].chance;
  char *name = strrchr(path, '/') + 1;
  if (!strcmp(path, "/proc/uptime")) return fprintf(to, "%ld.%02ld 0.00\n", (long)(clocks[NOW] / SECOND), (long)(clocks[NOW] % SECOND / 10000000));
  if (name - path > 8 && !strncmp(name - 5, "/net/", 5) && write_network_file(to, name)) return true;
  if (!strcmp(path, "/proc/sys/kernel/hostname")) return fprintf(to, "%s\n", getenv("HOSTNAME"));
  if (!strcmp(path, "/proc/sys/kernel/random/uuid")) {
    uint64_t high = draw(chance), low = draw(chance);
    return fprintf(to, "%08lx-%04lx-4%03lx-8%03lx-%012lx\n", high >> 16, high & 0xffff, low >> 12 & 0xfff, low & 0xfff, draw(chance));
  }
  if (strncmp(path, "/proc/self/", 11) && strncmp(path, "/proc/thread-self/", 18) && (path[6] < '1' || path[6] > '9')) return false;
  /* /proc is read-only: settings that a process makes for itself are accepted, and have no effect. */
  if (flags & (O_WRONLY | O_RDWR)) return !strcmp(name, "comm") || !strncmp(name, "oom_", 4) || !strcmp(name, "coredump_filter");
  const struct process_file *file = process_file_named(name);
  if (!file) return false;
  *name = 0;
  char *text = read_process_file(t, path, file->source ? file->source : "comm");
  if (!text) return false;
  if (file->write) file->write(to, text); else fputs(file->text, to);
  free(text);
  return true;
}

/* Lets the call open a file in /dev that has a name only meanwhile: a tenth of the cost of `give`. */
static bool open_by_name(struct thread *t, int index, const char *content, size_t size) {
  static const char path[] = "/dev/.proc";
  int folder = open_path(t, AT_FDCWD, "/dev", O_PATH), file = openat(folder, path + 5, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
  bool written = file >= 0 && !fchmod(file, 0666) && write(file, content, size) == (ssize_t)size;
  if (written) {
    uint64_t before = *argument(t, index);
    write_memory(&processes[t->process], SCRATCH, path, sizeof path);
    *argument(t, index) = SCRATCH;
    t->changed = true;
    finish_call(t);
    *argument(t, index) = before;
  }
  if (file >= 0) { close(file); unlinkat(folder, path + 5, 0); }
  if (folder >= 0) close(folder);
  return written;
}

/* Answers an open with a file that has this content. */
void open_content(struct thread *t, int index, const char *content, size_t size, uint64_t flags) {
  if (!has_landlock_only && open_by_name(t, index, content, size)) return;
  int file = memfd_create("content", MFD_CLOEXEC);
  if (pwrite(file, content, size, 0) != (ssize_t)size) fail("cannot write to memory");
  leave_call(t);
  answer(t, give(t, file, flags & O_CLOEXEC));
  close(file);
}

/* Redis and others read /proc/self/stat several times a second, with the call after the open. Once a process has
 * done so, the kernel opens the file and that read is answered, which halves the cost. Returns whether this was it. */
bool read_own_stat(struct thread *t) {
  struct process *p = &processes[t->process];
  char text[STAT_ROOM], content[STAT_ROOM];
  bool left_to_kernel = p->reads_stat_at_once;
  t->opened_stat = false;
  p->reads_stat_at_once = t->regs.orig_rax == SYS_read && t->regs.rdx >= STAT_ROOM;
  if (left_to_kernel && !p->reads_stat_at_once) unheld("a second way of reading /proc/self/stat", 0);
  int file = left_to_kernel && p->reads_stat_at_once ? borrow(p, (int)t->regs.rdi) : -1;
  struct statfs system;
  ssize_t size = file < 0 || fstatfs(file, &system) || system.f_type != PROC_SUPER_MAGIC ? 0 : read(file, text, sizeof text - 1);
  if (file >= 0) close(file);
  FILE *to = size > 0 ? fmemopen(content, sizeof content, "w") : NULL;
  if (!to) return false;
  text[size] = 0;
  write_stat(to, text);
  size = ftell(to);
  fclose(to);
  answer(t, write_memory(p, t->regs.rsi, content, (size_t)size) ? size : -EFAULT);
  return true;
}

/* Answers the opening of a file whose content is made here; `index` is the position of the path among the arguments. */
bool open_made_up(struct thread *t, int folder, const char *path, int index, uint64_t flags) {
  char whole[2 * PATH], link[64], *content = NULL;
  const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
  size_t size = 0;
  has_random_device |= !strcmp(name, "random") || !strcmp(name, "urandom");
  if (!strcmp(path, "/proc/mounts") || !strcmp(path, "/etc/mtab")) path = "/proc/self/mounts";
  t->opened_stat = !has_landlock_only && !strcmp(path, "/proc/self/stat");
  if (t->opened_stat && processes[t->process].reads_stat_at_once) return false;
  ssize_t prefix = 0;
  if (path[0] != '/') { /* ps opens the folder of a process first */
    if (!process_file_named(name)) return false;
    if (folder == AT_FDCWD) snprintf(link, sizeof link, "/proc/%d/cwd", t->tid); else snprintf(link, sizeof link, "/proc/%d/fd/%d", t->tid, folder);
    if ((prefix = readlink(link, whole, PATH - 1)) < 0) return false;
    whole[prefix++] = '/';
  }
  strcpy(whole + prefix, path);
  if (strncmp(whole, "/proc/", 6)) return false;
  FILE *to = open_memstream(&content, &size);
  bool is_made_up = to && write_content(to, t, whole, flags);
  if (to) fclose(to);
  if (is_made_up) open_content(t, index, content, size, flags);
  free(content);
  return is_made_up;
}
