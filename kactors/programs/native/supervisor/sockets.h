/* What the files share that implement TCP, UDP and netlink; sockets.c explains the design. */
#ifndef KACTORS_SOCKETS_H
#define KACTORS_SOCKETS_H

#include "supervisor.h"
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/uio.h>

/* An address and port in the form of messages to the world. IPv4 is mapped into IPv6. */
struct address { struct in6_addr ip; uint16_t port, unused; };

/* A queue of bytes; `data` points to the first one. */
struct bytes { char *data, *memory; size_t size, capacity; };

/* The header of a datagram, in messages and in the queue of a socket. */
struct datagram { struct address from, to; uint8_t hops, traffic_class, loops, unused; };

enum stage { FRESH, CONNECTING, OPEN, LISTENING, BROKEN };

/* The options with an integer value that have an effect. options.c knows more, which only read back. */
enum option {
  REUSE_ADDRESS, REUSE_PORT, BROADCAST, KEEPALIVE, URGENT_INLINE, SEND_BUFFER, RECEIVE_BUFFER, LOW_WATER,
  TIMESTAMP, TIMESTAMP_NS, KEEP_IDLE, KEEP_INTERVAL, KEEP_COUNT, USER_TIMEOUT, CONNECT_RETRIES, CORK,
  FREE_BIND, FREE_BIND6, ONLY_V6, TTL, HOPS, MULTICAST_TTL, MULTICAST_HOPS, MULTICAST_LOOP, MULTICAST_LOOP6, TOS, TRAFFIC_CLASS,
  TELLS_TARGET, TELLS_TARGET6, TELLS_TTL, TELLS_HOPS, TELLS_TOS, TELLS_TRAFFIC_CLASS,
  TELLS_PORT, TELLS_PORT6, MULTICAST_DEVICE6, FIRST_IGNORED, OPTIONS = 96
};

/* The settings of a socket, which accepted connections inherit. */
struct settings {
  int values[OPTIONS];
  int64_t receive_timeout, send_timeout; /* NEVER if there is none */
  struct linger linger;
  struct in_addr multicast_source;
  int device;                            /* SO_BINDTODEVICE */
  bool send_buffer_set;
  char congestion[16];
};

struct sock {
  int64_t id;            /* negative for connections from the simulated network */
  uint64_t inode;        /* of the program's end; 0 until a connection is accepted */
  struct sock *next_by_id, *next_by_inode;
  int inner;             /* the supervisor's end; -1 before accept, and after a hang-up */
  int process, fd;       /* of the latest use by the program */
  int family, type;
  enum stage stage;
  int error;             /* not yet reported to the program */
  struct settings settings;

  struct address own, peer;
  bool bound;            /* the world has reserved its port */
  bool named;            /* the program has chosen its address, not only its port */
  bool unconfirmed;      /* connect has not reported its result yet */
  bool remote;           /* the world has a connection with this id */
  struct sock *partner;  /* the other side of a connection within the program, while that is open */

  struct bytes in;       /* received, and not yet in the kernel; the queue of datagrams, or of ids to accept */
  struct bytes out;      /* written, and not yet sent to the world */
  struct bytes groups;   /* the multicast groups that it has joined */
  size_t urgent;         /* the position of urgent data in `in`, from 1 */
  size_t unsent;         /* written, and not yet taken by the simulated connection */
  bool got_end, gave_end;     /* the peer has ended its direction; the kernel knows that */
  bool shut_read, shut_write; /* by the program */
  bool full;             /* the world was told to send no more */

  size_t filler;         /* bytes in the kernel that keep the program's end from being writable */
  int rings;             /* bytes in the kernel that make a listener or a datagram socket readable */
  int pending, backlog;  /* the number of connections or datagrams in `in`; the argument of listen */
  struct bytes waiting;  /* ids of the program's own sockets that wait for room in the backlog */
  bool watched, hung_up; /* see `notice_closes` */
  bool has_news, new_settings, has_rest;
  uint32_t netlink_port;
};

/* The arguments of a read or write in any of its forms. */
struct transfer {
  struct iovec pieces[1024];
  size_t count, size;
  int flags;
  uint64_t header;                /* the address of the `struct msghdr`, if the call has one */
  uint64_t name, name_size;       /* `name_size` is an address for recvfrom */
  uint64_t control, control_size;
};

/* Questions about ports; `Question` in sockets.py. */
enum question { TO_BIND, TO_LISTEN, TO_CONNECT, TO_ASSOCIATE, TO_DELIVER, TO_DESCRIBE };

enum { LOOPBACK_DEVICE = 1, ETHERNET_DEVICE = 2 };
#define LOCAL_NS 5000 /* the time of a packet from a program to itself */

/* sockets.c */
struct sock *sock_at(struct process *p, int fd);
struct sock *sock_with(int64_t id);
struct sock *next_sock(const struct sock *s);
struct sock *next_in(struct bytes *ids);
struct sock *new_sock(int64_t id, int family, int type);
long attach(struct thread *t, struct sock *s, int flags);
void renew(struct thread *t, struct sock *s);
void discard(struct sock *s);
int outer_end(struct sock *s);
void unmark(struct sock *s);
void set_writable(struct sock *s, bool writable);
void ring(struct sock *s);
void stop_ringing(struct sock *s);
void watch(struct sock *s, int outer);
void hang_up(struct sock *s);
int take_error(struct sock *s);
bool notice_closes(void);
void on_socket(struct thread *t);

/* socket_calls.c */
void wait_for_socket(struct thread *t, struct sock *s, bool waits, int64_t timeout);
void wake_waiters(struct sock *s);
bool continue_socket_calls(void);

/* socket_arguments.c */
void append(struct bytes *queue, const void *data, size_t size);
void consume(struct bytes *queue, size_t size);
int read_transfer(struct thread *t, size_t index, struct transfer *transfer);
bool copy_from_program(struct thread *t, const struct transfer *transfer, size_t skip, void *to, size_t size);
bool copy_to_program(struct thread *t, const struct transfer *transfer, size_t skip, const void *from, size_t size);
void broken_pipe(struct thread *t, int flags);
struct address any_address(int family);
struct address loopback_address(bool ipv4);
struct address from_ipv4(struct in_addr ip);
struct address host_address(void);
bool is_ipv4(const struct address *address);
bool is_any(const struct address *address);
bool is_loopback(const struct address *address);
bool is_multicast(const struct address *address);
bool is_local(const struct address *address);
int read_address(struct process *p, const struct sock *s, uint64_t at, uint64_t size, struct address *to);
int read_target(struct process *p, const struct sock *s, uint64_t at, uint64_t size, struct address *to);
struct address source_for(const struct sock *s, const struct address *target);
bool write_address(struct process *p, const struct sock *s, const struct address *address, uint64_t at, uint64_t size_at);

/* connections.c */
int64_t ask_about(enum question question, struct sock *s, const struct address *own, const struct address *peer);
int bind_any_port(struct sock *s);
void on_bind(struct thread *t, struct sock *s);
void on_listen(struct thread *t, struct sock *s);
void on_accept(struct thread *t, struct sock *s);
void on_connect(struct thread *t, struct sock *s);
void continue_connect(struct thread *t, struct sock *s);
void on_shutdown(struct thread *t, struct sock *s);
void on_opened(struct sock *s, int error);
void on_incoming(struct sock *listener, int64_t id, const struct address *own, const struct address *peer);
bool is_finished(const struct sock *s);
void disconnect(struct sock *s, bool resets);
void break_connection(struct sock *s, int error);
void close_socket(struct sock *s, bool unread);

/* traffic.c */
void receive_stream(struct thread *t, struct sock *s);
void send_stream(struct thread *t, struct sock *s);
size_t room_to_send(struct thread *t, struct sock *s, int flags);
ssize_t take_bytes(struct sock *s, void *to, size_t size, int flags);
void receive_end(struct thread *t, struct sock *s);
void send_bytes(struct sock *s, const void *data, size_t size, bool urgent);
void send_end(struct sock *s);
void deliver(struct sock *s);
void allow_shortcuts(struct sock *s);
void note_news(struct sock *s);
void tell_news(struct sock *s);

/* datagrams.c */
void connect_datagrams(struct thread *t, struct sock *s);
void send_datagrams(struct thread *t, struct sock *s);
void receive_datagrams(struct thread *t, struct sock *s);
void queue_datagram(struct sock *s, const struct datagram *header, const void *data, size_t size);
void send_corked(struct sock *s);
void refuse_datagram(struct sock *s);
int next_datagram_size(const struct sock *s);

/* options.c */
void set_defaults(struct sock *s);
uint8_t state_of(const struct sock *s);
void on_get_option(struct thread *t, struct sock *s);
void on_set_option(struct thread *t, struct sock *s);

/* local_sockets.c, socket_tables.c */
void on_local_socket_call(struct thread *t);
bool write_socket_table(FILE *to, const char *name);

/* interfaces.c */
int device_named(const char *name);
const char *device_name(int device);
bool on_interface_request(struct thread *t);
void answer_netlink(struct sock *s, const char *requests, size_t size);

#endif
