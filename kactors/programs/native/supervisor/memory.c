/* The memory limit of a container, which ends it at the same place in each run.
 *
 * A control group cannot do that: it counts the machine's caches, and needs privileges. Here the anonymous and shared
 * memory of all processes is counted, page by page. It only shrinks in system calls that stop, so a thread that
 * is over the limit while it computes would also be at its next stop. Either way its last turn is discarded.
 */
#include "container.h"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <time.h>

#define PAGE 4096
#define LITTLE_SHARED_KILOBYTES 512 /* not worth reading all mappings of a process */
#define FASTEST_FAULT_NS 50 /* less than any machine needs to provide a page */

static int64_t limit;       /* bytes; 0 without one */
static int64_t free_pages;  /* below the limit at the last measurement */
static int64_t faults_then; /* page faults up to that measurement */
static int processes_then;  /* a sum over the numbers of the processes at that measurement */
static int64_t safe_until;  /* the real time before which the free pages cannot be used up */
static bool exceeded;

void set_memory_limit(int64_t bytes) { limit = bytes; free_pages = safe_until = 0; }

/* In the program's process. Huge pages would make its size depend on the state of the machine. */
int watch_memory(void) {
  struct sock_filter filter[] = {
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_munmap, 4, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_madvise, 3, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_brk, 2, 0),
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_mremap, 1, 0),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRACE),
  };
  struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
  if (prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0) && limit) return check(-1, "turn huge pages off");
  return limit ? check((int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0, &program), "install a seccomp filter") : 0;
}

bool frees_memory(uint64_t call) { return call == SYS_munmap || call == SYS_madvise || call == SYS_brk || call == SYS_mremap; }

static int64_t kilobytes_in(const char *text, const char *name) {
  const char *line = strstr(text, name);
  return line ? strtoll(line + strlen(name), NULL, 10) : 0;
}

/* Returns the kilobytes of a process in shared memory: anonymous, System V, memfd and /dev/shm. The kernel's own
 * sum would include mapped files of the disk, which are really in memory, too. */
static int64_t shared_kilobytes(pid_t pid) {
  char line[PATH + 128];
  int64_t kilobytes = 0;
  bool counts = false;
  snprintf(line, sizeof line, "/proc/%d/smaps", pid);
  FILE *table = fopen(line, "re");
  while (table && fgets(line, sizeof line, table)) {
    char access[5];
    if (!strncmp(line, "Pss:", 4)) kilobytes += counts ? kilobytes_in(line, "Pss:") : 0;
    else if (sscanf(line, "%*x-%*x %4s", access) == 1)
      counts = access[3] == 's' && !strstr(line, "/memfd:clocks") &&
               (strstr(line, " /dev/zero") || strstr(line, " /SYSV") || strstr(line, " /memfd:") || strstr(line, " /dev/shm/"));
  }
  if (table) fclose(table);
  return kilobytes;
}

/* Returns the bytes of shared memory and of files in the machine's memory that the processes have mapped. */
int64_t mapped_file_bytes(void) {
  char text[2048];
  int64_t kilobytes = 0;
  for (int i = 0; i < process_count; i++)
    if (processes[i].up && !processes[i].lender && read_about(processes[i].pid, "smaps_rollup", text, sizeof text)) kilobytes += kilobytes_in(text, "\nPss_Shmem:");
  return kilobytes * 1024;
}

/* Returns the bytes of all processes; pages that they share since a fork count once. Other figures of the
 * kernel are cheaper to read, but are sums over processors that lag behind. */
int64_t used_memory(void) {
  char text[2048];
  int64_t kilobytes = 0;
  for (int i = 0; i < process_count; i++)
    if (processes[i].up && !processes[i].lender && read_about(processes[i].pid, "smaps_rollup", text, sizeof text))
      kilobytes += kilobytes_in(text, "\nPss_Anon:") + kilobytes_in(text, "\nSwapPss:") +
                   (kilobytes_in(text, "\nPss_Shmem:") > LITTLE_SHARED_KILOBYTES ? shared_kilobytes(processes[i].pid) : 0);
  return kilobytes * 1024;
}

/* Returns the page faults of all processes; each has added at most one page. */
static int64_t count_faults(int *sum_of_numbers) {
  int64_t faults = 0;
  for (int i = 0; i < process_count; i++) {
    char path[64], text[1024] = "";
    long minor = 0;
    if (!processes[i].up) continue;
    *sum_of_numbers += processes[i].number;
    snprintf(path, sizeof path, "/proc/%d/stat", processes[i].pid);
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (read(file, text, sizeof text - 1) > 0) sscanf(strrchr(text, ')') + 1, " %*c %*d %*d %*d %*d %*d %*u %ld", &minor);
    close(file);
    faults += minor;
  }
  return faults;
}

/* Returns whether the processes are over their limit. Real time and page faults only decide
 * when a measurement can be left out, never the result. */
bool exceeds_memory(void) {
  struct timespec time;
  int sum_of_numbers = 0;
  if (!exceeded && (exceeded = exceeds_memory_bound())) tell(FROM_CONTAINER, OUT_OF_MEMORY, 0, NULL, 0);
  if (!limit || exceeded) return exceeded;
  clock_gettime(CLOCK_MONOTONIC, &time);
  int64_t now = time.tv_sec * SECOND + time.tv_nsec;
  if (now < safe_until) return false;
  int64_t faults = count_faults(&sum_of_numbers);
  if (faults - faults_then >= free_pages || sum_of_numbers != processes_then) {
    int64_t used = used_memory();
    if ((exceeded = used > limit)) tell(FROM_CONTAINER, OUT_OF_MEMORY, 0, NULL, 0);
    free_pages = (limit - used) / PAGE;
    faults_then = faults;
    processes_then = sum_of_numbers;
  }
  safe_until = now + (free_pages - (faults - faults_then)) * FASTEST_FAULT_NS;
  return exceeded;
}
