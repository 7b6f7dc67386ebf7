/* The system calls on sockets of the simulated network: which function handles each, and how they wait. */
#include "sockets.h"
#include <linux/sockios.h>
#include <sys/ioctl.h>

static struct bytes changed; /* the ids of sockets whose waiting calls may be able to go on */

/* -- calls that wait ---------------------------------------------------------------------- */

/* Ends a call with the amount that it has transferred, or else with an error. */
void end_socket_wait(struct thread *t, int error) {
  if (error == EAGAIN && t->regs.orig_rax == SYS_connect) error = EINPROGRESS;
  answer(t, t->done ? (long)t->done : -error);
}

/* Holds a call until `wake_waiters` continues it; one that must not wait ends at once. */
void wait_for_socket(struct thread *t, struct sock *s, bool waits, int64_t timeout) {
  if (t->state == PARKED) return;
  if (!waits || !may_wait(&processes[t->process], s->fd)) { end_socket_wait(t, EAGAIN); return; }
  park(t, FOR_SOCKET, from_now(timeout));
  t->answer = s->id;
}

static bool is_send(uint64_t call) {
  return call == SYS_write || call == SYS_writev || call == SYS_sendto || call == SYS_sendmsg || call == SYS_sendmmsg ||
         call == SYS_sendfile || call == SYS_pwritev2;
}

/* Makes as much of a read or write as is possible. */
static void transfer(struct thread *t, struct sock *s) {
  if (s->type == SOCK_STREAM) (is_send(t->regs.orig_rax) ? send_stream : receive_stream)(t, s);
  else (is_send(t->regs.orig_rax) ? send_datagrams : receive_datagrams)(t, s);
}

static struct thread *next_waiter(struct sock *s, uint64_t after) {
  struct thread *next = NULL;
  for (int i = 0; i < thread_count; i++) {
    struct thread *t = &threads[i];
    if (t->state == PARKED && t->wait == FOR_SOCKET && t->answer == s->id && t->turn > after && (!next || t->turn < next->turn)) next = t;
  }
  return next;
}

/* Continues the calls that wait for a socket, the oldest first. */
static void continue_calls(struct sock *s) {
  struct thread *t;
  for (uint64_t after = 0; (t = next_waiter(s, after));) {
    uint64_t call = t->regs.orig_rax;
    after = t->turn;
    if (call == SYS_accept || call == SYS_accept4) { /* by the thread itself, which gets a descriptor */
      call_again(t);
      if (s->stage == LISTENING) return;
      continue;
    }
    if (call == SYS_splice) { on_splice(t); continue; }
    if (sock_at(&processes[t->process], (int)t->regs.rdi) != s) end_socket_wait(t, EBADF);
    else if (call == SYS_connect) continue_connect(t, s);
    else transfer(t, s);
  }
}

/* Notes that a socket has changed. A call that is continued can change others, so this only fills a queue. */
void wake_waiters(struct sock *s) {
  if (next_waiter(s, 0)) append(&changed, &s->id, sizeof s->id);
}

bool continue_socket_calls(void) {
  bool any = changed.size;
  while (changed.size) {
    struct sock *s = next_in(&changed);
    if (s) continue_calls(s);
  }
  return any;
}

/* Brings sockets up to date with earlier calls, whose effects the next call has to see. */
void settle_sockets(void) {
  if (sockets_used) notice_closes();
  continue_socket_calls();
}

/* -- system calls ------------------------------------------------------------------------- */

/* Handles accept, reads and writes. A read that does not wait may be left to the kernel. */
void on_socket_io(struct thread *t, int fd) {
  struct sock *s = sock_at(&processes[t->process], fd);
  uint64_t call = t->regs.orig_rax;
  if (!s) return;
  /* Sends that follow each other become one message, which has the frames of the first. */
  if (is_send(call) && s->remote && !s->out.size) ask_for_frames(t, SENT, s->id);
  if (call == SYS_accept || call == SYS_accept4) on_accept(t, s);
  else if (call == SYS_preadv || call == SYS_pwritev || call == SYS_pwrite64) answer(t, -ESPIPE);
  else transfer(t, s);
}

static int unread_bytes(struct sock *s) {
  int size = 0, outer = outer_end(s);
  if (outer >= 0) { ioctl(outer, FIONREAD, &size); close(outer); }
  return size + (int)s->in.size;
}

/* Answers the requests about queues of sockets and about network interfaces; returns false for others. */
bool on_socket_ioctl(struct thread *t) {
  struct process *p = &processes[t->process];
  uint32_t request = (uint32_t)t->regs.rsi;
  if (request != FIONREAD && request != SIOCOUTQ && request != SIOCOUTQNSD) return on_interface_request(t);
  struct sock *s = kind_of(p, (int)t->regs.rdi) == OURS ? sock_at(p, (int)t->regs.rdi) : NULL;
  if (!s) return false;
  /* The world confirms sent bytes only in larger steps, so a small rest counts as sent. */
  int size = request != FIONREAD ? (int)(s->partner ? s->partner->in.size : s->unsent > 2048 ? s->unsent : 0)
             : s->type == SOCK_STREAM ? unread_bytes(s) : next_datagram_size(s);
  answer(t, s->stage == LISTENING ? -EINVAL : write_memory(p, t->regs.rdx, &size, sizeof size) ? 0 : -EFAULT);
  return true;
}

static void on_name(struct thread *t, struct sock *s) {
  bool own = t->regs.orig_rax == SYS_getsockname;
  if (!own && (s->stage != OPEN || is_finished(s)) && s->family != AF_NETLINK) { answer(t, -ENOTCONN); return; }
  if (own && s->stage == CONNECTING && !s->own.port) bind_any_port(s);
  answer(t, write_address(&processes[t->process], s, own ? &s->own : &s->peer, t->regs.rsi, t->regs.rdx) ? 0 : -EFAULT);
}

bool on_socket_call(struct thread *t) {
  void (*handle)(struct thread *, struct sock *);
  switch (t->regs.orig_rax) {
    case SYS_socket: on_socket(t); return true;
    case SYS_connect: handle = on_connect; break;
    case SYS_bind: handle = on_bind; break;
    case SYS_listen: handle = on_listen; break;
    case SYS_shutdown: handle = on_shutdown; break;
    case SYS_getsockopt: handle = on_get_option; break;
    case SYS_setsockopt: handle = on_set_option; break;
    case SYS_getsockname: case SYS_getpeername: handle = on_name; break;
    default: return false;
  }
  struct sock *s = sock_at(&processes[t->process], (int)t->regs.rdi);
  if (s) handle(t, s);
  else on_local_socket_call(t);
  return true;
}
