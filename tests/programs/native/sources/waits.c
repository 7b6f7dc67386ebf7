/* Waits that other threads and processes end, timers, and loops that wait. */
#include "checks.h"
#include <linux/aio_abi.h>
#include <mqueue.h>
#include <semaphore.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/msg.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <sys/uio.h>

static char buffer[1 << 20];

static void allow_files(int count) {
  struct rlimit files;
  EXPECT(!getrlimit(RLIMIT_NOFILE, &files) && !setrlimit(RLIMIT_NOFILE, &(struct rlimit){count, files.rlim_max}));
}

/* -- processes and threads ---------------------------------------------------------------- */

CHECK(there_can_be_hundreds_of_children_at_once) {
  int ends[2], count = 0;
  EXPECT(!pipe(ends));
  for (int i = 0; i < 300; i++) IN_CHILD(close(ends[1]); EXPECT(!read(ends[0], buffer, 1)));
  close(ends[1]);
  for (int status; wait(&status) > 0; count++) EXPECT(!status);
  EXPECT(count == 300);
}

static void *meet(void *barrier) { pthread_barrier_wait(barrier); return NULL; }

CHECK(there_can_be_thousands_of_threads_at_once) {
  enum { COUNT = 4200 };
  static pthread_t threads[COUNT];
  pthread_barrier_t barrier;
  pthread_barrier_init(&barrier, NULL, COUNT);
  for (int i = 0; i < COUNT; i++) threads[i] = in_thread(meet, &barrier);
  for (int i = 0; i < COUNT; i++) EXPECT(!pthread_join(threads[i], NULL));
}

static void *outlive(void *first) { pthread_join((pthread_t)first, NULL); nap(2); EXPECT(open("/dev/null", O_RDONLY) > 0); return NULL; }
static void *execute(void *unused) { nap(1); execlp("sh", "sh", "-c", "exit 7", NULL); return NULL; }

CHECK(a_process_outlives_its_first_thread) {
  EXPECT(!status_of(IN_CHILD(in_thread(outlive, (void *)pthread_self()); pthread_exit(NULL))) && step() == 2);
}

CHECK(any_thread_can_execute_a_program) {
  EXPECT(status_of(IN_CHILD(in_thread(execute, NULL); pause())) == 7 << 8 && step() == 1);
}

CHECK(vfork_holds_the_parent) {
  pid_t child = vfork();
  if (!child) { nap(2); _exit(0); }
  EXPECT(step() == 2 && !status_of(child));
}

CHECK(a_pidfd_signals_and_tells_of_the_end) {
  siginfo_t about;
  pid_t child = IN_CHILD(pause());
  int fd = (int)syscall(SYS_pidfd_open, child, 0);
  EXPECT(!poll(&(struct pollfd){fd, POLLIN}, 1, steps_ms(1)) && !syscall(SYS_pidfd_send_signal, fd, SIGKILL, NULL, 0));
  EXPECT(poll(&(struct pollfd){fd, POLLIN}, 1, -1) == 1 && !waitid(P_PIDFD, (id_t)fd, &about, WEXITED));
  EXPECT(about.si_pid == child && about.si_code == CLD_KILLED && step() == 1);
}

#ifdef __aarch64__
static void registers_survive(void) {
  struct timespec time = steps(1);
  register long x8 __asm__("x8") = SYS_ppoll, x0 __asm__("x0") = 0, x1 __asm__("x1") = 0, x2 __asm__("x2") = (long)&time, x3 __asm__("x3") = 0, x7 __asm__("x7") = 77;
  __asm__ volatile("svc 0" : "+r"(x0), "+r"(x2), "+r"(x7), "+r"(x8) : "r"(x1), "r"(x3) : "memory");
  int kept = !x0 && x2 == (long)&time && x7 == 77 && x8 == SYS_ppoll;
  x8 = SYS_timerfd_create, x0 = CLOCK_MONOTONIC, x1 = 0, x7 = 77;
  __asm__ volatile("svc 0" : "+r"(x0), "+r"(x1), "+r"(x7), "+r"(x8) : : "memory");
  EXPECT(kept && x0 > 0 && !x1 && x7 == 77 && x8 == SYS_timerfd_create);
}
#else
static void registers_survive(void) {
  long result, timeout = steps_ms(1);
  __asm__ volatile("syscall" : "=a"(result), "+d"(timeout) : "a"(SYS_poll), "D"(0), "S"(0) : "rcx", "r11", "memory");
  EXPECT(!result && timeout == steps_ms(1));
  long clock = CLOCK_MONOTONIC, flags = 0;
  __asm__ volatile("syscall" : "=a"(result), "+D"(clock), "+S"(flags) : "a"(SYS_timerfd_create) : "rcx", "r11", "memory");
  EXPECT(result > 0 && clock == CLOCK_MONOTONIC && !flags);
}
#endif

CHECK(registers_survive_a_call_that_waits) { registers_survive(); }

/* -- between processes -------------------------------------------------------------------- */

CHECK(a_semaphore_is_shared_at_any_address) {
  int file = memfd_create("semaphore", 0);
  EXPECT(!ftruncate(file, 4096));
  sem_t *one = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0), *other = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  struct timespec end = wall_in(3);
  sem_init(one, 1, 0);
  IN_CHILD(nap(1); sem_post(other));
  EXPECT(!sem_timedwait(one, &end) && step() == 1);
  FAILS(sem_timedwait(one, &end), ETIMEDOUT);
  EXPECT(step() == 3);
}

CHECK(each_post_wakes_one_of_many_processes) {
  struct { sem_t semaphore; int woken; } *shared = shared_page();
  sem_init(&shared->semaphore, 1, 0);
  for (int i = 0; i < 12; i++) IN_CHILD(sem_wait(&shared->semaphore); shared->woken++);
  for (int i = 0; i < 12; i++) {
    nap(1);
    EXPECT(shared->woken == i && !sem_post(&shared->semaphore));
  }
}

CHECK(robust_and_priority_mutexes_are_handed_over) {
  pthread_mutex_t *mutex = shared_page();
  pthread_mutexattr_t kind;
  for (int protocol = PTHREAD_PRIO_NONE; protocol <= PTHREAD_PRIO_INHERIT; protocol++) {
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    pthread_mutexattr_setprotocol(&kind, protocol);
    EXPECT(!pthread_mutex_init(mutex, &kind));
    begin();
    IN_CHILD(pthread_mutex_lock(mutex); nap(3));
    nap(1);
    struct timespec end = wall_in(1);
    EXPECT(pthread_mutex_timedlock(mutex, &end) == ETIMEDOUT && step() == 2);
    EXPECT(pthread_mutex_lock(mutex) == EOWNERDEAD && step() == 3);
    pthread_mutex_unlock(mutex);
  }
}

CHECK(system_v_semaphores_and_queues_wake) {
  int semaphore = semget(IPC_PRIVATE, 1, 0600), queue = msgget(IPC_PRIVATE, 0600);
  struct { long type; char text[8]; } message = {1, "message"};
  struct msqid_ds about;
  IN_CHILD(nap(1); semop(semaphore, &(struct sembuf){0, 1}, 1); nap(1); msgsnd(queue, &message, 8, 0); nap(1); semctl(semaphore, 0, IPC_RMID));
  EXPECT(!semop(semaphore, &(struct sembuf){0, -1}, 1) && step() == 1);
  EXPECT(msgrcv(queue, &message, 8, 0, 0) == 8 && step() == 2 && !msgctl(queue, IPC_STAT, &about));
  EXPECT(labs(about.msg_rtime - time(NULL)) <= 1 && !msgctl(queue, IPC_RMID, NULL));
  FAILS(semop(semaphore, &(struct sembuf){0, -1}, 1), EIDRM);
  EXPECT(step() == 3);
}

CHECK(posix_queues_wake_and_time_out) {
  mqd_t queue = mq_open("/queue", O_RDWR | O_CREAT, 0600, &(struct mq_attr){.mq_maxmsg = 1, .mq_msgsize = 8});
  struct timespec end = wall_in(2);
  mq_unlink("/queue");
  IN_CHILD(nap(1); mq_send(queue, "one", 3, 0); nap(2); mq_send(queue, "two", 3, 0));
  EXPECT(mq_timedreceive(queue, buffer, 8, NULL, &end) == 3 && step() == 1);
  FAILS(mq_timedreceive(queue, buffer, 8, NULL, &end), ETIMEDOUT);
  handle(SIGUSR1, 0);
  EXPECT(step() == 2 && !mq_notify(queue, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGUSR1}));
  pause();
  EXPECT(step() == 3 && last_signal.si_code == SI_MESGQ);
}

CHECK(a_fifo_is_opened_before_its_peer) {
  mkfifo("fifo", 0600);
  for (int first = O_RDONLY; first <= O_WRONLY; first++) {
    begin();
    pid_t child = IN_CHILD(nap(1); EXPECT(open("fifo", !first) > 0));
    int fd = open("fifo", first);
    EXPECT(fd > 0 && step() == 1 && !status_of(child) && !close(fd));
  }
}

CHECK(a_cycle_of_locks_is_refused) {
  int file = creat("lock", 0600);
  struct flock first = {.l_type = F_WRLCK, .l_len = 1}, second = {.l_type = F_WRLCK, .l_start = 1, .l_len = 1};
  fcntl(file, F_SETLK, &first);
  pid_t child = IN_CHILD(fcntl(file, F_SETLK, &second); EXPECT(!fcntl(file, F_SETLKW, &first) && step() == 1));
  nap(1);
  FAILS(fcntl(file, F_SETLKW, &second), EDEADLK);
  EXPECT(!close(file) && !status_of(child));
}

CHECK(unlocking_an_open_file_does_not_wait) {
  int file = creat("lock", 0600);
  EXPECT(!fcntl(file, F_OFD_SETLKW, &(struct flock){.l_type = F_WRLCK}));
  EXPECT(!fcntl(file, F_OFD_SETLKW, &(struct flock){.l_type = F_UNLCK}));
}

CHECK(large_transfers_are_whole) {
  for (int local = 0; local < 2; local++) {
    int ends[2];
    long size = 0;
    begin();
    EXPECT(!(local ? socketpair(AF_UNIX, SOCK_STREAM, 0, ends) : pipe(ends)));
    for (size_t i = 0; i < sizeof buffer; i++) buffer[i] = (char)(i % 251);
    struct iovec pieces[] = {{buffer, 300001}, {buffer, 0}, {buffer + 300001, sizeof buffer - 300001}};
    pid_t child = IN_CHILD(EXPECT(writev(ends[1], pieces, 3) == sizeof buffer && step() == 1));
    nap(1);
    memset(buffer, 0, sizeof buffer);
    if (local) EXPECT(recv(ends[0], buffer, sizeof buffer, MSG_WAITALL) == sizeof buffer);
    else while (size < (long)sizeof buffer) size += read(ends[0], buffer + size, sizeof buffer - (size_t)size);
    for (size_t i = 0; i < sizeof buffer; i++) EXPECT(buffer[i] == (char)(i % 251));
    EXPECT(!status_of(child));
  }
}

CHECK(a_write_that_is_interrupted_counts_its_bytes) {
  int ends[2];
  handle(SIGALRM, SA_RESTART);
  alarm_in(1);
  EXPECT(!pipe(ends) && write(ends[1], buffer, sizeof buffer) == fcntl(ends[1], F_GETPIPE_SZ) && step() == 1);
}

CHECK(calls_that_cannot_succeed_do_not_wait) {
  int ends[2];
  EXPECT(!pipe(ends) && !read(ends[0], buffer, 0));
  FAILS(read(ends[1], buffer, 1), EBADF);
  FAILS(write(ends[0], buffer, 1), EBADF);
  FAILS(recv(ends[0], buffer, 1, 0), ENOTSOCK);
  FAILS(read(eventfd(0, 0), buffer, 1), EINVAL);
  FAILS(nanosleep(&(struct timespec){0, 1000000000}, NULL), EINVAL);
  FAILS(epoll_wait(ends[0], (void *)buffer, 1, -1), EINVAL);
  FAILS(clock_gettime(99, (void *)buffer), EINVAL);
  EXPECT(poll(&(struct pollfd){999, POLLIN}, 1, -1) == 1);
}

CHECK(poll_sees_thousands_of_descriptors) {
  enum { COUNT = 2000 };
  static struct pollfd entries[COUNT];
  allow_files(COUNT + 10);
  for (int i = 0; i < COUNT; i++) entries[i] = (struct pollfd){eventfd(0, 0), POLLIN};
  IN_CHILD(usleep(1); usleep(1); nap(1); eventfd_write(entries[COUNT - 1].fd, 1));
  EXPECT(poll(entries, COUNT, steps_ms(5)) == 1 && entries[COUNT - 1].revents == POLLIN && step() == 1);
}

static void *submit_later(void *context) {
  struct iocb write = {.aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = creat("file", 0600), .aio_buf = (uint64_t)buffer, .aio_nbytes = 512};
  struct iocb sync = {.aio_lio_opcode = IOCB_CMD_FSYNC, .aio_fildes = write.aio_fildes};
  nap(1);
  EXPECT(syscall(SYS_io_submit, context, 2, (struct iocb *[]){&write, &sync}) == 2);
  return NULL;
}

CHECK(asynchronous_writes_wake_their_reader) {
  aio_context_t context = 0;
  struct io_event events[2];
  EXPECT(!syscall(SYS_io_setup, 4, &context));
  pthread_t thread = in_thread(submit_later, (void *)context);
  EXPECT(syscall(SYS_io_getevents, context, 2, 2, events, NULL) == 2 && step() == 1 && !pthread_join(thread, NULL));
}

/* -- timers and clocks -------------------------------------------------------------------- */

static int timer_in(int first, int every) {
  int fd = timerfd_create(CLOCK_MONOTONIC, 0);
  EXPECT(!timerfd_settime(fd, 0, &(struct itimerspec){steps(every), steps(first)}, NULL));
  return fd;
}

CHECK(a_timerfd_counts_and_is_gone_when_closed) {
  uint64_t rounds;
  int fd = timer_in(1, 2), all = epoll_create1(0);
  nap(6);
  EXPECT(read(dup(fd), &rounds, 8) == 8 && rounds == 3);
  EXPECT(read(fd, &rounds, 8) == 8 && rounds == 1 && step() == 7);
  fd = timer_in(1, 0);
  epoll_ctl(all, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN});
  close(fd);
  EXPECT(!epoll_wait(all, (void *)buffer, 1, steps_ms(2)));
}

CHECK(timers_survive_exec) {
  EXPECT(!status_of(IN_CHILD(dup2(timer_in(2, 0), 0); execlp("dd", "dd", "bs=8", "count=1", "of=/dev/null", "status=none", NULL))) && step() == 2);
  EXPECT(status_of(IN_CHILD(alarm_in(1); execlp("sleep", "sleep", "1000", NULL))) == SIGALRM && step() == 3);
}

CHECK(there_can_be_thousands_of_timers) {
  uint64_t rounds;
  int last = 0;
  allow_files(1200);
  for (int i = 0; i < 1100; i++) last = timer_in(1, 0);
  EXPECT(read(last, &rounds, 8) == 8 && step() == 1);
}

CHECK(a_blocked_timer_counts_overruns) {
  sigset_t set = block(SIGRTMIN);
  timer_t timer;
  timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGRTMIN}, &timer);
  timer_settime(timer, 0, &(struct itimerspec){steps(2), steps(1)}, NULL);
  nap(6);
  EXPECT(sigwaitinfo(&set, NULL) == SIGRTMIN && timer_getoverrun(timer) == 2);
  FAILS(sigtimedwait(&set, NULL, &(struct timespec){0}), EAGAIN);
}

CHECK(processor_time_passes_only_in_work) {
  handle(SIGPROF, 0);
  setitimer(ITIMER_PROF, &(struct itimerval){.it_value = {0, 30000}}, NULL);
  nap(2);
  EXPECT(!handled && now_ns(CLOCK_PROCESS_CPUTIME_ID) < 20000000 && now_ns(CLOCK_THREAD_CPUTIME_ID) > 0);
  while (!handled) now_ns(CLOCK_MONOTONIC);
  EXPECT(now_ns(CLOCK_PROCESS_CPUTIME_ID) >= 25000000);
}

CHECK(an_endless_sleep_has_time_left) {
  struct timespec left = {0};
  handle(SIGALRM, 0);
  alarm_in(1);
  FAILS(nanosleep(&(struct timespec){INT64_MAX}, &left), EINTR);
  EXPECT(left.tv_sec > INT32_MAX);
}

static void *close_reading_end(void *pipe_ends) {
  int *ends = pipe_ends;
  nap(1);
  EXPECT(!close(ends[0]) && open("/dev/zero", O_RDONLY) == ends[0]);
  nap(2);
  EXPECT(write(ends[1], "x", 1) == 1);
  return NULL;
}

CHECK(a_read_keeps_the_pipe_that_another_thread_closes) {
  int ends[2];
  EXPECT(!pipe(ends));
  IN_CHILD(close(ends[0]); nap(2)); /* its SIGCHLD is ignored, and does not restart the read */
  in_thread(close_reading_end, ends);
  EXPECT(read(ends[0], buffer, 9) == 1 && buffer[0] == 'x' && step() == 3);
  EXPECT(poll(&(struct pollfd){ends[1]}, 1, 0) == 1); /* now it has no reader */
}

static void *start_dependent_child(void *unused) {
  IN_CHILD(prctl(PR_SET_PDEATHSIG, SIGTERM); nap(5));
  nap(1);
  return NULL;
}

CHECK(the_end_of_a_thread_signals_its_child) {
  pthread_join(in_thread(start_dependent_child, NULL), NULL);
  EXPECT(status_of(-1) == SIGTERM && step() == 1);
}

CHECK(random_bytes_repeat_however_they_are_copied) {
  int device = open("/dev/urandom", O_RDONLY), ends[2];
  uint32_t number;
  EXPECT(!pipe(ends) && readv(device, (struct iovec[]){{buffer, 0}, {&number, 4}}, 2) == 4);
  for (int splices = 0; splices < 2; splices++) {
    ssize_t size = splices ? splice(device, NULL, ends[1], NULL, 4, 0) : sendfile(ends[1], device, NULL, 4);
    EXPECT((size == 4 || errno == EINVAL) && read(size == 4 ? ends[0] : device, &number, 4) == 4);
    usleep(number % 100000); /* so that the calls of two runs differ if the bytes do */
  }
}

/* -- loops that wait ---------------------------------------------------------------------- */

static volatile int flag;
static void *set_flag(void *unused) { usleep(300000); flag = 1; return NULL; }

CHECK(loops_that_wait_let_others_run) {
  for (int kind = 0; kind < 4; kind++) {
    flag = 0;
    in_thread(set_flag, NULL);
    int64_t before = now_ns(CLOCK_MONOTONIC);
    if (kind == 0) while (!flag) {}
    if (kind == 1) while (!flag) sched_yield();
    if (kind == 2) while (!flag) time(NULL);
    if (kind == 3) while (!flag) getppid();
    EXPECT(now_ns(CLOCK_MONOTONIC) - before < 450000000);
  }
}

CHECK(a_signal_ends_a_loop) {
  handle(SIGALRM, 0);
  sigset_t blocked = block(SIGTRAP);
  alarm_in(1);
  while (!handled) {}
  EXPECT(step() == 1 && !sigprocmask(SIG_BLOCK, NULL, &blocked) && sigismember(&blocked, SIGTRAP));
}
