/* UDP: the datagrams that a program sends and receives, with their ancillary data. */
#include "sockets.h"
#include <stddef.h>

#define MOST_BYTES 65507  /* over IPv4; IPv6 has room for 20 more */
#define OVERHEAD 768      /* of each datagram in the receive buffer, as on Linux */

/* A datagram in the queue of a socket; its data follow. */
struct queued { struct datagram header; int64_t wall_ns; size_t size; };

static bool is_broadcast(const struct address *address) {
  struct address host = host_address();
  uint32_t ip = address->ip.s6_addr32[3];
  return is_ipv4(address) && (ip == INADDR_BROADCAST || ip == (host.ip.s6_addr32[3] | htonl(0xffff)) || ip == htonl(0x7fffffff));
}

void connect_datagrams(struct thread *t, struct sock *s) {
  struct process *p = &processes[t->process];
  struct address peer = {0}, own = s->own;
  sa_family_t family;
  if (!read_memory(p, t->regs.rsi, &family, sizeof family)) { answer(t, -EFAULT); return; }
  int64_t result = family == AF_UNSPEC ? 0 : read_target(p, s, t->regs.rsi, t->regs.rdx, &peer);
  if (!result && is_broadcast(&peer) && !s->settings.values[BROADCAST]) result = -EACCES;
  if (!s->named) own.ip = any_address(s->family).ip;
  if (!result && (s->bound || family != AF_UNSPEC)) result = ask_about(TO_ASSOCIATE, s, &own, &peer);
  if (result > 0) {
    s->bound = true;
    s->own = family == AF_UNSPEC ? own : source_for(s, &peer);
    s->own.port = (uint16_t)result;
    s->peer = peer;
    s->stage = family == AF_UNSPEC ? FRESH : OPEN;
  }
  answer(t, result < 0 ? result : 0);
}

/* -- sending ------------------------------------------------------------------------------ */

/* Applies one item of ancillary data to a datagram; returns 0 or a negative error. */
static int apply_control(const struct cmsghdr *item, struct datagram *header) {
  size_t size = item->cmsg_len - CMSG_LEN(0);
  bool ipv4 = item->cmsg_level == IPPROTO_IP;
  struct address source;
  int value = 0;
  if (item->cmsg_level == IPPROTO_UDP) return -EINVAL; /* UDP_SEGMENT, which setsockopt refuses too */
  if (!ipv4 && item->cmsg_level != IPPROTO_IPV6) return 0;
  if (item->cmsg_type == (ipv4 ? IP_PKTINFO : IPV6_PKTINFO)) {
    if (size < (ipv4 ? sizeof(struct in_pktinfo) : sizeof(struct in6_pktinfo))) return -EINVAL;
    source = ipv4 ? from_ipv4(((struct in_pktinfo *)CMSG_DATA(item))->ipi_spec_dst) : (struct address){.ip = ((struct in6_pktinfo *)CMSG_DATA(item))->ipi6_addr};
    if (is_local(&source)) header->from.ip = source.ip;
    return 0;
  }
  if (size != sizeof value && !(ipv4 && item->cmsg_type == IP_TOS && size == 1)) return -EINVAL;
  memcpy(&value, CMSG_DATA(item), size);
  if (value < -1 || value > 255) return -EINVAL;
  if (value < 0) return 0;
  if (item->cmsg_type == (ipv4 ? IP_TTL : IPV6_HOPLIMIT)) header->hops = (uint8_t)value;
  else if (item->cmsg_type == (ipv4 ? IP_TOS : IPV6_TCLASS)) header->traffic_class = (uint8_t)value;
  return 0;
}

static int read_control(struct process *p, const struct transfer *transfer, struct datagram *header) {
  uint64_t control[256];
  struct msghdr message = {.msg_control = control, .msg_controllen = transfer->control_size};
  if (!transfer->control_size) return 0;
  if (transfer->control_size > sizeof control) return -ENOBUFS;
  if (!read_memory(p, transfer->control, control, transfer->control_size)) return -EFAULT;
  for (struct cmsghdr *item = CMSG_FIRSTHDR(&message); item; item = CMSG_NXTHDR(&message, item)) {
    size_t left = transfer->control_size - (size_t)((char *)item - (char *)control);
    int error = item->cmsg_len < CMSG_LEN(0) || item->cmsg_len > left ? -EINVAL : apply_control(item, header);
    if (error) return error;
  }
  return 0;
}

static int make_header(struct process *p, struct sock *s, const struct transfer *transfer, struct datagram *header) {
  const int *values = s->settings.values;
  int error = 0;
  *header = (struct datagram){.to = s->peer};
  if (transfer->name && transfer->name_size) error = read_target(p, s, transfer->name, transfer->name_size, &header->to);
  else if (s->stage != OPEN) error = -EDESTADDRREQ;
  if (!error && !header->to.port) error = -EINVAL;
  if (!error && is_broadcast(&header->to) && !values[BROADCAST]) error = -EACCES;
  if (!error && !s->bound) error = bind_any_port(s);
  if (error) return error;
  bool ipv4 = is_ipv4(&header->to), multicast = is_multicast(&header->to);
  header->from = source_for(s, &header->to);
  header->hops = (uint8_t)values[multicast ? (ipv4 ? MULTICAST_TTL : MULTICAST_HOPS) : ipv4 ? TTL : HOPS];
  header->traffic_class = (uint8_t)values[ipv4 ? TOS : TRAFFIC_CLASS];
  header->loops = !multicast || values[ipv4 ? MULTICAST_LOOP : MULTICAST_LOOP6];
  if (multicast && ipv4 && s->settings.multicast_source.s_addr) header->from.ip = from_ipv4(s->settings.multicast_source).ip;
  if (multicast && !ipv4 && values[MULTICAST_DEVICE6] == LOOPBACK_DEVICE) header->from.ip = in6addr_loopback;
  return read_control(p, transfer, header);
}

/* Sends the datagram in `out`, which begins with its header, if there is one. */
void send_corked(struct sock *s) {
  struct datagram header;
  int64_t result = 0; /* the id of a socket of this program, or a negative error */
  if (!s->out.size) return;
  memcpy(&header, s->out.data, sizeof header);
  if (is_local(&header.to) && !is_broadcast(&header.to)) {
    clocks[NOW] += LOCAL_NS;
    result = ask_about(TO_DELIVER, s, &header.from, &header.to);
  }
  struct sock *receiver = result > 0 ? sock_with(result) : NULL;
  if (receiver) queue_datagram(receiver, &header, s->out.data + sizeof header, s->out.size - sizeof header);
  else if (result >= 0) tell(SEND_TO, s->id, 0, s->out.data, s->out.size);
  else if (header.to.port == s->peer.port && IN6_ARE_ADDR_EQUAL(&header.to.ip, &s->peer.ip)) refuse_datagram(s);
  consume(&s->out, s->out.size);
}

/* Sends a datagram, or with MSG_MORE a part of one; returns its size or a negative error. */
static long send_one(struct thread *t, struct sock *s, const struct transfer *transfer) {
  static char data[MOST_BYTES + 20];
  struct datagram header;
  size_t earlier = s->out.size ? s->out.size - sizeof header : 0;
  int error = 0;
  if (transfer->flags & MSG_OOB) return -EOPNOTSUPP;
  if (transfer->size > sizeof data) return -EMSGSIZE;
  if (!copy_from_program(t, transfer, 0, data, transfer->size)) return -EFAULT;
  if (s->family == AF_NETLINK) { answer_netlink(s, data, transfer->size); return (long)transfer->size; }
  if (s->out.size) memcpy(&header, s->out.data, sizeof header);
  else if ((error = make_header(&processes[t->process], s, transfer, &header))) return error;
  if (earlier + transfer->size > (is_ipv4(&header.to) ? MOST_BYTES : sizeof data)) return -EMSGSIZE;
  if ((error = take_error(s))) return -error;
  if (s->shut_write) return -EPIPE;
  if (!s->out.size) append(&s->out, &header, sizeof header);
  append(&s->out, data, transfer->size);
  ask_for_frames(t, SEND_TO, s->id);
  if (!(transfer->flags & MSG_MORE) && !s->settings.values[CORK]) send_corked(s);
  return (long)transfer->size;
}

/* Notes the size of a message of sendmmsg or recvmmsg. */
static void count_message(struct thread *t, const struct transfer *transfer, long size) {
  uint32_t length = (uint32_t)size;
  write_result(t, transfer->header + offsetof(struct mmsghdr, msg_len), &length, sizeof length);
  t->done++;
}

void send_datagrams(struct thread *t, struct sock *s) {
  struct transfer transfer;
  bool several = t->regs.orig_rax == SYS_sendmmsg;
  while (!several || (t->done < (uint32_t)t->regs.rdx && t->done < 1024)) {
    long result = read_transfer(t, t->done, &transfer);
    if (!result) result = send_one(t, s, &transfer);
    if (result < 0) { end_socket_wait(t, (int)-result); return; }
    if (!several) { answer(t, result); return; }
    count_message(t, &transfer, result);
  }
  answer(t, (long)t->done);
}

/* -- receiving ---------------------------------------------------------------------------- */

/* Puts a datagram into the queue of a socket; it is lost if the receive buffer is full. */
void queue_datagram(struct sock *s, const struct datagram *header, const void *data, size_t size) {
  struct queued queued = {*header, clocks[NOW] + clocks[OFFSET], size};
  if (s->in.size + (size_t)s->pending * OVERHEAD > (size_t)s->settings.values[RECEIVE_BUFFER]) return;
  append(&s->in, &queued, sizeof queued);
  append(&s->in, data, size);
  s->pending++;
  ring(s);
  wake_waiters(s);
}

/* Handles the news that nothing has received a datagram. Linux reports that only to connected sockets. */
void refuse_datagram(struct sock *s) {
  if (s->stage != OPEN) return;
  s->error = ECONNREFUSED;
  ring(s);
  wake_waiters(s);
}

int next_datagram_size(const struct sock *s) {
  struct queued queued = {0};
  if (s->pending) memcpy(&queued, s->in.data, sizeof queued);
  return (int)queued.size;
}

struct control { char data[512]; size_t size, room; int flags; };

/* Adds an item of ancillary data, truncated as Linux does if it does not fit. */
static void add_control(struct control *control, int level, int type, const void *data, size_t size) {
  size_t left = control->room - control->size;
  struct cmsghdr item = {CMSG_LEN(size) < left ? CMSG_LEN(size) : left, level, type};
  if (CMSG_LEN(size) > left) control->flags |= MSG_CTRUNC;
  if (left < sizeof item) return;
  memcpy(control->data + control->size, &item, sizeof item);
  memcpy(control->data + control->size + sizeof item, data, item.cmsg_len - sizeof item);
  control->size += CMSG_SPACE(size) < left ? CMSG_SPACE(size) : left;
}

static void describe(const struct sock *s, const struct queued *queued, struct control *control) {
  const int *values = s->settings.values;
  const struct datagram *header = &queued->header;
  int hops = header->hops, traffic_class = header->traffic_class;
  int device = is_local(&header->from) && (is_loopback(&header->from) || is_local(&header->to)) ? LOOPBACK_DEVICE : ETHERNET_DEVICE;
  int64_t time[2] = {queued->wall_ns / SECOND, queued->wall_ns % SECOND / (values[TIMESTAMP_NS] ? 1 : 1000)};
  struct in6_pktinfo target6 = {header->to.ip, (unsigned)device};
  if (values[TIMESTAMP] || values[TIMESTAMP_NS]) add_control(control, SOL_SOCKET, values[TIMESTAMP_NS] ? SCM_TIMESTAMPNS : SCM_TIMESTAMP, time, sizeof time);
  if (values[TELLS_TARGET6]) add_control(control, IPPROTO_IPV6, IPV6_PKTINFO, &target6, sizeof target6);
  if (is_ipv4(&header->to)) {
    struct address local = is_local(&header->to) && !is_broadcast(&header->to) ? header->to : device == LOOPBACK_DEVICE ? header->from : host_address();
    struct in_pktinfo target = {device, {local.ip.s6_addr32[3]}, {header->to.ip.s6_addr32[3]}};
    if (values[TELLS_TARGET]) add_control(control, IPPROTO_IP, IP_PKTINFO, &target, sizeof target);
    if (values[TELLS_TTL]) add_control(control, IPPROTO_IP, IP_TTL, &hops, sizeof hops);
    if (values[TELLS_TOS]) add_control(control, IPPROTO_IP, IP_TOS, &header->traffic_class, 1);
    struct sockaddr_in whole = {AF_INET, htons(header->to.port), target.ipi_addr, {0}};
    if (values[TELLS_PORT]) add_control(control, IPPROTO_IP, IP_ORIGDSTADDR, &whole, sizeof whole);
  } else {
    struct sockaddr_in6 whole = {AF_INET6, htons(header->to.port), 0, header->to.ip, 0};
    if (values[TELLS_PORT6]) add_control(control, IPPROTO_IPV6, IPV6_ORIGDSTADDR, &whole, sizeof whole);
    if (values[TELLS_HOPS]) add_control(control, IPPROTO_IPV6, IPV6_HOPLIMIT, &hops, sizeof hops);
    if (values[TELLS_TRAFFIC_CLASS]) add_control(control, IPPROTO_IPV6, IPV6_TCLASS, &traffic_class, sizeof traffic_class);
  }
}

static void write_details(struct thread *t, const struct sock *s, const struct transfer *transfer, const struct queued *queued) {
  struct control control = {.room = transfer->control ? transfer->control_size : 0, .flags = queued->size > transfer->size ? MSG_TRUNC : 0};
  uint64_t size_at = transfer->header ? transfer->header + offsetof(struct msghdr, msg_namelen) : transfer->name_size;
  if (transfer->name) t->bad_address |= !write_address(&processes[t->process], s, &queued->header.from, transfer->name, size_at);
  if (!transfer->header) return;
  if (control.room > sizeof control.data) control.room = sizeof control.data;
  if (s->family != AF_NETLINK) describe(s, queued, &control);
  /* Linux drops ancillary data that it cannot write, and delivers the datagram. */
  if (control.size && !write_memory(&processes[t->process], transfer->control, control.data, control.size)) control.size = 0;
  write_result(t, transfer->header + offsetof(struct msghdr, msg_controllen), &control.size, sizeof control.size);
  write_result(t, transfer->header + offsetof(struct msghdr, msg_flags), &control.flags, sizeof control.flags);
}

/* Gives the program the first datagram; returns the result of its call. */
static long receive_one(struct thread *t, struct sock *s, const struct transfer *transfer) {
  struct queued queued;
  memcpy(&queued, s->in.data, sizeof queued);
  size_t size = queued.size < transfer->size ? queued.size : transfer->size;
  bool copied = copy_to_program(t, transfer, 0, s->in.data + sizeof queued, size);
  write_details(t, s, transfer, &queued);
  if (!(transfer->flags & MSG_PEEK)) {
    consume(&s->in, sizeof queued + queued.size);
    if (!--s->pending && !s->error) stop_ringing(s);
  }
  return !copied ? -EFAULT : (long)(transfer->flags & MSG_TRUNC ? queued.size : size);
}

void receive_datagrams(struct thread *t, struct sock *s) {
  struct transfer transfer;
  bool several = t->regs.orig_rax == SYS_recvmmsg;
  while (!several || t->done < (uint32_t)t->regs.rdx) {
    long result = read_transfer(t, t->done, &transfer);
    if (!result && !transfer.size && !transfer.header && t->regs.orig_rax != SYS_recvfrom) break; /* an empty read takes no datagram */
    if (!result && transfer.flags & MSG_ERRQUEUE) result = -EAGAIN;
    if (!result && !t->done) result = -take_error(s);
    if (!result && !s->pending) {
      bool waits = !(transfer.flags & MSG_DONTWAIT);
      if (t->done && (transfer.flags & MSG_WAITFORONE || t->regs.r8)) break; /* or it has a timeout */
      if (s->shut_read && waits && may_wait(&processes[t->process], s->fd)) break;
      wait_for_socket(t, s, waits, s->settings.receive_timeout);
      return;
    }
    if (!result) result = receive_one(t, s, &transfer);
    if (result < 0) { end_socket_wait(t, (int)-result); return; }
    if (!several) { answer(t, result); return; }
    count_message(t, &transfer, result);
  }
  answer(t, (long)t->done);
}
