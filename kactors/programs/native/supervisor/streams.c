/* Standard input, output and error of a program in a container: pipes or a terminal, as a runtime gives it.
 *
 * Our ends are read and written only when all threads wait, so the pieces are the same in each run.
 */
#include "container.h"
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#define PIPE_BYTES 65536
#define MILLISECOND 1000000
#define LONGEST_DELAY (40 * MILLISECOND)
#define POLLS_WITHOUT_WAIT 16

struct stream_settings stream_settings;
static int ours[3] = {-1, -1, -1}, theirs[3] = {-1, -1, -1}; /* the ends of the program's descriptors 0 to 2 */
static int handover[2];                                      /* local sockets for the terminal's master side */
static char *input;
static size_t input_size, input_taken;
static bool input_ends, output_held;
static int64_t active_ns; /* when the program had its last input or output */

static bool is_terminal(void) { return stream_settings.output == PSEUDO_TERMINAL; }

static void open_pipe(int fd) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC)) fail("cannot make a pipe for a container");
  theirs[fd] = ends[fd ? 1 : 0];
  ours[fd] = ends[fd ? 0 : 1];
  fcntl(ours[fd], F_SETFL, O_NONBLOCK);
  fchmod(ours[fd], 0666); /* any user may open /dev/stdout */
}

/* Before the program's process begins. */
void open_streams(void) {
  if (stream_settings.output == TO_FILE) return;
  signal(SIGPIPE, SIG_IGN); /* the program may close its input */
  if (is_terminal()) {
    if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, handover)) fail("cannot make sockets for a terminal");
    return;
  }
  if (stream_settings.input) open_pipe(0);
  open_pipe(1);
  if (stream_settings.output == TWO_PIPES) open_pipe(2);
}

/* Sends a descriptor through `handover`, or receives one if it is -1; returns it, or -1. */
static int hand_over(int fd) {
  union { struct cmsghdr header; char room[CMSG_SPACE(sizeof fd)]; } rights = {{CMSG_LEN(sizeof fd), SOL_SOCKET, SCM_RIGHTS}};
  struct msghdr message = {.msg_control = &rights, .msg_controllen = sizeof rights};
  memcpy(CMSG_DATA(&rights.header), &fd, sizeof fd);
  if ((fd >= 0 ? sendmsg(handover[1], &message, 0) : recvmsg(handover[0], &message, MSG_CMSG_CLOEXEC)) < 0) return -1;
  memcpy(&fd, CMSG_DATA(&rights.header), sizeof fd);
  return fd;
}

/* The terminal is opened inside of the container, so that it has a name in its /dev/pts. */
static int open_terminal(uint32_t user) {
  int master = open("/dev/ptmx", O_RDWR | O_NOCTTY | O_NONBLOCK | O_CLOEXEC);
  if (master < 0 || ioctl(master, TIOCSPTLCK, &(int){0}) || hand_over(master) < 0) return -1;
  int terminal = theirs[0] = theirs[1] = ioctl(master, TIOCGPTPEER, O_RDWR | O_NOCTTY | O_CLOEXEC);
  if (fchown(terminal, user, (gid_t)-1)) {} /* without further users it is the program's own already */
  return ioctl(terminal, TIOCSCTTY, 0);
}

/* In the program's process, which leads a new session. */
int take_streams(uint32_t user) {
  if (stream_settings.output == TO_FILE) return 0;
  if (is_terminal() && check(open_terminal(user), "open a terminal")) return -1;
  if (theirs[0] >= 0) dup2(theirs[0], 0);
  dup2(theirs[1], 1);
  dup2(theirs[theirs[2] >= 0 ? 2 : 1], 2);
  return 0;
}

/* After the program was executed. */
void keep_streams(void) {
  if (stream_settings.output == TO_FILE) return;
  for (int fd = 0; fd < 3; fd++) close(theirs[fd]);
  if (is_terminal()) ours[0] = ours[1] = hand_over(-1);
  tell(FROM_CONTAINER, STARTED, 0, NULL, 0);
}

void on_stream_order(enum container_order order, int64_t number, const char *data, size_t size) {
  if (order == TAKE_INPUT) {
    if (!(input = realloc(input, input_size + size))) fail("no memory left");
    memcpy(input + input_size, data, size);
    input_size += size;
  } else if (order == RESIZE_TERMINAL && is_terminal()) {
    ioctl(ours[0], TIOCSWINSZ, &(struct winsize){.ws_row = (uint16_t)(number >> 16), .ws_col = (uint16_t)number});
    signals_sent = true;
  }
  input_ends |= order == END_INPUT;
  if (order == HOLD_OUTPUT) output_held = number;
}

static bool write_input(void) {
  if (!input_size && input_ends && ours[0] >= 0 && !is_terminal()) {
    close(ours[0]);
    ours[0] = -1;
    return true;
  }
  if (!input_size) return false;
  size_t left = input_size - input_taken;
  /* A terminal takes more than its line buffer only in a kernel thread, at a moment that varies. */
  ssize_t size = write(ours[0], input + input_taken, is_terminal() && left > 256 ? 256 : left);
  if (size < 0 && (errno == EAGAIN || errno == EINTR)) return errno == EINTR;
  if (is_terminal()) settle_terminal(ours[0]);
  active_ns = clocks[NOW];
  input_taken += size < 0 ? left : (size_t)size; /* input that nobody can read is dropped */
  if (input_taken == input_size) {
    input_size = input_taken = 0;
    tell(FROM_CONTAINER, INPUT_TAKEN, 0, NULL, 0);
  }
  return true;
}

static bool read_output(int fd) {
  static char data[2 * PIPE_BYTES];
  size_t size = 0;
  for (ssize_t more = 1; ours[fd] >= 0 && size < sizeof data && (more > 0 || (more < 0 && errno == EINTR));)
    if ((more = read(ours[fd], data + size, sizeof data - size)) > 0) size += (size_t)more;
  if (size && fd == 1) active_ns = clocks[NOW];
  if (size) tell(FROM_CONTAINER, fd == 1 ? PRINTED : PRINTED_ERROR, 0, data, size);
  return size;
}

/* Moves bytes between the world and the program; returns whether a waiting thread may be able to go on. */
bool pump_streams(void) {
  static uint64_t pumped_at; /* `changes` at the last look that found no output */
  if (stream_settings.output == TO_FILE) return false;
  bool moved = write_input();
  if ((!output_held || !processes[0].up) && (moved || pumped_at != changes)) {
    moved |= read_output(1) | read_output(2);
    pumped_at = changes;
  }
  changes += moved;
  return moved;
}

/* -- lazy polling ------------------------------------------------------------------------- */

/* Many programs for Maelstrom, its own examples too, poll their input in a loop that sleeps for a millisecond or not at all.
 * Such a loop would take most of a run. So its waits get longer while nothing happens, and input ends that at once. */

/* Returns by how much a thread's short sleep or poll ends late: as long as the program has been idle, up to a limit. */
int64_t polling_delay(const struct thread *t) {
  bool polls = t->wait == FOR_TIME || (t->wait == FOR_FILES && t->repeats > POLLS_WITHOUT_WAIT);
  int64_t idle = t->since - active_ns;
  if (!stream_settings.lazy_polling || !polls || t->end - t->since > LONGEST_DELAY / 4 || idle < 0) return 0;
  return idle < LONGEST_DELAY ? idle : LONGEST_DELAY;
}

/* Returns the timeout for a poll that has none. */
int64_t polling_timeout(const struct thread *t) { return stream_settings.lazy_polling && t->repeats > POLLS_WITHOUT_WAIT ? MILLISECOND : 0; }
