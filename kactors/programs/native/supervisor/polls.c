/* Calls that wait for many descriptors: poll, select and epoll, and Linux AIO.
 *
 * The supervisor polls copies of the descriptors and writes the results, so the call itself is never made
 * with a timeout in real time.
 */
#include "supervisor.h"
#include <linux/aio_abi.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/resource.h>

#define AT_ONCE 256 /* copies of descriptors */
#define MOST_EVENTS 4096
#define MOST_FILES (1 << 20)
#define MANY_FILES 16

uint64_t changes; /* grows with all that may make a descriptor ready */

static int polled; /* descriptors at the last look */

static void *room_for(size_t size) {
  static void *room;
  static size_t room_size;
  if (size >= room_size && !(room = realloc(room, room_size = 2 * size + 4096))) fail("no memory left");
  return room;
}

/* An epoll with the descriptors of a long poll or select, which spares copying all of them at each look.
 * It keeps no file open. It is -1 unless one is being filled. */
static int watch = -1;

static void add_to_watch(const struct pollfd *copy) {
  struct epoll_event event = {.events = (uint16_t)copy->events};
  if (watch < 0 || copy->fd < 0 || !epoll_ctl(watch, EPOLL_CTL_ADD, copy->fd, &event)) return;
  close(watch);
  watch = -1;
}

void drop_watch(struct thread *t) {
  if (t->watch) close(t->watch - 1);
  t->watch = 0;
}

/* Polls descriptors of a process as poll(2) with a timeout of 0 does. */
static int poll_copies(struct process *p, struct pollfd *asked, int count) {
  struct pollfd copies[AT_ONCE];
  int ready = 0;
  polled = count;
  for (int first = 0; first < count; first += AT_ONCE, asked += AT_ONCE) {
    int size = count - first < AT_ONCE ? count - first : AT_ONCE;
    for (int i = 0; i < size; i++) copies[i] = (struct pollfd){asked[i].fd < 0 ? -1 : borrow(p, asked[i].fd), asked[i].events, 0};
    poll_once(copies, size);
    for (int i = 0; i < size; i++) {
      if (copies[i].fd < 0) asked[i].revents = asked[i].fd < 0 ? 0 : POLLNVAL;
      else asked[i].revents = readiness(copies[i].fd, copies[i].events, copies[i].revents);
      ready += asked[i].revents != 0;
      add_to_watch(&copies[i]);
      if (copies[i].fd >= 0) close(copies[i].fd);
    }
  }
  return ready;
}

/* Each of these returns the result of a call that does not wait. If it is 0, nothing is written unless this is the `last` look. */

static long look_at_poll(struct process *p, const struct user_regs_struct *asked, bool last) {
  struct rlimit files = {MOST_FILES};
  unsigned count = (unsigned)asked->rsi;
  if (count > 16) prlimit(p->pid, RLIMIT_NOFILE, NULL, &files);
  if (count > files.rlim_cur) return -EINVAL;
  struct pollfd *entries = room_for(count * sizeof *entries);
  if (count && !read_memory(p, asked->rdi, entries, count * sizeof *entries)) return -EFAULT;
  int ready = poll_copies(p, entries, (int)count);
  if (count && (ready || last) && !write_memory(p, asked->rdi, entries, count * sizeof *entries)) return -EFAULT;
  return ready;
}

static long look_at_select(struct process *p, const struct user_regs_struct *asked, bool last) {
  static const short wanted[3] = {POLLIN | POLLRDNORM | POLLRDBAND, POLLOUT | POLLWRNORM | POLLWRBAND, POLLPRI};
  static const short always[3] = {POLLHUP | POLLERR, POLLERR, 0};
  const uint64_t at[3] = {asked->rsi, asked->rdx, asked->r10};
  int most = (int)asked->rdi, count = 0, ready = 0;
  if (most < 0) return -EINVAL;
  if (most > KNOWN_FILES) { /* Linux reads no further than its table of descriptors goes; programs pass their limit */
    char text[8192], *line = read_about(p->pid, "status", text, sizeof text) ? strstr(text, "FDSize:") : NULL;
    if (line && atoi(line + 7) < most) most = atoi(line + 7);
  }
  size_t words = ((size_t)most + 63) / 64;
  uint64_t *sets = room_for(3 * words * 8 + (size_t)most * sizeof(struct pollfd));
  struct pollfd *entries = (void *)(sets + 3 * words);
  memset(sets, 0, 3 * words * 8);
  for (int k = 0; k < 3; k++)
    if (at[k] && words && !read_memory(p, at[k], sets + k * words, words * 8)) return -EFAULT;
  for (int fd = 0; fd < most; fd++) {
    short events = 0;
    for (int k = 0; k < 3; k++) events |= sets[k * words + fd / 64] >> fd % 64 & 1 ? wanted[k] : 0;
    if (events) entries[count++] = (struct pollfd){fd, events, 0};
  }
  poll_copies(p, entries, count);
  memset(sets, 0, 3 * words * 8);
  for (const struct pollfd *entry = entries; entry < entries + count; entry++) {
    if (entry->revents & POLLNVAL) return -EBADF;
    for (int k = 0; k < 3; k++)
      if (entry->events & wanted[k] && entry->revents & (wanted[k] | always[k])) { sets[k * words + entry->fd / 64] |= 1UL << entry->fd % 64; ready++; }
  }
  for (int k = 0; k < 3 && words && (ready || last); k++)
    if (at[k] && !write_memory(p, at[k], sets + k * words, words * 8)) return -EFAULT;
  return ready;
}

static long look_at_epoll(struct process *p, const struct user_regs_struct *asked) {
  static struct epoll_event events[MOST_EVENTS];
  int fd = (int)asked->rdi, most = (int)asked->rdx < MOST_EVENTS ? (int)asked->rdx : MOST_EVENTS, count;
  bool kept = fd >= 0 && fd < KNOWN_FILES; /* the copy holds nothing open but the epoll */
  int ours = kept && p->held[fd] ? p->held[fd] - 1 : borrow(p, fd);
  if (ours < 0) return -EBADF;
  if ((count = epoll_wait(ours, events, most, 0)) < 0) count = -errno;
  if (kept && count >= 0) p->held[fd] = ours + 1;
  else if (!kept || !p->held[fd]) close(ours);
  return count > 0 && !write_memory(p, asked->rsi, events, (size_t)count * sizeof *events) ? -EFAULT : count;
}

/* -- Linux AIO ---------------------------------------------------------------------------- */

/* Returns how many requests have completed, from the ring that the kernel shares with the program; -1 if it is none. */
static long completed(struct process *p, uint64_t context) {
  struct { uint32_t id, size, head, tail, magic; } ring;
  if (!read_memory(p, context, &ring, sizeof ring) || ring.magic != 0xa10a10a1 || !ring.size) return -1;
  return (ring.tail + ring.size - ring.head) % ring.size;
}

/* Submits requests, and waits until they have completed: the kernel makes some in threads of its own. */
void finish_submit(struct thread *t) {
  struct process *p = &processes[t->process];
  long expected = completed(p, t->asked.rdi);
  if (expected < 0 || !finish_call(t)) return;
  for (long i = 0; i < (long)t->regs.rax; i++) {
    uint64_t at;
    struct iocb request;
    read_memory(p, t->asked.rdx + 8 * (uint64_t)i, &at, sizeof at);
    read_memory(p, at, &request, sizeof request);
    expected += request.aio_lio_opcode != IOCB_CMD_POLL;
  }
  for (int round = 0; completed(p, t->asked.rdi) < expected && keeps_waiting(round, "a request of Linux AIO that takes long in real time"); round++) {}
}

static long look_at_ring(struct thread *t, bool last) {
  const struct user_regs_struct *asked = &t->asked;
  long count = completed(&processes[t->process], asked->rdi);
  if (count >= 0 && count < (long)asked->rsi && asked->rsi <= asked->rdx && !last) return 0;
  return make_call(t, SYS_io_getevents, asked->rdi, asked->rsi <= asked->rdx ? 0 : asked->rsi, asked->rdx, asked->r10, 0, 0);
}

/* -- all of them -------------------------------------------------------------------------- */

/* Answers a call that polls if it has a result, or if this is the `last` look. Returns whether it has. */
static bool look(struct thread *t, bool last) {
  struct process *p = &processes[t->process];
  struct epoll_event event;
  long result;
  t->looked = changes + 1;
  /* Without the epoll, a long poll would copy all its descriptors after every turn of any other thread. */
  if (t->watch && !last && !epoll_wait(t->watch - 1, &event, 1, 0)) return false;
  if (t->polls_many && !t->watch && !last && !p->reads_signals) watch = epoll_create1(EPOLL_CLOEXEC);
  uint64_t signals = borrow_signals(t);
  polled = 0;
  switch (t->asked.orig_rax) {
    case SYS_poll: case SYS_ppoll: result = look_at_poll(p, &t->asked, last); break;
    case SYS_select: case SYS_pselect6: result = look_at_select(p, &t->asked, last); break;
    case SYS_io_getevents: case SYS_io_pgetevents: result = look_at_ring(t, last); break;
    default: result = look_at_epoll(p, &t->asked);
  }
  drop_signals(signals);
  if (watch >= 0) t->watch = watch + 1;
  t->polls_many = polled >= MANY_FILES;
  watch = -1;
  if (!result && !last) return false;
  write_time_left(t);
  answer(t, result);
  return true;
}

static int64_t timeout_of(struct process *p, const struct user_regs_struct *r) {
  int64_t time[2];
  switch (r->orig_rax) {
    case SYS_epoll_wait: case SYS_epoll_pwait: return (int)r->r10 < 0 ? NEVER : (int)r->r10 * 1000000LL;
    case SYS_poll: return (int)r->rdx < 0 ? NEVER : (int)r->rdx * 1000000LL;
    case SYS_ppoll: return span(p, r->rdx);
    case SYS_epoll_pwait2: return span(p, r->r10);
    case SYS_pselect6: return span(p, r->r8);
    case SYS_io_getevents: case SYS_io_pgetevents: return r->rsi ? span(p, r->r8) : 0;
    default:
      if (!r->r8) return NEVER;
      if (!read_memory(p, r->r8, time, sizeof time)) return INVALID;
      return as_ns((int64_t[]){time[0] + time[1] / 1000000, time[1] % 1000000 * 1000});
  }
}

static bool has_readable_mask(struct thread *t) {
  struct process *p = &processes[t->process];
  const struct user_regs_struct *r = &t->regs;
  uint64_t at = r->orig_rax == SYS_ppoll ? r->r10 : r->orig_rax == SYS_epoll_pwait || r->orig_rax == SYS_epoll_pwait2 ? r->r8 : 0, mask;
  bool is_indirect = r->orig_rax == SYS_pselect6 || r->orig_rax == SYS_io_pgetevents;
  if (is_indirect && r->r9 && !read_memory(p, r->r9, &at, sizeof at)) return false;
  return !at || read_memory(p, at, &mask, sizeof mask);
}

/* Returns whether a call is poll or select, in a form that leaves the mask of signals as it is. */
static bool is_plain_poll(const struct user_regs_struct *r) {
  return r->orig_rax == SYS_poll || r->orig_rax == SYS_select || (r->orig_rax == SYS_ppoll && !r->r10) || (r->orig_rax == SYS_pselect6 && !r->r9);
}

void on_poll(struct thread *t) {
  struct process *p = &processes[t->process];
  int64_t ns = timeout_of(p, &t->regs);
  if (!ns) ns = polling_timeout(t);
  if (ns < 0) return; /* the kernel refuses it */
  if (!ns && !(is_plain_poll(&t->regs) && is_readiness_hidden())) return; /* the kernel answers faster */
  if (!has_readable_mask(t)) { answer(t, -EFAULT); return; }
  /* Go leaves out the part of a millisecond that is left until its next timer, and then waits for one more
   * (https://github.com/golang/go/issues/53824). Rounding up here saves a third of the turns of an idle etcd. */
  if (p->go && t->regs.orig_rax == SYS_epoll_pwait && ns != NEVER && ns > 1000000) ns += 999999;
  t->fd = -1;
  t->polls_many = false;
  park(t, FOR_FILES, from_now(ns));
  look(t, !ns);
}

/* The time of a wait for descriptors is over. */
void end_file_wait(struct thread *t) {
  if (t->fd < 0) look(t, true);
  else answer(t, t->done > 0 ? t->done : kind_of(&processes[t->process], t->fd) == TERMINAL ? 0 : -EAGAIN);
}

/* Ends the waits for descriptors that are ready; returns whether there was one. */
bool wake_for_files(void) {
  bool any = false;
  for (int i = 0; i < thread_count; i++) {
    struct thread *t = &threads[i];
    if (t->state == PARKED && t->wait == FOR_FILES && t->looked != changes + 1) any |= t->fd < 0 ? look(t, false) : wake_for_file(t);
  }
  return any;
}
