/* Calls that the tracer answers give EFAULT for bad pointers. These checks also pass on Linux. */
#include "checks.h"
#include <linux/futex.h>
#include <linux/netlink.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/sendfile.h>
#include <sys/timerfd.h>

#define FAULTS(...) FAILS(syscall(__VA_ARGS__), EFAULT)

static void *page(int protection) {
  return mmap(NULL, 4096, protection, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
}

/* Returns a copy that can be read, but not written. */
static void *frozen(const void *data, size_t size) {
  void *copy = memcpy(page(PROT_READ | PROT_WRITE), data, size);
  EXPECT(!mprotect(copy, 4096, PROT_READ));
  return copy;
}

/* Binds a socket to a free port of the loopback address, and returns that address. */
static struct sockaddr_in bound(int fd) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  socklen_t size = sizeof address;
  EXPECT(!bind(fd, (void *)&address, size) && !getsockname(fd, (void *)&address, &size));
  return address;
}

CHECK(random_bytes_stay_out_of_protected_pages) {
  char *pages = mmap(NULL, 8192, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  char *read_only = pages + 4096, zeros[64] = {0};
  int device = open("/dev/urandom", O_RDONLY);
  EXPECT(!mprotect(read_only, 4096, PROT_READ));
  FAULTS(SYS_getrandom, NULL, 16, 0);
  FAULTS(SYS_getrandom, read_only, 16, 0);
  EXPECT(syscall(SYS_getrandom, read_only - 64, 128, 0) == 64);
  EXPECT(syscall(SYS_getrandom, NULL, 0, 0) == 0);
  FAULTS(SYS_read, device, read_only, 16);
  FAULTS(SYS_readv, device, page(PROT_NONE), 1);
  EXPECT(!memcmp(read_only, zeros, sizeof zeros));
}

CHECK(facts_about_the_machine_need_writable_memory) {
  void *bad[] = {page(PROT_READ), page(PROT_NONE), (void *)8, (void *)-4096};
  for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
    FAULTS(SYS_uname, bad[i]);
    FAULTS(SYS_sysinfo, bad[i]);
    FAULTS(SYS_getcpu, bad[i], NULL, NULL);
    FAULTS(SYS_getcpu, NULL, bad[i], NULL);
    FAULTS(SYS_clock_gettime, CLOCK_MONOTONIC, bad[i]);
    FAULTS(SYS_gettimeofday, NULL, bad[i]);
    FAULTS(SYS_times, bad[i]);
    FAULTS(SYS_adjtimex, bad[i]);
    FAULTS(SYS_getrusage, 0, bad[i]);
    FAULTS(SYS_getitimer, ITIMER_REAL, bad[i]);
    FAULTS(SYS_getresuid, bad[i], bad[i], bad[i]);
    FAULTS(SYS_sched_getaffinity, 0, 128, bad[i]);
  }
}

CHECK(waits_check_their_pointers) {
  void *unreadable = page(PROT_NONE);
  struct timespec soon = steps(1);
  struct pollfd output = {1, POLLOUT, 0};
  uint64_t set = 2, mask[2] = {(uint64_t)unreadable, 8};
  int word = 0, timer = timerfd_create(CLOCK_MONOTONIC, 0);
  FAULTS(SYS_nanosleep, unreadable, NULL);
  handle(SIGALRM, 0);
  alarm_in(1);
  FAULTS(SYS_nanosleep, &(struct timespec[]){steps(2)}, page(PROT_READ));
  FAULTS(SYS_ppoll, frozen(&output, sizeof output), 1, NULL, NULL, 8);
  FAULTS(SYS_ppoll, NULL, 0, &soon, unreadable, 8);
  FAULTS(SYS_pselect6, 2, NULL, frozen(&set, sizeof set), NULL, NULL, NULL);
  FAULTS(SYS_pselect6, 0, NULL, NULL, NULL, &soon, mask);
  FAULTS(SYS_futex, &word, FUTEX_WAKE_OP_PRIVATE, 1, 1, page(PROT_READ), 0);
  FAULTS(SYS_readv, timer, unreadable, 1);
  FAULTS(SYS_sched_setparam, 0, unreadable);
  FAULTS(SYS_sched_setattr, 0, unreadable, 0);
  FAULTS(SYS_wait4, IN_CHILD(), NULL, 0, page(PROT_READ));
}

CHECK(addresses_and_options_check_their_pointers) {
  void *unreadable = page(PROT_NONE), *read_only = page(PROT_READ);
  int tcp = socket(AF_INET, SOCK_STREAM, 0), udp = socket(AF_INET, SOCK_DGRAM, 0), value = 0;
  socklen_t size = sizeof(struct sockaddr_in);
  struct ifconf devices = {.ifc_len = 4096, .ifc_buf = read_only};
  FAULTS(SYS_bind, tcp, unreadable, size);
  FAULTS(SYS_bind, socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE), unreadable, 12);
  FAULTS(SYS_connect, tcp, unreadable, size);
  FAULTS(SYS_connect, udp, unreadable, size);
  FAULTS(SYS_getsockname, tcp, read_only, &size);
  FAULTS(SYS_getsockname, tcp, &value, NULL);
  FAULTS(SYS_setsockopt, tcp, SOL_SOCKET, SO_REUSEADDR, unreadable, sizeof value);
  FAULTS(SYS_getsockopt, tcp, SOL_SOCKET, SO_REUSEADDR, &value, unreadable);
  FAULTS(SYS_ioctl, udp, SIOCGIFCONF, &devices);
  FAULTS(SYS_ioctl, udp, SIOCGIFFLAGS, unreadable);
}

CHECK(datagrams_check_their_pointers) {
  void *unreadable = page(PROT_NONE);
  int udp = socket(AF_INET, SOCK_DGRAM, 0);
  struct sockaddr_in own = bound(udp);
  socklen_t size = sizeof own;
  char byte = 0;
  struct iovec piece = {&byte, 1};
  struct mmsghdr message = {.msg_hdr = {.msg_iov = &piece, .msg_iovlen = 1}};
  struct msghdr with_control = {.msg_control = unreadable, .msg_controllen = 32};
  EXPECT(!connect(udp, (void *)&own, size));
  FAULTS(SYS_sendto, udp, &byte, 1, 0, unreadable, size);
  FAULTS(SYS_sendmsg, udp, unreadable, 0);
  FAULTS(SYS_sendmsg, udp, &with_control, 0);
  FAULTS(SYS_writev, udp, unreadable, 1);
  FAULTS(SYS_sendmmsg, udp, frozen(&message, sizeof message), 1, 0);
  EXPECT(send(udp, &byte, 1, 0) == 1 && send(udp, &byte, 1, 0) == 1);
  FAULTS(SYS_recvfrom, udp, &byte, 1, 0, page(PROT_READ), &size);
  FAULTS(SYS_recvmsg, udp, frozen(&message, sizeof message), 0);
  EXPECT(recv(udp, &byte, 1, 0) == 1);
}

CHECK(connections_check_their_pointers) {
  int listener = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0);
  int second = socket(AF_INET, SOCK_STREAM, 0), file = open("/bin/sh", O_RDONLY);
  struct sockaddr_in own = bound(listener);
  socklen_t size = sizeof own;
  char byte = 0;
  struct iovec piece = {&byte, 1};
  struct msghdr message = {.msg_iov = &piece, .msg_iovlen = 1};
  EXPECT(!listen(listener, 2) && !connect(client, (void *)&own, size));
  int server = accept(listener, NULL, NULL);
  EXPECT(!connect(second, (void *)&own, size));
  FAULTS(SYS_accept, listener, page(PROT_READ), &size);
  FAULTS(SYS_sendfile, client, file, page(PROT_NONE), 1);
  FAULTS(SYS_sendfile, client, file, page(PROT_READ), 1);
  FAULTS(SYS_recvmsg, server, frozen(&message, sizeof message), 0);
}
