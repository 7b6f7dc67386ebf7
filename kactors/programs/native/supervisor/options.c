/* The options of TCP and UDP sockets.
 *
 * They are kept here, not in a socket of the kernel: its defaults differ between machines, and some options act
 * on the machine's network. Options that concern only real networks are checked, and read back.
 */
#include "sockets.h"
#include <net/if.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>

#define MOST_BUFFER 4194304
#define SEGMENT 1448
#define FLAG 0, -1      /* in the place of the least and the greatest value */
#define ANY INT32_MIN, INT32_MAX

static const struct known { int level, name, initial, least, most; } known[OPTIONS] = {
  [REUSE_ADDRESS] = {SOL_SOCKET, SO_REUSEADDR, 0, FLAG},
  [REUSE_PORT] = {SOL_SOCKET, SO_REUSEPORT, 0, FLAG},
  [BROADCAST] = {SOL_SOCKET, SO_BROADCAST, 0, FLAG},
  [KEEPALIVE] = {SOL_SOCKET, SO_KEEPALIVE, 0, FLAG},
  [URGENT_INLINE] = {SOL_SOCKET, SO_OOBINLINE, 0, FLAG},
  [SEND_BUFFER] = {SOL_SOCKET, SO_SNDBUF, 212992, ANY},
  [RECEIVE_BUFFER] = {SOL_SOCKET, SO_RCVBUF, 212992, ANY},
  [LOW_WATER] = {SOL_SOCKET, SO_RCVLOWAT, 1, ANY},
  [TIMESTAMP] = {SOL_SOCKET, SO_TIMESTAMP, 0, FLAG},
  [TIMESTAMP_NS] = {SOL_SOCKET, SO_TIMESTAMPNS, 0, FLAG},
  [KEEP_IDLE] = {IPPROTO_TCP, TCP_KEEPIDLE, 7200, 1, 32767},
  [KEEP_INTERVAL] = {IPPROTO_TCP, TCP_KEEPINTVL, 75, 1, 32767},
  [KEEP_COUNT] = {IPPROTO_TCP, TCP_KEEPCNT, 9, 1, 127},
  [USER_TIMEOUT] = {IPPROTO_TCP, TCP_USER_TIMEOUT, 0, 0, INT32_MAX},
  [CONNECT_RETRIES] = {IPPROTO_TCP, TCP_SYNCNT, 6, 1, 127},
  [CORK] = {IPPROTO_UDP, UDP_CORK, 0, FLAG},
  [FREE_BIND] = {IPPROTO_IP, IP_FREEBIND, 0, FLAG},
  [FREE_BIND6] = {IPPROTO_IPV6, IPV6_FREEBIND, 0, FLAG},
  [ONLY_V6] = {IPPROTO_IPV6, IPV6_V6ONLY, 0, FLAG},
  [TTL] = {IPPROTO_IP, IP_TTL, 64, 1, 255},
  [HOPS] = {IPPROTO_IPV6, IPV6_UNICAST_HOPS, 64, 0, 255},
  [MULTICAST_TTL] = {IPPROTO_IP, IP_MULTICAST_TTL, 1, 0, 255},
  [MULTICAST_HOPS] = {IPPROTO_IPV6, IPV6_MULTICAST_HOPS, 1, 0, 255},
  [MULTICAST_LOOP] = {IPPROTO_IP, IP_MULTICAST_LOOP, 1, FLAG},
  [MULTICAST_LOOP6] = {IPPROTO_IPV6, IPV6_MULTICAST_LOOP, 1, FLAG},
  [TOS] = {IPPROTO_IP, IP_TOS, 0, ANY},
  [TRAFFIC_CLASS] = {IPPROTO_IPV6, IPV6_TCLASS, 0, 0, 255},
  [TELLS_TARGET] = {IPPROTO_IP, IP_PKTINFO, 0, FLAG},
  [TELLS_TARGET6] = {IPPROTO_IPV6, IPV6_RECVPKTINFO, 0, FLAG},
  [TELLS_TTL] = {IPPROTO_IP, IP_RECVTTL, 0, FLAG},
  [TELLS_HOPS] = {IPPROTO_IPV6, IPV6_RECVHOPLIMIT, 0, FLAG},
  [TELLS_TOS] = {IPPROTO_IP, IP_RECVTOS, 0, FLAG},
  [TELLS_TRAFFIC_CLASS] = {IPPROTO_IPV6, IPV6_RECVTCLASS, 0, FLAG},
  [TELLS_PORT] = {IPPROTO_IP, IP_RECVORIGDSTADDR, 0, FLAG},
  [TELLS_PORT6] = {IPPROTO_IPV6, IPV6_RECVORIGDSTADDR, 0, FLAG},
  [MULTICAST_DEVICE6] = {IPPROTO_IPV6, IPV6_MULTICAST_IF, 0, 0, ETHERNET_DEVICE},
  /* without effect */
  [FIRST_IGNORED] = {SOL_SOCKET, SO_DEBUG, 0, FLAG}, {SOL_SOCKET, SO_DONTROUTE, 0, FLAG}, {SOL_SOCKET, SO_NO_CHECK, 0, FLAG},
  {SOL_SOCKET, SO_PASSCRED, 0, FLAG}, {SOL_SOCKET, SO_RXQ_OVFL, 0, FLAG}, {SOL_SOCKET, SO_PRIORITY, 0, ANY},
  {SOL_SOCKET, SO_MARK, 0, ANY}, {SOL_SOCKET, SO_BUSY_POLL, 0, ANY}, {SOL_SOCKET, SO_INCOMING_CPU, -1, ANY},
  {SOL_SOCKET, SO_MAX_PACING_RATE, -1, ANY}, {SOL_SOCKET, SO_TIMESTAMPING, 0, ANY},
  {IPPROTO_TCP, TCP_NODELAY, 0, FLAG}, {IPPROTO_TCP, TCP_QUICKACK, 1, FLAG}, {IPPROTO_TCP, TCP_MAXSEG, 0, 0, 32767},
  {IPPROTO_TCP, TCP_LINGER2, 60, ANY}, {IPPROTO_TCP, TCP_DEFER_ACCEPT, 0, ANY}, {IPPROTO_TCP, TCP_WINDOW_CLAMP, 0, ANY},
  {IPPROTO_TCP, TCP_FASTOPEN, 0, 0, INT32_MAX}, {IPPROTO_TCP, TCP_FASTOPEN_CONNECT, 0, 0, 1},
  {IPPROTO_TCP, TCP_NOTSENT_LOWAT, 0, ANY}, {IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, 0, 0, 1}, {IPPROTO_TCP, TCP_SAVE_SYN, 0, 0, 2},
  {IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_WANT, 0, 5}, {IPPROTO_IP, IP_RECVERR, 0, FLAG}, {IPPROTO_IP, IP_RECVOPTS, 0, FLAG},
  {IPPROTO_IP, IP_RETOPTS, 0, FLAG}, {IPPROTO_IP, IP_TRANSPARENT, 0, FLAG}, {IPPROTO_IP, IP_MINTTL, 0, 0, 255},
  {IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 0, FLAG}, {IPPROTO_IP, IP_MULTICAST_ALL, 1, 0, 1}, {IPPROTO_IP, IP_UNICAST_IF, 0, ANY},
  {IPPROTO_IPV6, IPV6_MTU_DISCOVER, IPV6_PMTUDISC_WANT, 0, 5}, {IPPROTO_IPV6, IPV6_RECVERR, 0, FLAG}, {IPPROTO_IPV6, IPV6_DONTFRAG, 0, FLAG},
  {IPPROTO_IPV6, IPV6_MTU, 1500, ANY}, {IPPROTO_IPV6, IPV6_TRANSPARENT, 0, FLAG}, {IPPROTO_IPV6, IPV6_MINHOPCOUNT, 0, 0, 255},
  {IPPROTO_IPV6, IPV6_MULTICAST_ALL, 1, FLAG}, {IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, 0, ANY}, {IPPROTO_IPV6, IPV6_RECVPATHMTU, 0, FLAG},
  {IPPROTO_IPV6, IPV6_RECVRTHDR, 0, FLAG}, {IPPROTO_IPV6, IPV6_RECVHOPOPTS, 0, FLAG}, {IPPROTO_IPV6, IPV6_RECVDSTOPTS, 0, FLAG},
  {IPPROTO_IPV6, IPV6_UNICAST_IF, 0, ANY},
  {IPPROTO_TCP, TCP_CORK, 0, FLAG}, {IPPROTO_UDP, UDP_GRO, 0, FLAG},
};

void set_defaults(struct sock *s) {
  struct settings *settings = &s->settings;
  for (int i = 0; i < OPTIONS; i++) settings->values[i] = known[i].initial;
  settings->receive_timeout = settings->send_timeout = NEVER;
  strcpy(settings->congestion, "cubic");
  s->netlink_port = (uint32_t)s->id;
}

static bool has_level(const struct sock *s, int level) {
  if (level == SOL_SOCKET || s->family == AF_NETLINK) return level == SOL_SOCKET;
  return level == IPPROTO_IP || (level == IPPROTO_IPV6 && s->family == AF_INET6) || level == (s->type == SOCK_STREAM ? IPPROTO_TCP : IPPROTO_UDP);
}

static int index_of(int level, int name) {
  if (level == SOL_SOCKET && (name == SO_SNDBUFFORCE || name == SO_RCVBUFFORCE)) return name == SO_SNDBUFFORCE ? SEND_BUFFER : RECEIVE_BUFFER;
  for (int i = 0; i < OPTIONS && name; i++)
    if (known[i].level == level && known[i].name == name) return i;
  return -1;
}

/* The value of an option of any type. */
union value {
  int number;
  char text[16];
  struct timeval time;
  struct linger linger;
  struct ucred credentials;
  struct in_addr ip;
  struct ip_mreqn group;
  struct ipv6_mreq group6;
  struct group_req any_group;
  struct tcp_info info;
  uint64_t cookie;
};

#define KEY(level, name) ((level) << 16 | (name))

/* -- setting ------------------------------------------------------------------------------ */

/* Tells the world once of an option without effect; it knows which of them deserve a warning. */
static void report_ignored(int level, int name) {
  static bool reported[IPPROTO_IPV6 + 1][UINT8_MAX + 1];
  if (!reported[level][name]) tell(IGNORED_OPTION, level, name, NULL, 0);
  reported[level][name] = true;
}

static int set_number(struct sock *s, int option, int value) {
  const struct known *about = &known[option];
  if (about->most < about->least) value = !!value;
  else if (value == -1 && about->most == 255) value = about->initial;
  else if (value < about->least || value > about->most) return -EINVAL;
  switch (option) {
    case SEND_BUFFER: case RECEIVE_BUFFER: {
      int least = option == SEND_BUFFER ? 4608 : 2304;
      value = 2 * ((unsigned)value > MOST_BUFFER ? MOST_BUFFER : value);
      if (value < least) value = least;
      s->settings.send_buffer_set |= option == SEND_BUFFER;
      unmark(s);
      break;
    }
    case LOW_WATER: value = value < 0 ? INT32_MAX : value ? value : 1; break;
    case CORK: if (!value) send_corked(s); break;
    case TOS: value &= 255; break;
    case ONLY_V6: if (s->own.port) return -EINVAL; break;
    case URGENT_INLINE: {
      int outer = outer_end(s);
      if (outer >= 0) { setsockopt(outer, SOL_SOCKET, SO_OOBINLINE, &value, sizeof value); close(outer); }
      break;
    }
    case KEEPALIVE: case KEEP_IDLE: case KEEP_INTERVAL: case KEEP_COUNT: case USER_TIMEOUT:
      if (s->remote) { s->new_settings = true; note_news(s); }
      break;
  }
  if (option >= FIRST_IGNORED && value && value != about->initial) report_ignored(about->level, about->name);
  s->settings.values[option] = value;
  return 0;
}

/* Takes an option that the program has set without a stop. */
void take_option(struct process *p, int fd, int level, int name, int value) {
  struct sock *s = sock_at(p, fd);
  if (s) set_number(s, index_of(level, name), value);
}

static int set_timeout(int64_t *timeout, const struct timeval *time, size_t size) {
  if (size < sizeof *time) return -EINVAL;
  if (time->tv_usec < 0 || time->tv_usec >= 1000000) return -EDOM;
  int64_t parts[2] = {time->tv_sec, time->tv_usec * 1000};
  *timeout = time->tv_sec < 0 ? 0 : time->tv_sec || time->tv_usec ? as_ns(parts) : NEVER;
  return 0;
}

static int set_membership(struct sock *s, struct address group, bool joins) {
  struct address *groups = (void *)s->groups.data;
  size_t count = s->groups.size / sizeof group, index = 0;
  if (s->type == SOCK_STREAM) return -EPROTO;
  if (!is_multicast(&group)) return -EINVAL;
  while (index < count && !IN6_ARE_ADDR_EQUAL(&groups[index].ip, &group.ip)) index++;
  if (!joins && index == count) return -EADDRNOTAVAIL;
  /* Joining again is no error: programs join once on each interface. */
  if (joins) append(&s->groups, &group, sizeof group);
  else {
    groups[index] = groups[0];
    consume(&s->groups, sizeof group);
  }
  tell(GROUPS, s->id, 0, s->groups.data, s->groups.size);
  return 0;
}

static int set_multicast_source(struct sock *s, const union value *value, size_t size) {
  struct address source = from_ipv4(size < sizeof(struct ip_mreq) ? value->ip : value->group.imr_address);
  if (size < sizeof value->ip) return -EINVAL;
  if (value->group.imr_ifindex == LOOPBACK_DEVICE) source = loopback_address(true);
  if ((unsigned)value->group.imr_ifindex > ETHERNET_DEVICE || !(is_any(&source) || is_local(&source))) return -EADDRNOTAVAIL;
  s->settings.multicast_source.s_addr = source.ip.s6_addr32[3];
  return 0;
}

static int set_option(struct sock *s, int level, int name, union value *value, size_t size) {
  struct settings *settings = &s->settings;
  int option = index_of(level, name);
  if (level == SOL_NETLINK && s->family == AF_NETLINK) return 0;
  if (!has_level(s, level)) return -ENOPROTOOPT;
  if (option >= 0) return size < (level == IPPROTO_IP ? 1 : sizeof(int)) ? -EINVAL : set_number(s, option, value->number);
  switch (KEY(level, name)) {
    case KEY(SOL_SOCKET, SO_RCVTIMEO): return set_timeout(&settings->receive_timeout, &value->time, size);
    case KEY(SOL_SOCKET, SO_SNDTIMEO): return set_timeout(&settings->send_timeout, &value->time, size);
    case KEY(SOL_SOCKET, SO_LINGER):
      if (size < sizeof value->linger) return -EINVAL;
      settings->linger = (struct linger){!!value->linger.l_onoff, value->linger.l_linger};
      if (settings->linger.l_onoff && settings->linger.l_linger) report_ignored(level, name);
      return 0;
    case KEY(SOL_SOCKET, SO_BINDTODEVICE):
      value->text[IFNAMSIZ - 1] = 0;
      if (value->text[0] && !device_named(value->text)) return -ENODEV;
      settings->device = device_named(value->text);
      if (settings->device) report_ignored(level, name);
      return 0;
    case KEY(IPPROTO_TCP, TCP_CONGESTION):
      value->text[sizeof value->text - 1] = 0;
      if (strcmp(value->text, "cubic") && strcmp(value->text, "reno") && strcmp(value->text, "bbr")) return -ENOENT;
      strcpy(settings->congestion, value->text);
      report_ignored(level, name);
      return 0;
    case KEY(IPPROTO_TCP, TCP_ULP): return -ENOENT; /* so libraries encrypt by themselves */
    case KEY(IPPROTO_IP, IP_OPTIONS):
      if (size) report_ignored(level, name);
      return 0;
    case KEY(IPPROTO_IP, IP_MULTICAST_IF): return set_multicast_source(s, value, size);
    case KEY(IPPROTO_IP, IP_ADD_MEMBERSHIP): case KEY(IPPROTO_IP, IP_DROP_MEMBERSHIP):
      return size < sizeof(struct ip_mreq) ? -EINVAL : set_membership(s, from_ipv4(value->group.imr_multiaddr), name == IP_ADD_MEMBERSHIP);
    case KEY(IPPROTO_IPV6, IPV6_JOIN_GROUP): case KEY(IPPROTO_IPV6, IPV6_LEAVE_GROUP):
      return size < sizeof value->group6 ? -EINVAL : set_membership(s, (struct address){.ip = value->group6.ipv6mr_multiaddr}, name == IPV6_JOIN_GROUP);
    case KEY(IPPROTO_IP, MCAST_JOIN_GROUP): case KEY(IPPROTO_IP, MCAST_LEAVE_GROUP):
      return set_membership(s, from_ipv4(((struct sockaddr_in *)&value->any_group.gr_group)->sin_addr), name == MCAST_JOIN_GROUP);
    case KEY(IPPROTO_IPV6, MCAST_JOIN_GROUP): case KEY(IPPROTO_IPV6, MCAST_LEAVE_GROUP):
      return set_membership(s, (struct address){.ip = ((struct sockaddr_in6 *)&value->any_group.gr_group)->sin6_addr}, name == MCAST_JOIN_GROUP);
    default: return -ENOPROTOOPT;
  }
}

void on_set_option(struct thread *t, struct sock *s) {
  struct user_regs_struct *r = &t->regs;
  union value value;
  int size = (int)r->r8;
  if (size < 0 || (size && !r->r10)) { answer(t, size < 0 ? -EINVAL : -EFAULT); return; }
  memset(&value, 0, sizeof value);
  if (!read_memory(&processes[t->process], r->r10, &value, (size_t)size < sizeof value ? (size_t)size : sizeof value)) { answer(t, -EFAULT); return; }
  answer(t, set_option(s, (int)r->rsi, (int)r->rdx, &value, (size_t)size));
}

/* -- getting ------------------------------------------------------------------------------ */

static int get_timeout(int64_t timeout, union value *value) {
  if (timeout != NEVER) value->time = (struct timeval){timeout / SECOND, timeout % SECOND / 1000};
  return sizeof value->time;
}

/* Returns the state of a socket in the terms of TCP, which Linux also uses for UDP. */
uint8_t state_of(const struct sock *s) {
  static const uint8_t states[] = {[FRESH] = TCP_CLOSE, [CONNECTING] = TCP_SYN_SENT, [LISTENING] = TCP_LISTEN, [BROKEN] = TCP_CLOSE};
  if (s->stage != OPEN) return states[s->stage];
  return s->got_end ? (s->shut_write ? TCP_CLOSE : TCP_CLOSE_WAIT) : s->shut_write ? TCP_FIN_WAIT2 : TCP_ESTABLISHED;
}

static int get_info(const struct sock *s, struct tcp_info *info) {
  *info = (struct tcp_info){
    .tcpi_state = state_of(s), .tcpi_rto = 200000, .tcpi_snd_mss = SEGMENT, .tcpi_rcv_mss = SEGMENT,
    .tcpi_pmtu = 1500, .tcpi_rtt = 500, .tcpi_rttvar = 250, .tcpi_snd_cwnd = 10, .tcpi_advmss = SEGMENT,
    .tcpi_unacked = (uint32_t)s->pending, .tcpi_sacked = (uint32_t)s->backlog}; /* of a listener, as on Linux */
  return sizeof *info;
}

/* Returns the size of an option's value, or a negative error. */
static int get_option(struct sock *s, int level, int name, union value *value) {
  const struct settings *settings = &s->settings;
  int option = index_of(level, name);
  if (!has_level(s, level)) return level == IPPROTO_IPV6 || level == IPPROTO_TCP ? -EOPNOTSUPP : -ENOPROTOOPT;
  if (option >= 0) value->number = settings->values[option];
  switch (KEY(level, name)) {
    case KEY(SOL_SOCKET, SO_ERROR): value->number = take_error(s); break;
    case KEY(SOL_SOCKET, SO_TYPE): value->number = s->type; break;
    case KEY(SOL_SOCKET, SO_DOMAIN): value->number = s->family; break;
    case KEY(SOL_SOCKET, SO_PROTOCOL): value->number = s->family == AF_NETLINK ? 0 : s->type == SOCK_STREAM ? IPPROTO_TCP : IPPROTO_UDP; break;
    case KEY(SOL_SOCKET, SO_ACCEPTCONN): value->number = s->stage == LISTENING; break;
    case KEY(SOL_SOCKET, SO_SNDLOWAT): value->number = 1; break;
    case KEY(SOL_SOCKET, SO_RCVTIMEO): return get_timeout(settings->receive_timeout, value);
    case KEY(SOL_SOCKET, SO_SNDTIMEO): return get_timeout(settings->send_timeout, value);
    case KEY(SOL_SOCKET, SO_LINGER): value->linger = settings->linger; return sizeof value->linger;
    case KEY(SOL_SOCKET, SO_COOKIE): value->cookie = (uint64_t)s->id; return sizeof value->cookie;
    case KEY(SOL_SOCKET, SO_PEERCRED): value->credentials = (struct ucred){0, (uid_t)-1, (gid_t)-1}; return sizeof value->credentials;
    case KEY(SOL_SOCKET, SO_BINDTODEVICE): return settings->device ? sprintf(value->text, "%s", device_name(settings->device)) + 1 : 0;
    case KEY(IPPROTO_TCP, TCP_MAXSEG): if (!value->number) value->number = s->stage == OPEN ? SEGMENT : 536; break;
    case KEY(IPPROTO_TCP, TCP_CONGESTION): strcpy(value->text, settings->congestion); return sizeof value->text;
    case KEY(IPPROTO_TCP, TCP_INFO): return get_info(s, &value->info);
    case KEY(IPPROTO_IP, IP_OPTIONS): return 0;
    case KEY(IPPROTO_IP, IP_MULTICAST_IF): value->ip = settings->multicast_source; break;
    case KEY(IPPROTO_IP, IP_MTU):
      if (s->stage != OPEN) return -ENOTCONN;
      value->number = is_local(&s->peer) ? 65535 : 1500;
      break;
    default: if (option < 0) return -ENOPROTOOPT;
  }
  return sizeof value->number;
}

void on_get_option(struct thread *t, struct sock *s) {
  struct process *p = &processes[t->process];
  struct user_regs_struct *r = &t->regs;
  union value value;
  int room;
  memset(&value, 0, sizeof value);
  if (!read_memory(p, r->r8, &room, sizeof room)) { answer(t, -EFAULT); return; }
  int size = room < 0 ? -EINVAL : get_option(s, (int)r->rsi, (int)r->rdx, &value);
  if (size < 0) { answer(t, size); return; }
  if (room < size) size = room;
  bool written = write_memory(p, r->r10, &value, (size_t)size) && (size == room || write_memory(p, r->r8, &size, sizeof size));
  answer(t, written ? 0 : -EFAULT);
}
