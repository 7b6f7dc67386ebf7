/* The beginning and the end of TCP connections, and the ports of sockets.
 *
 * The world keeps the ports, since all programs of a host share them. A connection from a program to itself
 * never reaches the world: its two sockets are partners here.
 */
#include "sockets.h"
#include <linux/netlink.h>

#define MOST_BACKLOG 4096

/* Asks the world about a port, and waits for the answer; see `Sockets.answer` in sockets.py. */
int64_t ask_about(enum question question, struct sock *s, const struct address *own, const struct address *peer) {
  const int *values = s->settings.values;
  struct { struct address own, peer; int32_t backlog; bool datagrams, reuse_address, reuse_port, only_v6, free_bind; char unused[3]; } details = {
    *own, *peer, s->backlog, s->type == SOCK_DGRAM, values[REUSE_ADDRESS], values[REUSE_PORT], values[ONLY_V6], values[FREE_BIND] || values[FREE_BIND6], {0}};
  return ask(ASK_PORT, s->id, question, &details, sizeof details);
}

static int take_port(struct sock *s, int64_t port) {
  if (port < 0) return (int)port;
  s->own.port = (uint16_t)port;
  s->bound = true;
  return 0;
}

int bind_any_port(struct sock *s) { return take_port(s, ask_about(TO_BIND, s, &s->own, &s->peer)); }

static void release_port(struct sock *s) {
  if (s->bound) tell(UNBIND, s->id, 0, NULL, 0);
  s->bound = false;
}

void on_bind(struct thread *t, struct sock *s) {
  struct process *p = &processes[t->process];
  struct address own;
  if (s->family == AF_NETLINK) {
    struct sockaddr_nl given;
    if (!read_memory(p, t->regs.rsi, &given, sizeof given)) { answer(t, -EFAULT); return; }
    if (given.nl_pid) s->netlink_port = given.nl_pid;
    answer(t, 0);
    return;
  }
  int error = read_address(p, s, t->regs.rsi, t->regs.rdx, &own);
  if (!error && (s->bound || s->stage != FRESH || (is_ipv4(&own) && s->settings.values[ONLY_V6]))) error = -EINVAL;
  if (!error) error = take_port(s, ask_about(TO_BIND, s, &own, &s->peer));
  if (!error) {
    s->own.ip = own.ip;
    s->named = !is_any(&own);
  }
  answer(t, error);
}

/* -- listening ---------------------------------------------------------------------------- */

void on_listen(struct thread *t, struct sock *s) {
  if (s->type != SOCK_STREAM) { answer(t, -EOPNOTSUPP); return; }
  if (s->stage != FRESH && s->stage != LISTENING) { answer(t, -EINVAL); return; }
  if (s->stage == FRESH && s->watched) { renew(t, s); return; }
  s->backlog = (uint32_t)t->regs.rsi > MOST_BACKLOG ? MOST_BACKLOG : (int)t->regs.rsi;
  int error = take_port(s, ask_about(TO_LISTEN, s, &s->own, &s->peer));
  if (!error) {
    s->stage = LISTENING;
    set_writable(s, false);
  }
  answer(t, error);
}

static struct sock *queue_connection(struct sock *listener, int64_t id, const struct address *own, const struct address *peer) {
  struct sock *s = new_sock(id, listener->family, SOCK_STREAM);
  s->settings = listener->settings;
  s->stage = OPEN;
  s->own = *own;
  s->peer = *peer;
  append(&listener->in, &s->id, sizeof s->id);
  listener->pending++;
  ring(listener);
  wake_waiters(listener);
  return s;
}

void on_incoming(struct sock *listener, int64_t id, const struct address *own, const struct address *peer) {
  if (listener && listener->stage == LISTENING) queue_connection(listener, id, own, peer)->remote = true;
  else tell(CLOSED, id, true, NULL, 0);
}

/* Connects the program's own sockets that wait for a listener, while its backlog has room. */
static void admit(struct sock *listener) {
  while (listener->waiting.size && listener->pending <= listener->backlog) {
    struct sock *client = next_in(&listener->waiting);
    if (!client || client->stage != CONNECTING || client->remote) continue;
    client->partner = queue_connection(listener, 0, &client->peer, &client->own);
    client->partner->partner = client;
    on_opened(client, 0);
  }
}

static void tell_settings(struct sock *s) {
  const int *values = s->settings.values;
  /* 6 is the default of TCP_SYNCNT: a connection with default settings needs no message. */
  s->new_settings = values[KEEPALIVE] || values[USER_TIMEOUT] || values[CONNECT_RETRIES] != 6;
  if (s->new_settings) note_news(s);
}

void on_accept(struct thread *t, struct sock *listener) {
  int flags = t->regs.orig_rax == SYS_accept4 ? (int)t->regs.r10 : 0;
  int64_t id;
  if (listener->type != SOCK_STREAM) { answer(t, -EOPNOTSUPP); return; }
  if (listener->stage != LISTENING || flags & ~(SOCK_NONBLOCK | SOCK_CLOEXEC)) { answer(t, -EINVAL); return; }
  if (!listener->pending) { wait_for_socket(t, listener, true, listener->settings.receive_timeout); return; }
  memcpy(&id, listener->in.data, sizeof id);
  struct sock *s = sock_with(id);
  if (t->asked.rsi && !write_address(&processes[t->process], s, &s->peer, t->asked.rsi, t->asked.rdx)) { answer(t, -EFAULT); return; }
  long fd = attach(t, s, flags);
  answer(t, fd);
  if (fd < 0) return; /* the connection stays in the queue */
  next_in(&listener->in);
  if (--listener->pending) wake_waiters(listener);
  else stop_ringing(listener);
  if (s->settings.values[URGENT_INLINE]) take_option(&processes[t->process], (int)fd, SOL_SOCKET, SO_OOBINLINE, 1);
  if (s->remote) {
    tell(ACCEPTED, s->id, 0, NULL, 0);
    tell_settings(s);
  }
  deliver(s);
  allow_shortcuts(s);
  admit(listener);
}

/* Resets the connections that a listener has not accepted. */
static void stop_listening(struct sock *listener) {
  listener->stage = FRESH;
  listener->pending = 0;
  while (listener->in.size) close_socket(next_in(&listener->in), true);
  while (listener->waiting.size) {
    struct sock *client = next_in(&listener->waiting);
    if (client && client->stage == CONNECTING && !client->remote) on_opened(client, ECONNREFUSED);
  }
}

/* -- connecting --------------------------------------------------------------------------- */

/* Returns whether both sides have ended a connection, after which Linux no longer has it. */
bool is_finished(const struct sock *s) { return s->got_end && s->shut_write; }

/* Leaves the other side of a connection, with a reset or after all data. */
void disconnect(struct sock *s, bool resets) {
  struct sock *partner = s->partner;
  if (s->remote) {
    tell_news(s);
    tell(CLOSED, s->id, resets, NULL, 0);
  }
  if (partner && resets && !is_finished(s)) break_connection(partner, ECONNRESET);
  else if (partner) send_end(s);
  if (partner) partner->partner = NULL;
  s->partner = NULL;
  s->remote = false;
}

/* Makes a socket unconnected, so that it can connect again. */
static void start_over(struct sock *s) {
  disconnect(s, true);
  unmark(s);
  consume(&s->in, s->in.size);
  s->stage = FRESH;
  s->unconfirmed = s->full = false;
  s->unsent = s->urgent = 0;
  if (!s->named) s->own.ip = any_address(s->family).ip;
  if (!s->bound) s->own.port = 0;
  set_writable(s, true);
}

/* Reports the result of connect, or waits for it. */
void continue_connect(struct thread *t, struct sock *s) {
  if (s->stage == CONNECTING) { wait_for_socket(t, s, true, s->settings.send_timeout); return; }
  s->unconfirmed = false;
  if (s->stage == OPEN) { answer(t, 0); return; }
  int error = take_error(s);
  start_over(s);
  answer(t, error ? -error : -ECONNABORTED);
}

static void begin_connect(struct thread *t, struct sock *s) {
  int64_t result = 0; /* the id of a listener of this program, and our port in the lowest 16 bits */
  s->own = source_for(s, &s->peer);
  s->stage = CONNECTING;
  s->unconfirmed = true;
  if (is_local(&s->peer)) {
    /* The three packets of the handshake. */
    clocks[NOW] += 3 * LOCAL_NS;
    result = ask_about(TO_CONNECT, s, &s->own, &s->peer);
  }
  struct sock *listener = result > 0 ? sock_with(result >> 16) : NULL;
  if (result < 0) on_opened(s, (int)-result);
  else if (listener) {
    s->own.port = (uint16_t)result;
    append(&listener->waiting, &s->id, sizeof s->id);
    admit(listener);
  } else {
    struct address both[] = {s->own, s->peer};
    s->remote = true;
    ask_for_frames(t, CONNECT, s->id);
    tell(CONNECT, s->id, 0, both, sizeof both);
    tell_settings(s);
  }
}

void on_connect(struct thread *t, struct sock *s) {
  struct process *p = &processes[t->process];
  sa_family_t family;
  if (s->family == AF_NETLINK) { answer(t, 0); return; }
  if (s->type == SOCK_DGRAM) { connect_datagrams(t, s); return; }
  bool waits = may_wait(p, s->fd);
  if (!read_memory(p, t->regs.rsi, &family, sizeof family)) { answer(t, -EFAULT); return; }
  if (family == AF_UNSPEC && s->stage != LISTENING) { /* dissolves the connection */
    if (s->stage != FRESH) { start_over(s); hang_up(s); wake_waiters(s); }
    answer(t, 0);
  } else if (s->stage == CONNECTING && !waits) answer(t, -EALREADY);
  else if (s->unconfirmed) continue_connect(t, s);
  else if (s->stage != FRESH) answer(t, -EISCONN);
  else if (s->watched) renew(t, s);
  else {
    int error = read_target(p, s, t->regs.rsi, t->regs.rdx, &s->peer);
    if (!error && is_multicast(&s->peer)) error = -ENETUNREACH;
    if (error) { answer(t, error); return; }
    if (!waits) set_writable(s, false); /* even if it opens at once: edge-triggered epoll needs a change */
    begin_connect(t, s);
    if (s->stage == CONNECTING) set_writable(s, false);
    if (waits) continue_connect(t, s);
    else answer(t, -EINPROGRESS);
  }
}

void on_opened(struct sock *s, int error) {
  if (error) { break_connection(s, error); return; }
  set_writable(s, true);
  s->stage = OPEN;
  allow_shortcuts(s);
  wake_waiters(s);
}

/* -- ending ------------------------------------------------------------------------------- */

/* Ends a connection with an error. The program can still read what has arrived before. */
void break_connection(struct sock *s, int error) {
  if (s->stage != OPEN && s->stage != CONNECTING) return;
  s->error = error == ECONNRESET && s->got_end && !s->shut_write ? EPIPE : error;
  s->stage = BROKEN;
  if (s->partner) s->partner->partner = NULL;
  s->partner = NULL;
  consume(&s->out, s->out.size);
  unmark(s);
  set_writable(s, true);
  deliver(s);
}

void on_shutdown(struct thread *t, struct sock *s) {
  int how = (int)t->regs.rsi;
  bool connected = s->stage == OPEN && !is_finished(s);
  if (how < SHUT_RD || how > SHUT_RDWR) { answer(t, -EINVAL); return; }
  answer(t, connected || s->stage == LISTENING || s->stage == CONNECTING ? 0 : -ENOTCONN);
  if (s->stage == CONNECTING) {
    disconnect(s, true);
    break_connection(s, ECONNRESET);
  } else if (s->stage == LISTENING && how != SHUT_WR) {
    release_port(s);
    stop_listening(s);
    stop_ringing(s);
    hang_up(s);
  } else if (connected || s->type == SOCK_DGRAM) { /* Linux shuts down an unconnected UDP socket in spite of the error */
    bool ends = how != SHUT_RD && !s->shut_write && s->type == SOCK_STREAM;
    int outer = outer_end(s);
    s->shut_read |= how != SHUT_WR;
    s->shut_write |= how != SHUT_RD;
    unmark(s);
    if (ends) { set_writable(s, true); send_end(s); }
    watch(s, outer);
    shutdown(outer, how);
    close(outer);
    changes++;
  }
  wake_waiters(s);
}

/* Ends a socket that has no descriptor any more. With `unread` bytes, that resets its connection. */
void close_socket(struct sock *s, bool unread) {
  const struct linger *linger = &s->settings.linger;
  if (s->stage == LISTENING) stop_listening(s);
  else disconnect(s, unread || (linger->l_onoff && !linger->l_linger));
  release_port(s);
  discard(s);
}
