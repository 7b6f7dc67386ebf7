/* Signals: each kind of wait with its rule for restarts, masks, signalfd, stops, and signals that glibc uses. */
#include "checks.h"
#include <linux/aio_abi.h>
#include <linux/futex.h>
#include <mqueue.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/msg.h>
#include <sys/prctl.h>
#include <sys/sem.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/timerfd.h>

/* Waits that nothing ends, or only a timeout of 3 steps. */

static char buffer[8192];
static int word, semaphore, queue;

static int empty_pipe(void) { int ends[2]; EXPECT(!pipe(ends)); return ends[0]; }
static int empty_socket(void) { int ends[2]; EXPECT(!socketpair(AF_UNIX, SOCK_STREAM, 0, ends)); return ends[0]; }

static long in_read(void) { return read(empty_pipe(), buffer, 1); }
static long in_recv(void) { return recv(empty_socket(), buffer, 1, 0); }
static long in_inotify(void) { return read(inotify_init(), buffer, sizeof buffer); }
static long in_timerfd(void) { return read(timerfd_create(CLOCK_MONOTONIC, 0), buffer, 8); }
static long in_signalfd(void) { sigset_t set = block(SIGUSR2); return read(signalfd(-1, &set, 0), buffer, 128); }
static long in_terminal(void) { return read(posix_openpt(O_RDWR), buffer, 1); }
static long in_futex(void) { return syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, NULL); }
static long in_shared_futex(void) { return syscall(SYS_futex, shared_page(), FUTEX_WAIT, 0, NULL); }
static long in_wait(void) { return waitpid(IN_CHILD(nap(5)), NULL, 0); }
static long in_fifo(void) { mkfifo("fifo", 0600); return open("fifo", O_RDONLY); }
static long in_flock(void) { flock(creat("lock", 0600), LOCK_EX); return flock(open("lock", O_RDONLY), LOCK_EX); }
static long in_write(void) {
  int ends[2];
  EXPECT(!pipe(ends) && fcntl(ends[1], F_SETPIPE_SZ, 4096) && write(ends[1], buffer, 4096) == 4096);
  return write(ends[1], buffer, 1);
}
static mqd_t new_queue(void) {
  snprintf(buffer, 20, "/queue-%d", getpid());
  mqd_t made = mq_open(buffer, O_RDWR | O_CREAT, 0600, &(struct mq_attr){.mq_maxmsg = 1, .mq_msgsize = 8});
  mq_unlink(buffer);
  return made;
}
static long in_mq_receive(void) { return mq_receive(new_queue(), buffer, 8, NULL); }

static long in_nanosleep(void) { struct timespec time = steps(3); return nanosleep(&time, NULL); }
static long in_poll(void) { return poll(&(struct pollfd){empty_pipe(), POLLIN}, 1, steps_ms(3)); }
static long in_select(void) { struct timeval time = as_timeval(3 * step_ns); return select(0, NULL, NULL, NULL, &time); }
static long in_epoll(void) { return epoll_wait(epoll_create1(0), (void *)buffer, 1, steps_ms(3)); }
static long in_timed_futex(void) { struct timespec time = steps(3); return syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, &time); }
static long in_timed_shared_futex(void) { struct timespec time = steps(3); return syscall(SYS_futex, shared_page(), FUTEX_WAIT, 0, &time); }
static long in_sigtimedwait(void) { struct timespec time = steps(3); sigset_t set = block(SIGUSR2); return sigtimedwait(&set, NULL, &time); }
static long in_semtimedop(void) { struct timespec time = steps(3); return semtimedop(semaphore, &(struct sembuf){0, -1}, 1, &time); }
static long in_timed_recv(void) {
  int fd = empty_socket();
  struct timeval time = as_timeval(3 * step_ns);
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &time, sizeof time);
  return recv(fd, buffer, 1, 0);
}
static long in_getevents(void) {
  aio_context_t context = 0;
  struct timespec time = steps(3);
  syscall(SYS_io_setup, 1, &context);
  return syscall(SYS_io_getevents, context, 1, 1, buffer, &time);
}
static long in_pause(void) { return pause(); }
static long in_msgrcv(void) { return msgrcv(queue, buffer, 8, 0, 0); }

static long (*const restarted[])(void) = {in_read, in_recv, in_write, in_inotify, in_timerfd, in_signalfd, in_terminal, in_futex,
                                          in_shared_futex, in_wait, in_fifo, in_flock, in_mq_receive, NULL};
static long (*const timed[])(void) = {in_nanosleep, in_poll, in_select, in_epoll, in_timed_futex, in_timed_shared_futex,
                                      in_sigtimedwait, in_semtimedop, in_timed_recv, in_getevents, NULL};
static long (*const endless[])(void) = {in_pause, in_msgrcv, NULL};

/* Runs a check of each wait in a child, with SIGUSR1 after one step and SIGALRM, which interrupts all, after four. */
static void for_each(long (*const *waits)(void), int flags, void (*check)(long result)) {
  semaphore = semget(IPC_PRIVATE, 1, 0600);
  queue = msgget(IPC_PRIVATE, 0600);
  for (int i = 0; waits[i]; i++) {
    pid_t child = IN_CHILD(begin(); unlink("lock"); handle(SIGALRM, 0); alarm_in(4);
                           if (flags < 0) signal(SIGUSR1, SIG_IGN); else handle(SIGUSR1, flags);
                           check(waits[i]()));
    nap(1);
    kill(child, SIGUSR1);
    if (status_of(child)) { dprintf(2, "wait number %d\n", i); exit(1); }
  }
  semctl(semaphore, 0, IPC_RMID);
  msgctl(queue, IPC_RMID, NULL);
}

static void ends_at_first(long result) { FAILS(result, EINTR); EXPECT(step() == 1 && handled == 1 && last_signal.si_pid == getppid()); }
static void ends_at_alarm(long result) { FAILS(result, EINTR); EXPECT(step() == 4 && last_signal.si_code == SI_KERNEL); }
static void ends_at_timeout(long result) { EXPECT((!result || errno == EAGAIN || errno == ETIMEDOUT) && step() == 3 && !handled); }

CHECK(a_handler_interrupts_each_wait) {
  for_each(restarted, 0, ends_at_first);
  for_each(timed, 0, ends_at_first);
  for_each(endless, 0, ends_at_first);
}

CHECK(sa_restart_restarts_only_some_waits) {
  for_each(restarted, SA_RESTART, ends_at_alarm);
  for_each(timed, SA_RESTART, ends_at_first);
  for_each(endless, SA_RESTART, ends_at_first);
}

CHECK(an_ignored_signal_changes_no_wait) {
  for_each(restarted, -1, ends_at_alarm);
  for_each(timed, -1, ends_at_timeout);
  for_each(endless, -1, ends_at_alarm);
}

CHECK(interrupted_waits_tell_the_time_that_is_left) {
  struct timespec time = steps(5), left;
  struct timeval limit = as_timeval(5 * step_ns);
  handle(SIGALRM, 0);
  alarm_in(2);
  FAILS(nanosleep(&time, &left), EINTR);
  EXPECT(in_steps(left.tv_sec * 1000000000 + left.tv_nsec) == 3);
  alarm_in(1);
  FAILS(select(0, NULL, NULL, NULL, &limit), EINTR);
  EXPECT(in_steps(limit.tv_sec * 1000000000 + limit.tv_usec * 1000) == 4);
}

CHECK(a_call_with_a_mask_takes_blocked_signals) {
  sigset_t none, after;
  sigemptyset(&none);
  handle(SIGALRM, SA_RESTART);
  block(SIGALRM);
  for (int later = 0; later < 2; later++)
    for (int kind = 0; kind < 4; kind++) {
      begin();
      handled = 0;
      if (later) alarm_in(1); else raise(SIGALRM);
      FAILS(kind == 0 ? ppoll(NULL, 0, NULL, &none) : kind == 1 ? pselect(0, NULL, NULL, NULL, NULL, &none) :
            kind == 2 ? epoll_pwait(epoll_create1(0), (void *)buffer, 1, -1, &none) : sigsuspend(&none), EINTR);
      sigprocmask(SIG_BLOCK, NULL, &after);
      EXPECT(handled == 1 && step() == later && sigismember(&after, SIGALRM));
    }
}

static void *send_later(void *unused) { nap(1); kill(getpid(), SIGUSR1); nap(1); return NULL; }

CHECK(the_first_thread_gets_the_signals_of_its_process) {
  handle(SIGUSR1, 0);
  in_thread(send_later, NULL);
  pause();
  EXPECT(handler_thread == getpid() && step() == 1);
}

static volatile int has_run;
static void *note_turn(void *unused) { usleep(1000); has_run = 1; return NULL; }

CHECK(a_thread_that_raises_signals_lets_others_run) {
  handle(SIGUSR1, 0);
  in_thread(note_turn, NULL);
  while (!has_run) syscall(SYS_tgkill, getpid(), gettid(), SIGUSR1);
}

CHECK(queued_signals_keep_their_values_and_order) {
  sigset_t set = block(SIGRTMIN);
  siginfo_t about;
  pid_t child = IN_CHILD(nap(1); for (int i = 0; i < 100; i++) sigqueue(getppid(), SIGRTMIN, (union sigval){i}));
  for (int i = 0; i < 100; i++) EXPECT(sigwaitinfo(&set, &about) == SIGRTMIN && about.si_value.sival_int == i && about.si_pid == child);
}

CHECK(a_signalfd_names_the_sender_and_works_in_a_child) {
  sigset_t set = block(SIGUSR1);
  struct signalfd_siginfo about;
  int fd = signalfd(-1, &set, 0);
  pid_t child = IN_CHILD(int all = epoll_create1(0); epoll_ctl(all, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN | EPOLLET});
                         EXPECT(epoll_wait(all, (void *)buffer, 1, -1) == 1 && step() == 1);
                         EXPECT(read(fd, &about, sizeof about) == sizeof about && about.ssi_pid == getppid());
                         nap(1); kill(getppid(), SIGUSR1));
  nap(1);
  kill(child, SIGUSR1);
  EXPECT(poll(&(struct pollfd){fd, POLLIN}, 1, -1) == 1 && step() == 2);
  EXPECT(read(fd, &about, sizeof about) == sizeof about && about.ssi_pid == child && !status_of(child));
}

static void *count_steps(void *counter) { for (;;) { nap(2); ++*(int *)counter; } }

CHECK(sigstop_stops_all_threads_until_sigcont) {
  int *counter = shared_page(), status;
  pid_t child = IN_CHILD(in_thread(count_steps, counter); nap(9); EXPECT(step() == 9));
  nap(3);
  kill(child, SIGSTOP);
  EXPECT(waitpid(child, &status, WUNTRACED) == child && WIFSTOPPED(status) && step() == 3);
  nap(3);
  snprintf(buffer, 30, "/proc/%d/stat", child);
  EXPECT(*counter == 1 && read(open(buffer, O_RDONLY), buffer, 100) > 0 && strstr(buffer, ") T "));
  kill(child, SIGCONT);
  EXPECT(waitpid(child, &status, WCONTINUED) == child && WIFCONTINUED(status));
  EXPECT(!status_of(child) && *counter == 3);
  child = IN_CHILD(raise(SIGSTOP));
  EXPECT(waitpid(child, &status, WUNTRACED) == child && !kill(child, SIGKILL) && status_of(child) == SIGKILL);
}

static void *read_for_ever(void *unused) { in_read(); return NULL; }

CHECK(threads_are_cancelled_and_change_their_group_together) {
  void *result;
  pthread_t thread = in_thread(read_for_ever, NULL);
  nap(1);
  EXPECT(!setgid(getgid()));
  EXPECT(!pthread_cancel(thread) && !pthread_join(thread, &result) && result == PTHREAD_CANCELED && step() == 1);
}

CHECK(a_child_learns_of_the_end_of_its_parent) {
  int ends[2];
  EXPECT(!pipe(ends));
  IN_CHILD(IN_CHILD(prctl(PR_SET_PDEATHSIG, SIGTERM); pause()); nap(2));
  close(ends[1]);
  EXPECT(!read(ends[0], buffer, 1) && step() == 2);
}

CHECK(a_terminal_sends_signals_to_its_group) {
  int master = posix_openpt(O_RDWR | O_NOCTTY);
  EXPECT(!unlockpt(master));
  pid_t child = IN_CHILD(setsid(); int own = open(ptsname(master), O_RDWR); close(master); handle(SIGWINCH, 0); handle(SIGINT, 0);
                         EXPECT(read(own, buffer, 9) == 3 && step() == 1);
                         pause(); EXPECT(last_signal.si_signo == SIGWINCH && step() == 2);
                         pause(); EXPECT(last_signal.si_signo == SIGINT && step() == 3);
                         pause());
  nap(1);
  EXPECT(write(master, "ok\n", 3) == 3);
  nap(1);
  ioctl(master, TIOCSWINSZ, &(struct winsize){24, 80});
  nap(1);
  EXPECT(write(master, "\3", 1) == 1);
  nap(1);
  close(master);
  EXPECT(status_of(child) == SIGHUP && step() == 4);
}

#ifdef __aarch64__
static void skip_breakpoint(int number, siginfo_t *about, void *context) { handled++; ((ucontext_t *)context)->uc_mcontext.pc += 4; }
#endif

CHECK(a_breakpoint_is_a_signal) {
#ifdef __aarch64__
  sigaction(SIGTRAP, &(struct sigaction){.sa_sigaction = skip_breakpoint, .sa_flags = SA_SIGINFO}, NULL);
  __asm__ volatile("brk 0" : : : "memory");
#else
  handle(SIGTRAP, 0);
  __asm__ volatile("int3");
#endif
  EXPECT(handled == 1);
}
