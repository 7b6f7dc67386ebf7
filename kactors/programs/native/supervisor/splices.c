/* splice: bytes between a pipe and a connection, a local socket, a file or another pipe.
 *
 * All of these have to work: Go fills a pipe from one descriptor, and cannot go back if the other one then refuses.
 */
#include "sockets.h"
#include <poll.h>
#include <sys/stat.h>

static char buffer[1 << 18];

/* One side of the call. `s` is NULL unless it is a socket of the simulated network. */
struct side { int fd, copy; mode_t type; short events; struct sock *s; };

static struct side side_at(struct process *p, int fd, short events) {
  struct side side = {fd, borrow(p, fd), 0, events, kind_of(p, fd) == OURS ? sock_at(p, fd) : NULL};
  struct stat about;
  if (!fstat(side.copy, &about)) side.type = about.st_mode & S_IFMT;
  return side;
}

/* Returns whether a side that is the kernel's has bytes or room. If not, the call has failed or waits. */
static bool is_usable(struct thread *t, const struct side *side) {
  struct pollfd asked = {side->copy, side->events, 0};
  if (side->s || poll_once(&asked, 1)) return true;
  if ((side->type == S_IFIFO && t->regs.r9 & SPLICE_F_NONBLOCK) || !may_wait(&processes[t->process], side->fd)) { answer(t, -EAGAIN); return false; }
  t->fd = side->fd;
  t->events = side->events;
  t->again = true;
  park(t, FOR_FILES, NEVER);
  return false;
}

/* Reads or writes a pipe without waiting. Nothing else runs, so its flags can be changed for a moment. */
static ssize_t use_pipe(const struct side *pipe, size_t size) {
  int flags = fcntl(pipe->copy, F_GETFL);
  fcntl(pipe->copy, F_SETFL, flags | O_NONBLOCK);
  ssize_t done = pipe->events == POLLOUT ? write(pipe->copy, buffer, size) : read(pipe->copy, buffer, size);
  if (done < 0) done = -errno;
  fcntl(pipe->copy, F_SETFL, flags);
  changes++;
  return done;
}

static void send_from_pipe(struct thread *t, const struct side *pipe, struct sock *s, size_t most) {
  size_t room = room_to_send(t, s, 0);
  if (!room) return;
  ssize_t size = use_pipe(pipe, room < most ? room : most);
  if (size > 0) send_bytes(s, buffer, (size_t)size, false);
  answer(t, size);
}

/* Not by the kernel, even for a local socket: how much it moves depends on the layout of memory. */
static void receive_into_pipe(struct thread *t, const struct side *source, const struct side *pipe, size_t most) {
  struct sock *s = source->s;
  struct pollfd asked = {pipe->copy, 0, 0};
  if (poll_once(&asked, 1)) { broken_pipe(t, 0); return; }
  if (s && (s->stage == FRESH || s->stage == LISTENING)) { answer(t, -ENOTCONN); return; }
  /* Only a peek: the pipe may take less, and the rest has to stay in the socket. */
  ssize_t size = s ? take_bytes(s, buffer, most, MSG_PEEK) : recv(source->copy, buffer, most, MSG_PEEK | MSG_DONTWAIT);
  if (size <= 0) {
    if (!s) answer(t, size ? -errno : 0);
    else if (size) wait_for_socket(t, s, true, s->settings.receive_timeout);
    else receive_end(t, s);
    return;
  }
  size = use_pipe(pipe, (size_t)size);
  if (size > 0 && s) take_bytes(s, buffer, (size_t)size, 0);
  else if (size > 0) recv(source->copy, buffer, (size_t)size, MSG_DONTWAIT);
  answer(t, size);
}

/* Lets the kernel make the call at once, while both sides are ready. */
static void splice_in_kernel(struct thread *t, const struct side *target) {
  const struct user_regs_struct *asked = &t->asked;
  if (target->type == S_IFREG ? on_write(t) : fails_to_read(t, (int)asked->rdi)) return;
  int flags = fcntl(target->copy, F_GETFL);
  fcntl(target->copy, F_SETFL, flags | O_NONBLOCK);
  answer(t, make_call(t, SYS_splice, asked->rdi, asked->rsi, asked->rdx, asked->r10, asked->r8, asked->r9 | SPLICE_F_NONBLOCK));
  fcntl(target->copy, F_SETFL, flags);
}

static void splice_between(struct thread *t, const struct side *source, const struct side *target) {
  const struct user_regs_struct *r = &t->regs;
  const struct sock *s = source->s ? source->s : target->s;
  size_t most = r->r8 < sizeof buffer ? r->r8 : sizeof buffer;
  if (source->copy < 0 || target->copy < 0) answer(t, -EBADF);
  else if (source->type != S_IFIFO && target->type != S_IFIFO) answer(t, -EINVAL);
  else if ((s || source->type == S_IFSOCK) && (r->rsi || r->r10 || (s && s->type != SOCK_STREAM))) answer(t, -EINVAL);
  else if (!most) answer(t, 0);
  else if (!is_usable(t, source) || !is_usable(t, target)) return;
  else if (target->s) send_from_pipe(t, source, target->s, most);
  else if (source->type == S_IFSOCK) receive_into_pipe(t, source, target, most);
  else splice_in_kernel(t, target);
}

void on_splice(struct thread *t) {
  struct process *p = &processes[t->process];
  struct side source = side_at(p, (int)t->regs.rdi, POLLIN), target = side_at(p, (int)t->regs.rdx, POLLOUT);
  splice_between(t, &source, &target);
  if (source.copy >= 0) close(source.copy);
  if (target.copy >= 0) close(target.copy);
}
