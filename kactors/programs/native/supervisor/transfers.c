/* Blocking reads and writes of pipes, local sockets, terminals and the like.
 *
 * A thread waits here until its descriptor is ready. A call that could still block, such as a write of more than
 * a pipe holds, is made in parts that do not; `done` counts their bytes.
 */
#include "supervisor.h"
#include <limits.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <termios.h>

static uint64_t flags_of(const struct user_regs_struct *r) {
  switch (r->orig_rax) {
    case SYS_recvfrom: case SYS_sendto: case SYS_recvmmsg: case SYS_sendmmsg: return r->r10;
    case SYS_recvmsg: case SYS_sendmsg: return r->rdx;
    default: return 0;
  }
}

static bool is_socket_call(uint64_t call) {
  return call == SYS_accept || call == SYS_sendto || call == SYS_recvfrom || call == SYS_sendmsg || call == SYS_recvmsg ||
         call == SYS_accept4 || call == SYS_recvmmsg || call == SYS_sendmmsg;
}

/* Finds the piece of a call's buffers that begins after `skipped` bytes. Returns the size of all buffers; -1 if it has none. */
static int64_t find_piece(struct thread *t, int64_t skipped, struct iovec *rest) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *asked = &t->asked;
  struct msghdr head = {.msg_iov = (void *)asked->rsi, .msg_iovlen = asked->rdx};
  struct iovec pieces[IOV_MAX];
  int64_t size = 0;
  switch (asked->orig_rax) {
    case SYS_read: case SYS_write: case SYS_recvfrom: case SYS_sendto:
      pieces[0] = (struct iovec){(void *)asked->rsi, asked->rdx};
      head.msg_iovlen = 1;
      break;
    case SYS_recvmsg: case SYS_sendmsg: read_memory(p, asked->rsi, &head, sizeof head); /* fall through */
    case SYS_readv: case SYS_writev: case SYS_preadv2: case SYS_pwritev2:
      if (head.msg_iovlen > IOV_MAX || !read_memory(p, (uint64_t)head.msg_iov, pieces, head.msg_iovlen * sizeof *pieces)) return -1;
      break;
    default: return -1;
  }
  for (size_t i = 0; i < head.msg_iovlen; size += (int64_t)pieces[i++].iov_len)
    if (size <= skipped) *rest = (struct iovec){(char *)pieces[i].iov_base + (skipped - size), pieces[i].iov_len - (size_t)(skipped - size)};
  return size;
}

/* Returns whether a call goes on until all its bytes are transferred. */
static bool wants_all(struct thread *t, int ours) {
  int type = 0;
  if (t->events == POLLOUT) return true;
  if ((flags_of(&t->asked) & (MSG_WAITALL | MSG_PEEK)) != MSG_WAITALL) return false;
  return !getsockopt(ours, SOL_SOCKET, SO_TYPE, &type, &(socklen_t){sizeof type}) && type == SOCK_STREAM;
}

static long transfer_part(struct thread *t, const struct iovec *rest) {
  const struct user_regs_struct *asked = &t->asked;
  bool sends = t->events == POLLOUT;
  if (!t->done) return make_call(t, (long)asked->orig_rax, asked->rdi, asked->rsi, asked->rdx, asked->r10, asked->r8, asked->r9);
  long call = is_socket_call(asked->orig_rax) ? (sends ? SYS_sendto : SYS_recvfrom) : sends ? SYS_write : SYS_read;
  return make_call(t, call, asked->rdi, (uint64_t)rest->iov_base, rest->iov_len, flags_of(asked), 0, 0);
}

/* Does as much of a call as is possible without waiting. Returns whether the call has ended. */
static bool transfer(struct thread *t) {
  struct process *p = &processes[t->process];
  struct iovec rest = {0};
  int ours = borrow(p, t->fd), flags = fcntl(ours, F_GETFL);
  int64_t size = find_piece(t, t->done, &rest);
  long result;
  fcntl(ours, F_SETFL, flags | O_NONBLOCK);
  while ((result = transfer_part(t, &rest)) > 0 && t->done + result < size && wants_all(t, ours)) find_piece(t, t->done += result, &rest);
  fcntl(ours, F_SETFL, flags);
  if (t->events == POLLOUT && kind_of(p, t->fd) == TERMINAL) settle_terminal(ours);
  close(ours);
  sockets_used = true;
  signals_sent |= result == -ERESTARTSYS; /* a terminal has sent SIGTTIN or SIGTTOU */
  if (result == -EAGAIN || result == -ERESTARTSYS) return false;
  answer(t, result < 0 && t->done ? t->done : t->done + result);
  return true;
}

/* Returns whether the call cannot block once its descriptor is ready. */
static bool is_simple(struct thread *t) {
  struct iovec rest;
  if (t->events == FOR_LOCK) return true;
  if (t->done || kind_of(&processes[t->process], t->fd) == TERMINAL || t->asked.orig_rax == SYS_recvmmsg) return false;
  if (t->events != POLLOUT) return !(flags_of(&t->asked) & MSG_WAITALL);
  return !is_socket_call(t->asked.orig_rax) && (uint64_t)find_piece(t, 0, &rest) <= PIPE_BUF;
}

static bool file_is_ready(struct thread *t) {
  t->looked = changes + 1;
  if (t->events == FOR_LOCK) return lock_is_free(t);
  uint64_t signals = borrow_signals(t);
  bool ready = is_ready(&processes[t->process], t->fd, t->events);
  drop_signals(signals);
  return ready;
}

/* A descriptor is about to be closed. Reads that wait for it keep its file, as Java's Process.destroy expects. */
void keep_awaited_file(struct process *p, int fd) {
  for (struct thread *t = threads; t < threads + thread_count; t++) {
    bool reads = t->asked.orig_rax == SYS_read && (t->state == PARKED ? t->wait == FOR_FILES : t->asks);
    if (!reads || t->process != p - processes || t->fd != fd || t->watch || kind_of(p, fd) != WAITS) continue;
    t->watch = borrow(p, fd) + 1;
    park(t, FOR_FILES, t->end);
  }
}

static bool read_kept_file(struct thread *t) {
  static char data[1 << 18];
  if (!poll_once(&(struct pollfd){t->watch - 1, POLLIN, 0}, 1)) return false;
  ssize_t size = read(t->watch - 1, data, t->asked.rdx < sizeof data ? t->asked.rdx : sizeof data);
  if (size > 0) write_result(t, t->asked.rsi, data, (size_t)size);
  answer(t, size < 0 ? -errno : size);
  drop_watch(t);
  return true;
}

/* Lets a thread whose descriptor is ready have a turn; returns whether it is. */
bool wake_for_file(struct thread *t) {
  int64_t end = t->end;
  if (t->watch) return read_kept_file(t);
  if (!file_is_ready(t)) return false;
  if (t->again) {
    t->again = false;
    call_again(t);
    t->kept_end = end == NEVER ? 0 : end;
    return true;
  }
  if (t->events != FOR_LOCK && (t->phase != BEFORE_CALL || !is_simple(t))) { /* "ready" may be wrong, as for a full peer of a datagram */
    int64_t before = t->done;
    bool ended = transfer(t);
    if (!ended && t->done == before) { t->looked = changes + 1; return false; }
    return true;
  }
  set_ready(t);
  t->end = end;
  t->asks = true;
  return true;
}

/* Returns whether a thread whose turn has come can make its call; if another one was faster, it waits again. */
bool use_file(struct thread *t) {
  t->asks = false;
  if (t->looked != changes + 1 && !file_is_ready(t)) { park(t, FOR_FILES, t->end); return false; }
  t->end = NEVER;
  return true;
}

void wait_for_files(struct thread *t, int fd, int events, int64_t end) {
  t->fd = fd;
  t->events = events;
  t->end = end;
  t->asks = file_is_ready(t);
  if (!t->asks) park(t, FOR_FILES, end);
}

/* Returns how long a call may wait: SO_RCVTIMEO and SO_SNDTIMEO of sockets, VTIME of terminals. */
static int64_t patience_of(int ours, int events, enum kind kind) {
  struct timeval time = {0};
  struct termios modes;
  if (kind != TERMINAL) getsockopt(ours, SOL_SOCKET, events == POLLIN ? SO_RCVTIMEO : SO_SNDTIMEO, &time, &(socklen_t){sizeof time});
  else if (events == POLLIN && !tcgetattr(ours, &modes) && !(modes.c_lflag & ICANON) && !modes.c_cc[VMIN]) time.tv_usec = modes.c_cc[VTIME] * 100000;
  if (time.tv_sec >= NEVER / SECOND) return NEVER;
  return time.tv_sec || time.tv_usec ? time.tv_sec * SECOND + time.tv_usec * 1000 : NEVER;
}

/* Holds a read or write that would block. */
void on_blocking(struct thread *t, int fd, int events) {
  struct process *p = &processes[t->process];
  enum kind kind = kind_of(p, fd);
  uint64_t call = t->asked.orig_rax;
  stirs |= kind == FIFO || kind == TERMINAL;
  if (!may_wait(p, fd) && kind != TERMINAL) return;
  t->fd = fd;
  t->events = events;
  bool simple = is_simple(t);
  if (simple && (t->asks = file_is_ready(t))) return;
  int ours = borrow(p, fd), mode = fcntl(ours, F_GETFL) & O_ACCMODE;
  int64_t end = from_now(patience_of(ours, events, kind));
  close(ours);
  /* A plain read of a pipe, socket or eventfd that is not ready waits. All else may fail at once, or find room that poll does not show. */
  bool waits = simple && kind == WAITS && call == SYS_read && mode != O_WRONLY && t->asked.rdx >= 8;
  if (!waits && transfer(t)) return;
  if (!may_wait(p, fd)) { answer(t, t->done ? t->done : -EAGAIN); return; }
  t->looked = changes + 1;
  park(t, FOR_FILES, end);
}
