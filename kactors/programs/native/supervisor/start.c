/* The start of a program: its process joins the namespaces of its host, gives up privileges, and executes it. */
#include "container.h"
#include "fallback.h"
#include <sched.h>
#include <signal.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

bool has_one_user, has_landlock_only;
static int output = -1;
static off_t told_output;

/* Returns how much the program has written to standard output and error. */
int64_t output_size(void) {
  struct stat about;
  return told_output = fstat(output, &about) ? 0 : about.st_size;
}

/* The world has read the output of the last turn. */
void release_output(void) { trim_output(output, told_output); }

void add_word(struct words *words, char *word) {
  words->items = realloc(words->items, sizeof *words->items * (size_t)(words->count + 2));
  if (!words->items) fail("no memory left");
  words->items[words->count] = word;
  words->items[words->count + 1] = NULL;
  if (word) words->count++;
}

static void read_setting(struct launch *launch, const char *key, char *value) {
  if (!strcmp(key, "arg")) add_word(&launch->arguments, value);
  else if (!strcmp(key, "env")) add_word(&launch->environment, value);
  else if (!strcmp(key, "program")) launch->program = value;
  else if (!strcmp(key, "directory")) launch->directory = value;
  else if (!strcmp(key, "name")) launch->name = value;
  else if (!strcmp(key, "folder")) launch->folder = value;
  else if (!strcmp(key, "sandbox")) launch->sandbox = value;
  else if (!strcmp(key, "processes")) launch->processes = value;
  else if (!strcmp(key, "inodes")) launch->inodes = value;
  else if (!strcmp(key, "user")) launch->user = (uint32_t)strtoul(value, NULL, 10);
  else if (!strcmp(key, "group")) launch->group = (uint32_t)strtoul(value, NULL, 10);
  else if (!strcmp(key, "extra_group")) add_word(&launch->groups, value);
  else if (!strcmp(key, "capabilities")) launch->capabilities = strtoull(value, NULL, 10);
  else if (!strcmp(key, "no_new_privileges")) launch->no_new_privileges = true;
  else if (!strcmp(key, "mounts_proc")) launch->mounts_proc = true;
  else if (!strcmp(key, "one_user")) has_one_user = true;
  else if (!strcmp(key, "landlock")) { has_landlock_only = true; launch->first_number = atoi(value); }
  else if (!strcmp(key, "shown")) add_word(&launch->shown, value);
  else if (!strcmp(key, "first")) first_of_all = true;
  else if (!strcmp(key, "host")) setenv("HOSTNAME", value, 1);
  else if (!strcmp(key, "address")) snprintf(own_address, sizeof own_address, "%s", value);
  else if (!strcmp(key, "machine")) launch->machine = (uint32_t)strtoul(value, NULL, 10);
  else if (!strcmp(key, "device")) add_device(value);
  else if (!strcmp(key, "bounds")) set_bounds(value);
  else if (!strcmp(key, "rests_housekeeping")) rests_housekeeping = true;
  else if (!strcmp(key, "trace")) begin_trace();
  else read_container_setting(key, value);
}

static int join(const char *folder, const char *name, int type) {
  int space = open_kept(folder, name), result = space < 0 ? -1 : check(setns(space, type), "join a namespace");
  close(space);
  return result;
}

static int enter_namespaces(const struct launch *launch, const char *keeper) {
  if (has_landlock_only) return enter_fallback(launch, output);
  int keeper_mounts = open_kept(keeper, "ns/mnt"), host_mounts = open_kept(launch->folder, "mnt"), base = open(".", O_PATH | O_CLOEXEC);
  if (join(launch->sandbox, "net", CLONE_NEWNET) || join(launch->sandbox, "ipc", CLONE_NEWIPC) || join(launch->sandbox, "uts", CLONE_NEWUTS)) return -1;
  if (enter_mounts(keeper_mounts, base, host_mounts, launch->mounts_proc)) return -1;
  return check(chdir(launch->directory), "chdir");
}

/* Sets a limit, as far as the hard limit of the machine permits. */
static int set_limit(int resource, rlim_t soft, rlim_t hard) {
  struct rlimit limit;
  if (getrlimit(resource, &limit)) return check(-1, "read a resource limit");
  if (hard < limit.rlim_max) limit.rlim_max = hard;
  limit.rlim_cur = soft < limit.rlim_max ? soft : limit.rlim_max;
  return check(setrlimit(resource, &limit), "set a resource limit");
}

/* Sets what a process would otherwise inherit from the terminal or service that has started kactors. */
static int reset_process(void) {
  sigset_t none;
  if (set_limit(RLIMIT_NOFILE, 1024, 65536) || set_limit(RLIMIT_CORE, 0, RLIM_INFINITY)) return -1;
  if (set_limit(RLIMIT_STACK, 8 << 20, RLIM_INFINITY)) return -1; /* it moves all mappings */
  umask(022);
  setsid();
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, NULL);
  /* Shells start background commands with SIGINT ignored; a program that inherited that would run differently. */
  for (int number = 1; number < NSIG; number++) signal(number, SIG_DFL);
  if (check(dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), 0), "open /dev/null") < 0) return -1;
  if (check(dup2(output, 1), "redirect the output") < 0 || check(dup2(output, 2), "redirect the output") < 0) return -1;
  return check((int)syscall(SYS_close_range, 3, ~0U, 4 /* CLOSE_RANGE_CLOEXEC */), "close the tracer's descriptors");
}

/* As execvp, but with the program's PATH, and without handing unknown formats to a shell. */
static void execute(const struct launch *launch) {
  char path[2 * PATH], *folders = "";
  int error = ENOENT;
  for (int i = 0; i < launch->environment.count; i++)
    if (!strncmp(launch->environment.items[i], "PATH=", 5)) folders = strdup(launch->environment.items[i] + 5);
  if (strchr(launch->program, '/') || !folders[0]) {
    execve(launch->program, launch->arguments.items, launch->environment.items);
    return;
  }
  for (char *folder; (folder = strsep(&folders, ":"));) {
    snprintf(path, sizeof path, "%s/%s", folder[0] ? folder : ".", launch->program);
    execve(path, launch->arguments.items, launch->environment.items);
    if (errno != ENOENT && errno != ENOTDIR) error = errno;
  }
  errno = error;
}

static void become_program(const struct launch *launch, const char *keeper, int errors) {
  /* Before privileges are dropped: else set-user-ID programs would not change their user. */
  if (!check((int)ptrace(PTRACE_TRACEME, 0, 0, 0), "trace a process") && !enter_namespaces(launch, keeper) && !reset_process()) {
    __asm__ volatile(BREAKPOINT); /* lets the supervisor set its options; number 1 cannot send itself SIGSTOP */
    if (!take_streams(launch->user) && !watch_memory() && !forbid_calls() && !install_filter() && !drop_privileges(launch)) {
      if (has_landlock_only) execute_in_fallback(launch); else execute(launch);
      check(-1, "exec");
    }
  }
  dprintf(errors, "%d %s", failed_error, failed_step);
  _exit(127);
}

/* Lets the new process run until it has executed the program; returns false if it has ended instead. */
static bool wait_for_exec(pid_t pid) {
  int status;
  while (reap(pid, &status) > 0 && WIFSTOPPED(status)) {
    if (status >> 16 == PTRACE_EVENT_EXEC) return true;
    long options = PTRACE_O_TRACESECCOMP | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEVFORK |
                   PTRACE_O_TRACEEXEC | PTRACE_O_TRACESYSGOOD | PTRACE_O_EXITKILL;
    if (!(status >> 16) && ptrace(PTRACE_SETOPTIONS, pid, 0, options) && errno != ESRCH) { kill(pid, SIGKILL); fail("cannot set the options of ptrace"); }
    if (status >> 8 == SIGTRAP) skip_breakpoint(pid);
    ptrace(PTRACE_CONT, pid, 0, status >> 16 || WSTOPSIG(status) == SIGTRAP ? 0 : WSTOPSIG(status));
  }
  return false;
}

/* A program that cannot start ends with 127; `HostFolder.start_error` reads why. */
static void report_failure(const struct launch *launch, const char *reason) {
  char path[PATH];
  snprintf(path, sizeof path, "%s/logs/%s.error", launch->folder, launch->name);
  int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  if (file < 0 || write(file, reason, strlen(reason)) < 0) fail(reason);
  close(file);
  tell(EXITED, 127, 0, NULL, 0);
}

bool has_random_addresses;

static pid_t fork_into_host(const struct launch *launch) {
  char link[PATH], target[64];
  if (!first_of_all && !has_landlock_only && join(launch->processes, "pid", CLONE_NEWPID)) return -1;
  has_random_addresses = personality(ADDR_NO_RANDOMIZE) < 0; /* the child inherits it */
  prctl(PR_SET_DUMPABLE, 0); /* other programs see the child while it still has privileges */
  pid_t pid = check((int)syscall(SYS_clone, (first_of_all ? CLONE_NEWPID : 0) | SIGCHLD, 0, 0, 0, 0), "start a process");
  if (pid) prctl(PR_SET_DUMPABLE, 1);
  if (pid <= 0 || !first_of_all) return pid;
  snprintf(link, sizeof link, "%s/pid", launch->folder);
  snprintf(target, sizeof target, "/proc/%d/ns/pid", pid);
  unlink(link);
  if (symlink(target, link)) fail("cannot note the processes of a container");
  return pid;
}

static void open_output(const struct launch *launch) {
  char path[PATH];
  snprintf(path, sizeof path, "%s/%s/%s.log", launch->folder, has_landlock_only ? "logs" : "output", launch->name);
  output = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);
  if (output < 0) fail("cannot open the file for the program's output");
  fchmod(output, 0666); /* any user may open /dev/stdout */
}

/* Starts the program; `text` has its settings, each as KEY=VALUE with a zero at the end. */
void start_program(int keeper_pid, int64_t seed, char *text, size_t size) {
  struct launch launch = {0};
  char keeper[64], reason[256] = "";
  int errors[2];
  add_word(&launch.environment, NULL);
  for (char *key = text, *next; key < text + size; key = next) {
    next = key + strlen(key) + 1;
    char *value = strchr(key, '=');
    if (value) { *value = 0; read_setting(&launch, key, value + 1); }
  }
  snprintf(keeper, sizeof keeper, "/proc/%d/cwd", keeper_pid);
  if (chdir(keeper) || pipe2(errors, O_CLOEXEC)) fail("cannot find the folder of the hosts");
  *strrchr(keeper, '/') = 0;
  /* From within, an ordinary user may look into the processes of all users of the host. */
  if (!has_landlock_only && join(keeper, "ns/user", CLONE_NEWUSER)) fail("cannot join the user namespace of the hosts");
  if (has_landlock_only) { begin_names(&launch); begin_numbers(launch.first_number); }
  begin_as_user(&processes[0], &launch);
  open_output(&launch);
  open_inodes(&launch, output);
  open_streams();
  pid_t pid = fork_into_host(&launch);
  if (!pid) become_program(&launch, keeper, errors[1]);
  close(errors[1]);
  bool started = pid > 0 && wait_for_exec(pid);
  if (pid < 0) snprintf(reason, sizeof reason, "%d %s", failed_error, failed_step);
  else if (!started && read(errors[0], reason, sizeof reason - 1) <= 0) snprintf(reason, sizeof reason, "%d exec", ENOEXEC);
  close(errors[0]);
  if (started) keep_streams();
  if (started) adopt_program(pid, seed); else report_failure(&launch, reason);
}

/* Returns the number by which the host knows a process or thread. */
int number_in_host(pid_t tid) {
  char path[64], line[256];
  int number = tid;
  if (has_landlock_only) return new_number(tid);
  snprintf(path, sizeof path, "/proc/%d/status", tid);
  FILE *file = fopen(path, "re");
  while (file && fgets(line, sizeof line, file))
    if (!strncmp(line, "NSpid:", 6)) { number = atoi(strrchr(line, '\t')); break; }
  if (file) fclose(file);
  return number;
}
