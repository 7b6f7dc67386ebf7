/* The data of TCP connections: reads and writes of the program, and messages of the simulated network. */
#include "sockets.h"
#include <stddef.h>
#include <sys/stat.h>

#define REMOTE_BUFFER 212992  /* the simulated connection has a window besides */
#define LOCAL_BUFFER 2626560  /* as Linux gives to connections on the loopback interface */

enum { ENDS_URGENT = 1, STALLS = 2 }; /* details of SENT */

static char buffer[1 << 18];
static struct bytes with_news, with_rest; /* ids */

static size_t least(size_t a, size_t b) { return a < b ? a : b; }

/* -- sending ------------------------------------------------------------------------------ */

static size_t capacity_of(const struct sock *s) {
  if (s->settings.send_buffer_set) return (size_t)s->settings.values[SEND_BUFFER];
  return s->remote ? REMOTE_BUFFER : LOCAL_BUFFER;
}

static size_t room_of(const struct sock *s) {
  size_t used = s->partner ? s->partner->in.size : s->unsent;
  return capacity_of(s) - least(used, capacity_of(s));
}

/* Lets a program in Go read and write an open connection without a stop, if it does not wait for that. */
void allow_shortcuts(struct sock *s) {
  struct process *p = &processes[s->process];
  if (!p->go || !p->up || s->stage != OPEN || s->fd < 0 || s->fd >= KNOWN_FILES || p->socks[s->fd] != s->id || may_wait(p, s->fd)) return;
  mark(p, s->fd, false, !s->shut_read);
  /* A shortcut always succeeds, so it is only for writes that certainly do. */
  mark(p, s->fd, true, !s->shut_write && !s->filler && !s->settings.send_buffer_set && (s->remote || s->partner));
}

static void update_room(struct sock *s) {
  if (s->stage != OPEN || s->shut_write) return;
  bool writable = room_of(s) >= capacity_of(s) / 4;
  set_writable(s, writable);
  if (writable) wake_waiters(s);
  else unmark(s);
}

void note_news(struct sock *s) {
  if (!s->has_news) append(&with_news, &s->id, sizeof s->id);
  s->has_news = true;
}

static void tell_data(struct sock *s, bool urgent) {
  if (s->out.size) tell(SENT, s->id, (urgent ? ENDS_URGENT : 0) | (room_of(s) < capacity_of(s) / 4 ? STALLS : 0), s->out.data, s->out.size);
  consume(&s->out, s->out.size);
}

/* Tells the world what the program has written and set since the last time. */
void tell_news(struct sock *s) {
  const int *values = s->settings.values;
  int32_t timeouts[] = {values[KEEPALIVE] ? values[KEEP_IDLE] : 0, values[KEEP_INTERVAL], values[KEEP_COUNT], values[USER_TIMEOUT], values[CONNECT_RETRIES]};
  if (s->new_settings && s->remote) tell(TIMEOUTS, s->id, 0, timeouts, sizeof timeouts);
  s->new_settings = false;
  tell_data(s, false);
}

static void receive_bytes(struct sock *s, const void *data, size_t size, bool urgent) {
  if (s->shut_read && s->shut_write) { /* nobody will read it */
    disconnect(s, true);
    break_connection(s, ECONNRESET);
    return;
  }
  append(&s->in, data, size);
  if (urgent) s->urgent = s->in.size;
  deliver(s);
}

/* Sends bytes, of which the last one may be urgent. */
void send_bytes(struct sock *s, const void *data, size_t size, bool urgent) {
  if (s->remote) {
    append(&s->out, data, size);
    s->unsent += size;
    if (urgent) tell_data(s, true);
    note_news(s);
  } else {
    clocks[NOW] += LOCAL_NS + (int64_t)size / 8;
    if (s->partner) receive_bytes(s->partner, data, size, urgent);
    else break_connection(s, ECONNRESET); /* the other side has closed, and answers with a reset */
  }
  if (room_of(s) < capacity_of(s) / 4) update_room(s);
}

void send_end(struct sock *s) {
  if (s->remote) {
    tell_news(s);
    tell(ENDED, s->id, 0, NULL, 0);
  } else if (s->partner) {
    s->partner->got_end = true;
    deliver(s->partner);
  }
}

/* Takes what the program has written without a stop. */
void take_written(struct process *p, int fd, const char *data, size_t size) {
  struct sock *s = sock_at(p, fd);
  if (s && s->stage == OPEN && size) send_bytes(s, data, size, false);
}

/* Returns the number of bytes that a call can send now. If that is 0, the call has ended or waits. */
size_t room_to_send(struct thread *t, struct sock *s, int flags) {
  bool ended = s->shut_write || (s->stage != OPEN && s->stage != CONNECTING);
  size_t room = ended || s->stage == CONNECTING ? 0 : room_of(s);
  if (room) return least(room, sizeof buffer);
  if (!s->filler) update_room(s); /* SO_SNDBUF may have been lowered */
  if (!ended) wait_for_socket(t, s, !(flags & MSG_DONTWAIT), s->settings.send_timeout);
  else if (t->done) answer(t, (long)t->done);
  else {
    int error = take_error(s);
    if (error && error != EPIPE) answer(t, -error);
    else broken_pipe(t, flags);
  }
  return 0;
}

static void send_file(struct thread *t, struct sock *s) {
  struct process *p = &processes[t->process];
  struct user_regs_struct *r = &t->regs;
  struct stat about;
  int file = borrow(p, (int)r->rsi);
  if (file < 0) { end_socket_wait(t, EBADF); return; }
  bool usable = !fstat(file, &about) && (S_ISREG(about.st_mode) || S_ISCHR(about.st_mode));
  if (!usable) end_socket_wait(t, EINVAL);
  for (size_t room; usable && (room = room_to_send(t, s, 0));) {
    off_t offset = 0;
    if (r->rdx && !read_memory(p, r->rdx, &offset, sizeof offset)) { end_socket_wait(t, EFAULT); break; }
    room = least(room, r->r10 - t->done);
    ssize_t size = r->rdx ? pread(file, buffer, room, offset) : read(file, buffer, room);
    if (size <= 0) { end_socket_wait(t, size ? errno : 0); break; }
    offset += size;
    if (r->rdx) write_result(t, r->rdx, &offset, sizeof offset);
    t->done += (size_t)size;
    send_bytes(s, buffer, (size_t)size, false);
  }
  close(file);
}

/* Ends a transfer. sendmmsg and recvmmsg handle one message of a connection, and return that number. */
static void finish_transfer(struct thread *t, const struct transfer *transfer) {
  uint32_t size = (uint32_t)t->done;
  bool counts = t->regs.orig_rax == SYS_sendmmsg || t->regs.orig_rax == SYS_recvmmsg;
  if (counts) write_result(t, transfer->header + offsetof(struct mmsghdr, msg_len), &size, sizeof size);
  answer(t, counts ? 1 : (long)t->done);
}

void send_stream(struct thread *t, struct sock *s) {
  struct transfer transfer;
  if (t->regs.orig_rax == SYS_sendfile) { send_file(t, s); return; }
  int error = read_transfer(t, 0, &transfer);
  if (error || transfer.flags & MSG_FASTOPEN) { answer(t, error ? error : -EOPNOTSUPP); return; }
  if (t->regs.orig_rax == SYS_write && t->state != PARKED) shorten(t);
  if (!transfer.size && s->stage == OPEN && !s->shut_write) { finish_transfer(t, &transfer); return; }
  for (size_t size; (size = room_to_send(t, s, transfer.flags));) {
    size = least(size, transfer.size - t->done);
    if (!copy_from_program(t, &transfer, t->done, buffer, size)) { end_socket_wait(t, EFAULT); return; }
    bool last = (t->done += size) == transfer.size;
    if (size) send_bytes(s, buffer, size, last && transfer.flags & MSG_OOB);
    if (last || t->regs.orig_rax == SYS_sendmmsg) {
      finish_transfer(t, &transfer);
      allow_shortcuts(s);
      return;
    }
  }
}

/* -- receiving ---------------------------------------------------------------------------- */

/* Lets the sender go on after bytes have left `in`. */
static void offer_room(struct sock *s) {
  changes++;
  if (s->partner && s->partner->filler) update_room(s->partner);
  if (!s->in.size && s->full) { s->full = false; tell(DRAINED, s->id, 0, NULL, 0); }
}

/* Writes received bytes to the kernel, as far as they fit; returns whether any did. */
static bool top_up(struct sock *s) {
  size_t before = s->in.size;
  while (s->in.size && s->inner >= 0) {
    size_t size = s->urgent > 1 ? s->urgent - 1 : s->urgent ? 1 : s->in.size;
    ssize_t sent = send(s->inner, s->in.data, size, MSG_DONTWAIT | MSG_NOSIGNAL | (s->urgent == 1 ? MSG_OOB : 0));
    if (sent < 0 && errno == EOPNOTSUPP && s->urgent) { s->urgent = 0; continue; } /* before Linux 5.15 */
    if (sent < 0) break; /* if it is closed, the rest counts as unread */
    consume(&s->in, (size_t)sent);
    if (s->urgent) s->urgent -= (size_t)sent;
  }
  if (s->in.size == before) return false;
  offer_room(s);
  return true;
}

/* Lets the program see what has arrived: data, and then the end or the error. */
void deliver(struct sock *s) {
  if (!s->inode) return; /* not accepted yet */
  top_up(s);
  wake_waiters(s);
  if (s->in.size) {
    if (!s->has_rest) append(&with_rest, &s->id, sizeof s->id);
    s->has_rest = true;
  } else if (s->stage == BROKEN) hang_up(s);
  else if (s->got_end && !s->gave_end) {
    s->gave_end = true;
    changes++;
    shutdown(s->inner, SHUT_WR);
  }
}

/* Receives from the kernel. Returns the size; 0 at the end, also that by an error; -1 if nothing is there. */
ssize_t take_bytes(struct sock *s, void *to, size_t size, int flags) {
  int outer = outer_end(s);
  if (s->in.size && top_up(s) && !s->in.size) deliver(s);
  ssize_t received = recv(outer, to, size, flags | MSG_DONTWAIT);
  bool empty = received < 0 && errno == EAGAIN;
  close(outer);
  if (s->shut_read && s->in.size && received >= 0) { /* TCP still receives after SHUT_RD, but the pair does not */
    size_t more = least(size - (size_t)received, s->in.size);
    memcpy((char *)to + received, s->in.data, more);
    received += (ssize_t)more;
    if (flags & MSG_PEEK) return received;
    consume(&s->in, more);
    s->urgent -= least(more, s->urgent);
    offer_room(s);
    deliver(s);
  }
  return received >= 0 ? received : empty && s->stage != BROKEN ? -1 : 0;
}

/* Ends a read at the end of the stream. */
void receive_end(struct thread *t, struct sock *s) { end_socket_wait(t, t->done || s->got_end ? 0 : take_error(s)); }

/* A connection gives neither an address nor ancillary data. */
static void clear_details(struct thread *t, const struct transfer *transfer) {
  struct process *p = &processes[t->process];
  struct msghdr header;
  uint32_t none = 0;
  if (transfer->header) {
    read_memory(p, transfer->header, &header, sizeof header);
    header.msg_controllen = header.msg_namelen = (socklen_t)(header.msg_flags = 0);
    write_result(t, transfer->header, &header, sizeof header);
  } else if (transfer->name) write_result(t, transfer->name_size, &none, sizeof none);
}

static int receive_flags(const struct user_regs_struct *r) {
  if (r->orig_rax == SYS_preadv2 && r->r9 & RWF_NOWAIT) return MSG_DONTWAIT;
  return r->orig_rax == SYS_recvmsg ? (int)r->rdx : r->orig_rax == SYS_recvfrom || r->orig_rax == SYS_recvmmsg ? (int)r->r10 : 0;
}

/* Handles a read of a connection; one that does not wait is mostly left to the kernel. */
void receive_stream(struct thread *t, struct sock *s) {
  struct transfer transfer;
  int flags = receive_flags(&t->regs);
  bool waits = !(flags & MSG_DONTWAIT) && may_wait(&processes[t->process], s->fd);
  if (flags & MSG_ERRQUEUE) { answer(t, -EAGAIN); return; }
  if (s->stage == FRESH || s->stage == LISTENING) { end_socket_wait(t, ENOTCONN); return; }
  if (t->state != PARKED && (flags & MSG_OOB || (!waits && s->stage == OPEN && !s->in.size && !(flags & MSG_TRUNC)))) {
    if (t->regs.orig_rax == SYS_read) { shorten(t); allow_shortcuts(s); }
    return;
  }
  int error = read_transfer(t, 0, &transfer);
  if (error || !transfer.size) { answer(t, error); return; }
  size_t enough = flags & MSG_WAITALL ? transfer.size : least((size_t)s->settings.values[LOW_WATER], transfer.size);
  for (;;) {
    if (flags & MSG_PEEK) t->done = 0;
    ssize_t size = take_bytes(s, buffer, least(transfer.size - t->done, sizeof buffer), flags & MSG_PEEK);
    if (size > 0 && !(flags & MSG_TRUNC) && !copy_to_program(t, &transfer, t->done, buffer, (size_t)size)) { end_socket_wait(t, EFAULT); return; }
    if (size >= 0) clear_details(t, &transfer);
    if (!size) { receive_end(t, s); return; }
    if (size > 0 && (t->done += (size_t)size) >= enough) break;
    if (size > 0 && flags & MSG_PEEK && (s->got_end || s->in.size || s->stage == BROKEN)) break;
    if (size < 0 || flags & MSG_PEEK) { wait_for_socket(t, s, waits, s->settings.receive_timeout); return; }
  }
  finish_transfer(t, &transfer);
}

/* -- the simulated network ---------------------------------------------------------------- */

/* Tells the world what the program has written, one message for each connection. */
void pump(void) {
  if (sockets_used) notice_closes();
  while (with_news.size) {
    struct sock *s = next_in(&with_news);
    if (s) { s->has_news = false; tell_news(s); }
  }
}

/* Gives the program what has not fitted into the kernel before; returns whether anything has changed. */
bool fill(void) {
  bool any = (sockets_used || shares) && notice_closes();
  for (size_t left = with_rest.size / sizeof(int64_t); left; left--) {
    struct sock *s = next_in(&with_rest);
    if (!s) continue;
    if (top_up(s)) {
      any = true;
      s->has_rest = false;
      deliver(s);
    } else if ((s->has_rest = s->in.size)) {
      append(&with_rest, &s->id, sizeof s->id);
      if (s->remote && !s->full) { s->full = true; tell(FULL, s->id, 0, NULL, 0); }
    }
  }
  return continue_socket_calls() || any;
}

void on_network(const struct message *m, const char *data) {
  struct sock *s = sock_with(m->a);
  const struct address *addresses = (const void *)data;
  size_t size = m->size - sizeof *m;
  if (m->kind == INCOMING) on_incoming(s, m->b, &addresses[0], &addresses[1]);
  else if (!s) return; /* the program has closed it */
  else if (m->kind == DATAGRAM) queue_datagram(s, (const void *)data, data + sizeof(struct datagram), size - sizeof(struct datagram));
  else if (s->type == SOCK_DGRAM) refuse_datagram(s);
  else if (!s->remote) return;
  else switch (m->kind) {
    case OPENED:
      s->own.port = addresses->port;
      on_opened(s, (int)m->b);
      break;
    case DATA: receive_bytes(s, data, size, m->b); break;
    case END: s->got_end = true; deliver(s); break;
    case RESET: break_connection(s, (int)m->b); break;
    case ROOM:
      s->unsent -= least((size_t)m->b, s->unsent);
      if (s->filler) update_room(s);
      break;
  }
  continue_socket_calls();
}
