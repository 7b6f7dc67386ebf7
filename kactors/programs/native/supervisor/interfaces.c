/* The network interfaces of a host, as ioctl, /proc/net and netlink show them: "lo", and "eth0" with the host's address.
 *
 * Real interfaces in the host's namespace would need drivers that not all machines have, and the kernel changes
 * their state in real time. Nothing can be changed here: the simulated network decides about routes.
 */
#include "sockets.h"
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#define LOWER_UP 0x10000
#define GATEWAY 0xfffe /* the end of its address; nothing answers there */

static const struct device { const char *name; unsigned flags; unsigned short type; uint32_t mtu; } devices[] = {
  [LOOPBACK_DEVICE] = {"lo", IFF_UP | IFF_LOOPBACK | IFF_RUNNING, ARPHRD_LOOPBACK, 65536},
  [ETHERNET_DEVICE] = {"eth0", IFF_UP | IFF_BROADCAST | IFF_RUNNING | IFF_MULTICAST, ARPHRD_ETHER, 1500},
};

/* Returns the index of an interface; 0 if there is none of this name. */
int device_named(const char *name) { return !strcmp(name, "lo") ? LOOPBACK_DEVICE : !strcmp(name, "eth0") ? ETHERNET_DEVICE : 0; }

const char *device_name(int device) { return devices[device].name; }

static struct address address_of(int device) {
  return device == LOOPBACK_DEVICE ? loopback_address(true) : host_address();
}

static uint32_t netmask_of(int device) { return htonl(device == LOOPBACK_DEVICE ? 0xff000000 : 0xffff0000); }

static void hardware_address(int device, unsigned char to[6]) {
  struct address host = host_address();
  memset(to, 0, 6);
  if (device == LOOPBACK_DEVICE) return;
  to[0] = 2; /* locally administered */
  memcpy(to + 2, &host.ip.s6_addr32[3], 4);
}

/* -- ioctl -------------------------------------------------------------------------------- */

static void put_ipv4(struct ifreq *request, uint32_t ip) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {ip}};
  memcpy(&request->ifr_addr, &address, sizeof address);
}

static int list_devices(struct process *p, uint64_t at) {
  struct ifconf list;
  int size = 0;
  if (!read_memory(p, at, &list, sizeof list)) return -EFAULT;
  for (int device = LOOPBACK_DEVICE; device <= ETHERNET_DEVICE; device++) {
    struct ifreq entry = {0};
    struct address address = address_of(device);
    if (!is_ipv4(&address) || (list.ifc_buf && size + (int)sizeof entry > list.ifc_len)) break;
    strcpy(entry.ifr_name, devices[device].name);
    put_ipv4(&entry, address.ip.s6_addr32[3]);
    if (list.ifc_buf && !write_memory(p, (uint64_t)list.ifc_buf + (uint64_t)size, &entry, sizeof entry)) return -EFAULT;
    size += (int)sizeof entry;
  }
  return write_memory(p, at, &size, sizeof size) ? 0 : -EFAULT;
}

static int describe_device(uint32_t question, struct ifreq *request) {
  request->ifr_name[IFNAMSIZ - 1] = 0;
  int device = question == SIOCGIFNAME ? request->ifr_ifindex : device_named(request->ifr_name);
  if (device < LOOPBACK_DEVICE || device > ETHERNET_DEVICE) return -ENODEV;
  struct address address = address_of(device);
  uint32_t ip = address.ip.s6_addr32[3];
  switch (question) {
    case SIOCGIFNAME: strcpy(request->ifr_name, devices[device].name); return 0;
    case SIOCGIFINDEX: request->ifr_ifindex = device; return 0;
    case SIOCGIFFLAGS: request->ifr_flags = (short)devices[device].flags; return 0;
    case SIOCGIFMTU: request->ifr_mtu = (int)devices[device].mtu; return 0;
    case SIOCGIFTXQLEN: request->ifr_qlen = 1000; return 0;
    case SIOCGIFMETRIC: case SIOCGIFMAP: memset(&request->ifr_map, 0, sizeof request->ifr_map); return 0;
    case SIOCGIFHWADDR:
      request->ifr_hwaddr = (struct sockaddr){.sa_family = devices[device].type};
      hardware_address(device, (unsigned char *)request->ifr_hwaddr.sa_data);
      return 0;
    case SIOCGIFADDR: case SIOCGIFDSTADDR: put_ipv4(request, ip); break;
    case SIOCGIFNETMASK: put_ipv4(request, netmask_of(device)); break;
    case SIOCGIFBRDADDR: put_ipv4(request, device == LOOPBACK_DEVICE ? 0 : ip | ~netmask_of(device)); break;
    default: return -EOPNOTSUPP;
  }
  return is_ipv4(&address) ? 0 : -EADDRNOTAVAIL;
}

/* Answers an ioctl about interfaces, which Linux accepts on sockets of any family; returns false for others. */
bool on_interface_request(struct thread *t) {
  struct process *p = &processes[t->process];
  uint32_t question = (uint32_t)t->regs.rsi;
  struct ifreq request;
  if (question < SIOCADDRT || question > 0x89ff) return false;
  enum kind kind = kind_of(p, (int)t->regs.rdi);
  if (kind != OURS && kind != WAITS) return false;
  if (question == SIOCGIFCONF) { answer(t, list_devices(p, t->regs.rdx)); return true; }
  int error = !read_memory(p, t->regs.rdx, &request, sizeof request) ? -EFAULT : describe_device(question, &request);
  answer(t, error ? error : write_memory(p, t->regs.rdx, &request, sizeof request) ? 0 : -EFAULT);
  return true;
}

/* -- /proc/net ---------------------------------------------------------------------------- */

static void write_ipv6(FILE *to, struct address address, int device) {
  for (int i = 0; i < 16; i++) fprintf(to, "%02x", address.ip.s6_addr[i]);
  fprintf(to, " %02x %s 80 %8s\n", device, device == LOOPBACK_DEVICE ? "80 10" : "40 00", devices[device].name);
}

/* Writes the content of a file in /proc/net; returns false for those that are left to the kernel. */
bool write_network_file(FILE *to, const char *name) {
  struct address host = host_address();
  uint32_t mask = netmask_of(ETHERNET_DEVICE), network = host.ip.s6_addr32[3] & mask;
  if (!strcmp(name, "route")) {
    fputs("Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n", to);
    if (!is_ipv4(&host)) return true;
    fprintf(to, "eth0\t00000000\t%08X\t0003\t0\t0\t0\t00000000\t0\t0\t0\n", network | htonl(GATEWAY));
    fprintf(to, "eth0\t%08X\t00000000\t0001\t0\t0\t0\t%08X\t0\t0\t0\n", network, mask);
  } else if (!strcmp(name, "if_inet6")) {
    write_ipv6(to, loopback_address(false), LOOPBACK_DEVICE);
    if (!is_ipv4(&host)) write_ipv6(to, host, ETHERNET_DEVICE);
  } else if (!strcmp(name, "dev")) {
    fputs("Inter-|   Receive                                                |  Transmit\n"
          " face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed\n", to);
    for (int device = LOOPBACK_DEVICE; device <= ETHERNET_DEVICE; device++) fprintf(to, "%6s: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n", devices[device].name);
  } else return write_socket_table(to, name);
  return true;
}

/* -- netlink ------------------------------------------------------------------------------ */

/* The messages that answer one request. */
struct reply { uint32_t data[512]; size_t size; struct nlmsghdr model, *latest; };

static void add(struct reply *reply, const void *data, size_t size) {
  memcpy((char *)reply->data + reply->size, data, size);
  reply->size += NLMSG_ALIGN(size);
  reply->latest->nlmsg_len = (uint32_t)((char *)reply->data + reply->size - (char *)reply->latest);
}

static void add_message(struct reply *reply, uint16_t type, const void *body, size_t size) {
  reply->latest = (void *)((char *)reply->data + reply->size);
  reply->model.nlmsg_type = type;
  add(reply, &reply->model, sizeof reply->model);
  add(reply, body, size);
}

static void add_attribute(struct reply *reply, unsigned short type, const void *data, size_t size) {
  add(reply, &(struct rtattr){(unsigned short)RTA_LENGTH(size), type}, sizeof(struct rtattr));
  add(reply, data, size);
}

static void add_number(struct reply *reply, unsigned short type, uint32_t number) { add_attribute(reply, type, &number, sizeof number); }

static void add_ip(struct reply *reply, unsigned short type, const struct address *address) {
  if (is_ipv4(address)) add_number(reply, type, address->ip.s6_addr32[3]);
  else add_attribute(reply, type, &address->ip, sizeof address->ip);
}

static unsigned char family_of(const struct address *address) { return is_ipv4(address) ? AF_INET : AF_INET6; }

static void add_link(struct reply *reply, int device) {
  const struct device *about = &devices[device];
  struct ifinfomsg link = {.ifi_type = about->type, .ifi_index = device, .ifi_flags = about->flags | LOWER_UP};
  unsigned char hardware[6], state = device == LOOPBACK_DEVICE ? 0 : 6; /* unknown, or up */
  add_message(reply, RTM_NEWLINK, &link, sizeof link);
  add_attribute(reply, IFLA_IFNAME, about->name, strlen(about->name) + 1);
  add_number(reply, IFLA_MTU, about->mtu);
  add_number(reply, IFLA_TXQLEN, 1000);
  add_attribute(reply, IFLA_OPERSTATE, &state, 1);
  hardware_address(device, hardware);
  add_attribute(reply, IFLA_ADDRESS, hardware, sizeof hardware);
  memset(hardware, device == LOOPBACK_DEVICE ? 0 : 0xff, sizeof hardware);
  add_attribute(reply, IFLA_BROADCAST, hardware, sizeof hardware);
}

static void add_address(struct reply *reply, int family, int device, struct address address) {
  bool loopback = device == LOOPBACK_DEVICE;
  unsigned char prefix = is_ipv4(&address) ? (loopback ? 8 : 16) : loopback ? 128 : 64;
  struct ifaddrmsg about = {family_of(&address), prefix, IFA_F_PERMANENT, loopback ? RT_SCOPE_HOST : RT_SCOPE_UNIVERSE, (uint32_t)device};
  if ((family == AF_INET || family == AF_INET6) && family != about.ifa_family) return;
  add_message(reply, RTM_NEWADDR, &about, sizeof about);
  add_ip(reply, IFA_ADDRESS, &address);
  if (!is_ipv4(&address)) return;
  add_ip(reply, IFA_LOCAL, &address);
  if (!loopback) add_number(reply, IFA_BROADCAST, address.ip.s6_addr32[3] | ~netmask_of(device));
  add_attribute(reply, IFA_LABEL, devices[device].name, strlen(devices[device].name) + 1);
}

/* Adds the route to a network; the default route if `prefix` is 0. */
static void add_route(struct reply *reply, struct address target, unsigned char prefix) {
  struct address source = is_loopback(&target) ? target : host_address(), gateway = source;
  bool local = is_local(&target);
  struct rtmsg route = {
    .rtm_family = family_of(&target), .rtm_dst_len = prefix, .rtm_table = RT_TABLE_MAIN, .rtm_protocol = RTPROT_KERNEL,
    .rtm_scope = prefix == 16 ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE, .rtm_type = prefix && local ? RTN_LOCAL : RTN_UNICAST};
  add_message(reply, RTM_NEWROUTE, &route, sizeof route);
  add_number(reply, RTA_TABLE, RT_TABLE_MAIN);
  if (prefix) add_ip(reply, RTA_DST, &target);
  gateway.ip.s6_addr16[7] = htons(GATEWAY);
  if (!prefix) add_ip(reply, RTA_GATEWAY, &gateway);
  add_number(reply, RTA_OIF, prefix && local ? LOOPBACK_DEVICE : ETHERNET_DEVICE);
  add_ip(reply, RTA_PREFSRC, &source);
}

static void add_all(struct reply *reply, int type, int family) {
  struct address host = host_address(), network = host;
  network.ip.s6_addr16[7] = 0;
  if (type == RTM_GETLINK) {
    add_link(reply, LOOPBACK_DEVICE);
    add_link(reply, ETHERNET_DEVICE);
  } else if (type == RTM_GETADDR) {
    add_address(reply, family, LOOPBACK_DEVICE, address_of(LOOPBACK_DEVICE));
    add_address(reply, family, ETHERNET_DEVICE, host);
    add_address(reply, family, LOOPBACK_DEVICE, loopback_address(false));
  } else if (type == RTM_GETROUTE && (family == AF_UNSPEC || family == family_of(&host))) {
    add_route(reply, host, 0);
    if (is_ipv4(&host)) add_route(reply, network, 16);
  }
}

/* Returns an attribute behind the body of a request, with at least `least` bytes; NULL if there is none. */
static const char *attribute_of(const struct nlmsghdr *request, size_t body, unsigned short type, size_t least) {
  int left = (int)request->nlmsg_len - (int)NLMSG_SPACE(body);
  for (const struct rtattr *item = (const void *)((const char *)request + NLMSG_SPACE(body)); RTA_OK(item, left); item = RTA_NEXT(item, left))
    if (item->rta_type == type && RTA_PAYLOAD(item) >= least) return RTA_DATA(item);
  return NULL;
}

/* Answers a request for one link or route; returns 0 or a negative error. */
static int add_one(struct reply *reply, const struct nlmsghdr *request) {
  if (request->nlmsg_type == RTM_GETLINK && request->nlmsg_len >= NLMSG_LENGTH(sizeof(struct ifinfomsg))) {
    const char *name = attribute_of(request, sizeof(struct ifinfomsg), IFLA_IFNAME, 1);
    int device = name ? device_named(name) : ((const struct ifinfomsg *)NLMSG_DATA(request))->ifi_index;
    if (device < LOOPBACK_DEVICE || device > ETHERNET_DEVICE) return -ENODEV;
    add_link(reply, device);
    return 0;
  }
  if (request->nlmsg_type != RTM_GETROUTE) return request->nlmsg_type % 4 == RTM_GETLINK % 4 ? -EOPNOTSUPP : -EPERM;
  const char *ipv6 = attribute_of(request, sizeof(struct rtmsg), RTA_DST, 16), *ipv4 = attribute_of(request, sizeof(struct rtmsg), RTA_DST, 4);
  struct address target = any_address(AF_INET), host = host_address();
  if (ipv6) memcpy(&target.ip, ipv6, 16);
  else if (ipv4) memcpy(&target.ip.s6_addr32[3], ipv4, 4);
  if (!is_loopback(&target) && is_ipv4(&target) != is_ipv4(&host)) return -ENETUNREACH;
  add_route(reply, target, ipv6 ? 128 : 32);
  return 0;
}

static void send_reply(struct sock *s, struct reply *reply) {
  if (reply->size) queue_datagram(s, &(struct datagram){0}, reply->data, reply->size);
  memset(reply->data, 0, sizeof reply->data);
  reply->size = 0;
}

void answer_netlink(struct sock *s, const char *requests, size_t size) {
  int left = (int)size, none = 0;
  for (const struct nlmsghdr *request = (const void *)requests; NLMSG_OK(request, left); request = NLMSG_NEXT(request, left)) {
    bool lists = request->nlmsg_type % 4 == RTM_GETLINK % 4 && request->nlmsg_flags & NLM_F_DUMP;
    struct reply reply = {.model = {.nlmsg_flags = lists ? NLM_F_MULTI : 0, .nlmsg_seq = request->nlmsg_seq, .nlmsg_pid = s->netlink_port}};
    struct nlmsgerr result = {0, *request};
    if (lists) add_all(&reply, request->nlmsg_type, request->nlmsg_len > NLMSG_HDRLEN ? *(const unsigned char *)NLMSG_DATA(request) : AF_UNSPEC);
    else if (request->nlmsg_type >= RTM_BASE) result.error = add_one(&reply, request);
    send_reply(s, &reply);
    if (lists) add_message(&reply, NLMSG_DONE, &none, sizeof none);
    else if (result.error || request->nlmsg_flags & NLM_F_ACK) add_message(&reply, NLMSG_ERROR, &result, sizeof result);
    send_reply(s, &reply);
  }
}
