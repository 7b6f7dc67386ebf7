/* Keeps a program from taking the memory of the machine, by its processes, its files or its output.
 *
 * Unlike the limit of a container in memory.c, these bounds apply to all programs. So they add no stops, and cost
 * next to nothing while they are far away. limits.py chooses them, and has the sentences for `meet_limit`.
 */
#include "container.h"
#include "files.h"
#include <ftw.h>

#define PAGE 4096
#define MEGABYTE (1L << 20)
#define FASTEST_FAULT_NS 50            /* less than any machine needs to provide a page */
#define NEAR_BOUND (64 * MEGABYTE)     /* from here on memory is counted exactly: the cheap figure lags behind */
#define FATAL_GROWTH (32 * MEGABYTE)   /* of a program, while the machine is short of memory */
#define KEPT_OUTPUT (10 * MEGABYTE)    /* as `KEPT_OUTPUT_BYTES` in limits.py */

static int64_t memory_bound, file_bound, machine_reserve; /* bytes; 0 without one */
static int64_t looked_at, time_left;                      /* real time: of the last call, and until the next measurement */
static int64_t resident, file_growth, unread_output;      /* bytes of this program */

/* Reports once that the program has met a limit of the simulation. */
void meet_limit(enum limit limit) {
  static uint64_t reported;
  if (!(reported >> limit & 1)) tell(LIMIT, limit, 0, NULL, 0);
  reported |= 1UL << limit;
}

/* `setting` is "MEMORY FILES RESERVE". */
void set_bounds(const char *setting) { sscanf(setting, "%ld %ld %ld", &memory_bound, &file_bound, &machine_reserve); }

/* Returns whether the program keeps growing while the machine is short of memory, as when many programs leak. */
static bool starves_machine(int64_t growth) {
  static int64_t size_at_shortage = -1;
  char text[256] = "";
  int file = open("/proc/meminfo", O_RDONLY | O_CLOEXEC);
  const char *line = read(file, text, sizeof text - 1) > 0 ? strstr(text, "MemAvailable:") : NULL;
  close(file);
  int64_t size = resident + file_growth;
  bool is_short = line && strtoll(line + strlen("MemAvailable:"), NULL, 10) * 1024 - growth < machine_reserve;
  if (!is_short) size_at_shortage = -1;
  else if (size_at_shortage < 0 || size < size_at_shortage) size_at_shortage = size;
  if (!is_short || size + growth - size_at_shortage < FATAL_GROWTH) return false;
  meet_limit(MACHINE_MEMORY);
  return true;
}

/* -- memory ------------------------------------------------------------------------------------- */

static int64_t real_time(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * SECOND + time.tv_nsec;
}

/* The program runs again; it has not grown while it waited. */
void resume_bounds(void) { looked_at = real_time(); }

/* Returns an upper bound of the memory of all processes. */
static int64_t resident_bytes(void) {
  char text[256];
  long sum = 0, pages;
  for (int i = 0; i < process_count; i++)
    if (processes[i].up && read_about(processes[i].pid, "statm", text, sizeof text) && sscanf(text, "%*d %ld", &pages) == 1) sum += pages;
  return sum * PAGE;
}

/* Returns whether the program has to be killed. Real time only decides when a measurement can be left out. */
bool exceeds_memory_bound(void) {
  int64_t now = real_time();
  time_left -= now - looked_at;
  looked_at = now;
  if (!memory_bound || time_left > 0) return false;
  int64_t used = resident = resident_bytes();
  if (used + NEAR_BOUND > memory_bound) used = used_memory();
  if (used > memory_bound) { meet_limit(MEMORY_BOUND); return true; }
  if (resident > file_bound && mapped_file_bytes() > file_bound) { meet_limit(FILE_BOUND); return true; }
  time_left = (memory_bound - used) / PAGE * FASTEST_FAULT_NS;
  if (time_left > TICK_NS) time_left = TICK_NS;
  return starves_machine(0);
}

/* -- files -------------------------------------------------------------------------------------- */

static int64_t counted;

static int count_file(const char *path, const struct stat *about, int kind, struct FTW *position) {
  (void)path; (void)position;
  if (S_ISREG(about->st_mode) && kind == FTW_F) counted += about->st_blocks * 512;
  return 0;
}

/* Returns the bytes that the files in a folder take. */
int64_t bytes_below(int folder) {
  char path[64];
  snprintf(path, sizeof path, "/proc/self/fd/%d/.", folder);
  counted = 0;
  nftw(path, count_file, 16, FTW_PHYS);
  return counted;
}

void count_file_growth(int64_t growth) {
  *world_file_bytes() += growth;
  file_growth += growth;
}

/* Returns whether a file must not grow by so many bytes; otherwise counts them. All files are in the machine's memory. */
bool exceeds_file_bound(int64_t growth) {
  static int64_t checked_growth;
  int64_t *bytes = world_file_bytes(); /* deleted files are subtracted only when this seems too much */
  if (!file_bound || growth < 0) return false;
  if (growth > file_bound - *bytes) {
    int all_hosts = open(".", O_PATH | O_CLOEXEC);
    *bytes = bytes_below(all_hosts);
    close(all_hosts);
    if (growth > file_bound - *bytes) { meet_limit(FILE_BOUND); return true; }
  }
  if (file_growth + growth - checked_growth > MEGABYTE) {
    if (starves_machine(growth)) return true;
    checked_growth = file_growth;
  }
  count_file_growth(growth);
  return false;
}

/* -- output ------------------------------------------------------------------------------------- */

/* Frees all but the end of the output in a file, after the world has read it. */
void trim_output(int file, off_t size) {
  static off_t trimmed;
  unread_output = 0;
  if (size - trimmed < KEPT_OUTPUT + MEGABYTE) return;
  trimmed = size - KEPT_OUTPUT;
  fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, trimmed);
}

void count_output(int64_t size) {
  if (!unread_output) tell(NEW_OUTPUT, 0, 0, NULL, 0); /* any message ends the turn: a test may wait for this output */
  unread_output += size;
}

/* Returns whether the program has to wait until the world has read its output. */
bool has_much_output(void) { return unread_output >= MEGABYTE; }
