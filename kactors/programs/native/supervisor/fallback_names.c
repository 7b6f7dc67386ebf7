/* Where the files really are that a program names: on its host's disk, or else in a folder of the machine that it is shown. */
#include "fallback.h"
#include <sys/sendfile.h>

char host_disk[PATH], keeper_folder[PATH];
static struct words shown; /* a path of the host and its source on the machine, in turn; parents first */

static const char *const devices[] = {"/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", NULL};
static const char *const streams[] = {"/dev/stdin", "/dev/stdout", "/dev/stderr", NULL};

void begin_names(const struct launch *launch) {
  if (!getcwd(keeper_folder, sizeof keeper_folder)) fail("cannot find the folder of the hosts");
  snprintf(host_disk, sizeof host_disk, "%s/%s/disk", keeper_folder, launch->folder);
  for (int i = 0; i < launch->shown.count; i++) add_word(&shown, strdup(launch->shown.items[i]));
}

const char *shown_source(int index) { return 2 * index < shown.count ? shown.items[2 * index + 1] : NULL; }

bool is_below(const char *path, const char *folder) {
  size_t size = strlen(folder);
  return !strncmp(path, folder, size) && (!path[size] || path[size] == '/');
}

static bool exists(const char *path) { struct stat about; return !lstat(path, &about); }

/* Returns the name by which the program knows a real file. */
const char *as_seen(const char *real) {
  static char seen[2 * PATH];
  if (is_below(real, host_disk)) return real[strlen(host_disk)] ? real + strlen(host_disk) : "/";
  if (is_below(real, keeper_folder)) return real + strlen(keeper_folder);
  for (int i = shown.count - 2; i >= 0; i -= 2)
    if (is_below(real, shown.items[i + 1])) {
      snprintf(seen, sizeof seen, "%s%s", shown.items[i], real + strlen(shown.items[i + 1]));
      return seen;
    }
  return real;
}

/* Writes the absolute path that a thread means, without "." and "..". The links on the disk are resolved here, the last
 * one only if it `follows`, since the kernel would look for their targets on the machine. */
bool absolute_name(struct thread *t, int folder, const char *path, bool follows, char *to) {
  char joined[3 * PATH], base[PATH] = "", real[PATH], target[3 * PATH];
  int links_left = 40; /* as on Linux */
  size_t size = 0;
  if (path[0] != '/') {
    int file = open_descriptor(t, folder);
    if (file < 0) return false;
    read_location(file, base);
    close(file);
  }
  snprintf(joined, sizeof joined, "%s/%s", as_seen(base), path);
  for (char *rest = joined, *part; (part = strsep(&rest, "/"));) {
    if (!*part || !strcmp(part, ".")) continue;
    if (!strcmp(part, "..")) { while (size && to[--size] != '/') {} continue; }
    if (size + strlen(part) + strlen(host_disk) + 2 > PATH) return false;
    size += (size_t)sprintf(to + size, "/%s", part);
    bool is_last = !rest || !rest[strspn(rest, "/")];
    snprintf(real, sizeof real, "%s%s", host_disk, to);
    ssize_t length = links_left && (follows || !is_last) ? readlink(real, target, PATH) : -1;
    if (length <= 0) continue;
    links_left--;
    if (snprintf(target + length, 2 * PATH, "/%s", rest ? rest : "") >= 2 * PATH) return false;
    size = target[0] == '/' ? 0 : size - strlen(part) - 1;
    rest = strcpy(joined, target);
  }
  strcpy(to + size, size ? "" : "/");
  return true;
}

/* Finds a file of the machine that the program may read under this name. */
static bool find_lower(const char *seen, char *to) {
  for (int i = shown.count - 2; i >= 0; i -= 2) {
    const char *path = shown.items[i], *source = shown.items[i + 1];
    if (is_below(seen, path)) snprintf(to, PATH, "%s%s", source, seen + strlen(path));
    else if (is_below(seen, source)) snprintf(to, PATH, "%s", seen); /* the kernel tells interpreters the real path of a script */
    else continue;
    return exists(to);
  }
  return false;
}

/* Makes a path on the disk, through no link that leads out of it. */
static int make_on_disk(const char *seen, bool is_folder) {
  int disk = open(host_disk, O_PATH | O_CLOEXEC), file = make_path(disk, seen, is_folder);
  close(disk);
  return file;
}

static void copy_up(const char *lower, const char *seen) {
  struct stat about;
  if (stat(lower, &about) || !(S_ISREG(about.st_mode) || S_ISDIR(about.st_mode))) return;
  int created = make_on_disk(seen, S_ISDIR(about.st_mode)), source = open(lower, O_RDONLY | O_CLOEXEC), copy = reopen(created, O_WRONLY);
  if (copy >= 0) fchmod(copy, about.st_mode & 0777);
  while (copy >= 0 && sendfile(copy, source, NULL, 1 << 30) > 0) {}
  close(created);
  close(source);
  close(copy);
}

static bool resolve_special(pid_t pid, const char *seen, char *to) {
  int number, used = 0;
  if (is_below(seen, "/proc/self") || is_below(seen, "/proc/thread-self")) snprintf(to, PATH, "/proc/%d%s", pid, strchrnul(seen + 6, '/'));
  else if (sscanf(seen, "/proc/%d%n", &number, &used) == 1) snprintf(to, PATH, "/proc/%d%s", real_number(number), seen + used);
  else if (is_below(seen, "/dev/fd")) snprintf(to, PATH, "/proc/%d/fd%s", pid, seen + 7);
  else if (is_below(seen, "/proc") || is_below(seen, "/sys")) snprintf(to, PATH, "%s%s", keeper_folder, seen);
  else {
    for (int i = 0; devices[i]; i++)
      if (!strcmp(seen, devices[i])) return strcpy(to, seen);
    for (int fd = 0; streams[fd]; fd++)
      if (!strcmp(seen, streams[fd])) return snprintf(to, PATH, "/proc/%d/fd/%d", pid, fd);
    return false;
  }
  return true;
}

/* Writes where a file really is; returns 0, or an error. A file of the machine is copied before it is written. */
int resolve(pid_t pid, const char *seen, enum use use, char *to) {
  char lower[PATH], parent[PATH];
  if (resolve_special(pid, seen, to)) return 0;
  if (is_below(seen, host_disk)) seen += strlen(host_disk);
  snprintf(to, PATH, "%s%s", host_disk, seen);
  if (exists(to)) return 0;
  if (find_lower(seen, lower)) {
    if (use == READS) strcpy(to, lower);
    if (use == WRITES) copy_up(lower, seen);
    return use == CHANGES ? EROFS : use == CREATES ? EEXIST : 0;
  }
  snprintf(parent, sizeof parent, "%s", seen);
  *strrchr(parent, '/') = 0;
  if ((use == WRITES || use == CREATES) && find_lower(parent, lower)) copy_up(lower, parent);
  return 0;
}

/* As scandir, for the folder of the disk and that of the machine below it together. */
int list_both_layers(int folder, struct dirent ***entries, int (*order)(const struct dirent **, const struct dirent **)) {
  char real[PATH], seen[PATH], upper[2 * PATH];
  struct dirent **more;
  read_location(folder, real);
  snprintf(seen, sizeof seen, "%s", as_seen(real));
  snprintf(upper, sizeof upper, "%s%s", host_disk, seen);
  int count = scandirat(folder, ".", entries, NULL, order), unique = 0;
  int other = count < 0 ? -1 : !is_below(real, host_disk) ? scandir(upper, &more, NULL, order) : find_lower(seen, real) ? scandir(real, &more, NULL, order) : -1;
  if (other < 0) return count;
  struct dirent **all = *entries = realloc(*entries, sizeof *more * (size_t)(count + other));
  if (!all) fail("no memory left");
  memcpy(all + count, more, sizeof *more * (size_t)other);
  free(more);
  qsort(all, (size_t)(count + other), sizeof *all, (int (*)(const void *, const void *))order);
  for (int i = 0; i < count + other; i++)
    if (unique && !strcmp(all[unique - 1]->d_name, all[i]->d_name)) free(all[i]); else all[unique++] = all[i];
  return unique;
}
