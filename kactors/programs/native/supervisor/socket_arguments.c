/* The arguments of socket calls in the program's memory: buffers and addresses. */
#include "sockets.h"
#include <arpa/inet.h>
#include <linux/netlink.h>
#include <signal.h>
#include <stddef.h>

char own_address[64] = "127.0.0.1";

/* -- queues of bytes ---------------------------------------------------------------------- */

void append(struct bytes *queue, const void *data, size_t size) {
  if (!size) return;
  if ((size_t)(queue->data - queue->memory) + queue->size + size > queue->capacity) {
    char *memory = malloc(queue->capacity = (queue->size + size) * 2);
    if (!memory) fail("no memory left");
    if (queue->size) memcpy(memory, queue->data, queue->size);
    free(queue->memory);
    queue->data = queue->memory = memory;
  }
  memcpy(queue->data + queue->size, data, size);
  queue->size += size;
}

void consume(struct bytes *queue, size_t size) {
  queue->size -= size;
  queue->data = queue->size ? queue->data + size : queue->memory;
}

/* -- buffers ------------------------------------------------------------------------------ */

static int read_pieces(struct process *p, uint64_t at, uint64_t count, struct transfer *transfer) {
  if (count > sizeof transfer->pieces / sizeof *transfer->pieces) return transfer->header ? -EMSGSIZE : -EINVAL;
  if (!read_memory(p, at, transfer->pieces, count * sizeof *transfer->pieces)) return -EFAULT;
  transfer->count = count;
  for (size_t i = 0; i < count; i++) {
    if (transfer->pieces[i].iov_len > INT64_MAX / 1024) return -EINVAL;
    transfer->size += transfer->pieces[i].iov_len;
  }
  return 0;
}

/* Reads the arguments of a read or write; `index` chooses a message of sendmmsg or recvmmsg. */
int read_transfer(struct thread *t, size_t index, struct transfer *transfer) {
  struct process *p = &processes[t->process];
  struct user_regs_struct *r = &t->regs;
  struct msghdr header;
  memset(&transfer->count, 0, sizeof *transfer - offsetof(struct transfer, count));
  switch (r->orig_rax) {
    case SYS_sendto: case SYS_recvfrom:
      transfer->flags = (int)r->r10;
      transfer->name = r->r8;
      transfer->name_size = r->r9;
      /* fall through */
    case SYS_read: case SYS_write:
      transfer->pieces[0] = (struct iovec){(void *)r->rsi, r->rdx};
      transfer->count = 1;
      transfer->size = r->rdx;
      return 0;
    case SYS_sendmsg: case SYS_recvmsg: transfer->flags = (int)r->rdx; break;
    case SYS_sendmmsg: case SYS_recvmmsg: transfer->flags = (int)r->r10; break;
    case SYS_sendfile: return -EINVAL;
    case SYS_preadv2: case SYS_pwritev2: transfer->flags = r->r9 & RWF_NOWAIT ? MSG_DONTWAIT : 0; /* fall through */
    default: return read_pieces(p, r->rsi, r->rdx, transfer);
  }
  transfer->header = r->rsi + index * sizeof(struct mmsghdr);
  if (!read_memory(p, transfer->header, &header, sizeof header)) return -EFAULT;
  transfer->name = (uint64_t)header.msg_name;
  transfer->name_size = header.msg_namelen;
  transfer->control = (uint64_t)header.msg_control;
  transfer->control_size = header.msg_controllen;
  return read_pieces(p, (uint64_t)header.msg_iov, header.msg_iovlen, transfer);
}

/* Copies between a buffer of ours and those of a call, behind their first `skip` bytes. */
static bool copy(long call, struct thread *t, const struct transfer *transfer, size_t skip, struct iovec ours) {
  struct iovec pieces[1024];
  size_t count = 0;
  for (size_t i = 0; i < transfer->count; i++) {
    struct iovec piece = transfer->pieces[i];
    if (skip >= piece.iov_len) { skip -= piece.iov_len; continue; }
    pieces[count++] = (struct iovec){(char *)piece.iov_base + skip, piece.iov_len - skip};
    skip = 0;
  }
  /* The last argument goes on the stack, where clang would leave the upper half of an int undefined. */
  return !ours.iov_len || syscall(call, t->tid, &ours, 1L, pieces, count, 0L) == (long)ours.iov_len;
}

bool copy_from_program(struct thread *t, const struct transfer *transfer, size_t skip, void *to, size_t size) {
  return copy(SYS_process_vm_readv, t, transfer, skip, (struct iovec){to, size});
}

bool copy_to_program(struct thread *t, const struct transfer *transfer, size_t skip, const void *from, size_t size) {
  return copy(SYS_process_vm_writev, t, transfer, skip, (struct iovec){(void *)from, size});
}

/* Ends a write with EPIPE and its signal. */
void broken_pipe(struct thread *t, int flags) {
  if (!(flags & MSG_NOSIGNAL)) syscall(SYS_tgkill, processes[t->process].pid, t->tid, SIGPIPE);
  answer(t, -EPIPE);
}

/* -- addresses ---------------------------------------------------------------------------- */

struct address from_ipv4(struct in_addr ip) { return (struct address){.ip.s6_addr32 = {0, 0, htonl(0xffff), ip.s_addr}}; }

struct address any_address(int family) { return family == AF_INET ? from_ipv4((struct in_addr){0}) : (struct address){0}; }

struct address loopback_address(bool ipv4) {
  return ipv4 ? from_ipv4((struct in_addr){htonl(INADDR_LOOPBACK)}) : (struct address){.ip = IN6ADDR_LOOPBACK_INIT};
}

/* Returns the address by which other hosts know this one. */
struct address host_address(void) {
  struct address address = {0};
  struct in_addr ip;
  if (inet_pton(AF_INET, own_address, &ip) == 1) return from_ipv4(ip);
  inet_pton(AF_INET6, own_address, &address.ip);
  return address;
}

bool is_ipv4(const struct address *address) { return IN6_IS_ADDR_V4MAPPED(&address->ip); }

bool is_any(const struct address *address) { return is_ipv4(address) ? !address->ip.s6_addr32[3] : IN6_IS_ADDR_UNSPECIFIED(&address->ip); }

bool is_loopback(const struct address *address) { return is_ipv4(address) ? address->ip.s6_addr[12] == 127 : IN6_IS_ADDR_LOOPBACK(&address->ip); }

bool is_multicast(const struct address *address) { return is_ipv4(address) ? address->ip.s6_addr[12] >> 4 == 14 : IN6_IS_ADDR_MULTICAST(&address->ip); }

bool is_local(const struct address *address) {
  if (is_loopback(address)) return true;
  struct address host = host_address();
  return IN6_ARE_ADDR_EQUAL(&address->ip, &host.ip);
}

/* Reads an address for a socket; returns 0 or a negative error. */
int read_address(struct process *p, const struct sock *s, uint64_t at, uint64_t size, struct address *to) {
  union { struct sockaddr_in four; struct sockaddr_in6 six; struct sockaddr_storage any; } given = {0};
  size = (uint32_t)size;
  if (size > sizeof given || size < (s->family == AF_INET6 && s->type == SOCK_STREAM ? 24 : sizeof given.four)) return -EINVAL;
  if (!read_memory(p, at, &given, size)) return -EFAULT;
  int family = given.any.ss_family;
  /* Linux takes a missing family for IPv4, and IPv4 addresses for datagrams of IPv6 sockets. */
  if ((family == AF_UNSPEC && s->family == AF_INET) || (family == AF_INET && (s->family == AF_INET || s->type == SOCK_DGRAM)))
    *to = from_ipv4(given.four.sin_addr);
  else if (family == AF_INET6 && s->family == AF_INET6 && size >= 24) *to = (struct address){.ip = given.six.sin6_addr};
  else return -EAFNOSUPPORT;
  to->port = ntohs(given.four.sin_port);
  return 0;
}

/* Reads the address to which a socket connects or sends. The wildcard address stands for this host. */
int read_target(struct process *p, const struct sock *s, uint64_t at, uint64_t size, struct address *to) {
  int error = read_address(p, s, at, size, to);
  if (error) return error;
  if (is_any(to)) to->ip = s->named && is_local(&s->own) ? s->own.ip : loopback_address(is_ipv4(to)).ip;
  if (is_ipv4(to) && s->family == AF_INET6 && s->settings.values[ONLY_V6]) return -ENETUNREACH;
  if (s->named && is_ipv4(to) != is_ipv4(&s->own)) return -ENETUNREACH;
  return s->named && is_loopback(&s->own) && !is_local(to) && !is_multicast(to) ? -EINVAL : 0;
}

/* Returns the address from which a socket reaches a target. */
struct address source_for(const struct sock *s, const struct address *target) {
  struct address source = s->named && !is_multicast(&s->own) ? s->own : is_loopback(target) ? loopback_address(is_ipv4(target)) : host_address();
  source.port = s->own.port;
  return source;
}

/* Writes an address, as far as it fits into the size at `size_at`, and its whole size there. */
bool write_address(struct process *p, const struct sock *s, const struct address *address, uint64_t at, uint64_t size_at) {
  union { struct sockaddr_in four; struct sockaddr_in6 six; struct sockaddr_nl netlink; } result = {0};
  uint32_t room, size;
  if (s->family == AF_NETLINK) {
    result.netlink = (struct sockaddr_nl){.nl_family = AF_NETLINK, .nl_pid = address == &s->own ? s->netlink_port : 0};
    size = sizeof result.netlink;
  } else if (s->family == AF_INET) {
    result.four = (struct sockaddr_in){AF_INET, htons(address->port), {address->ip.s6_addr32[3]}, {0}};
    size = sizeof result.four;
  } else {
    result.six = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons(address->port), .sin6_addr = address->ip};
    size = sizeof result.six;
  }
  return read_memory(p, size_at, &room, sizeof room) && write_memory(p, at, &result, room < size ? room : size) &&
         (room == size || write_memory(p, size_at, &size, sizeof size));
}
