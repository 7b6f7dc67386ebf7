/* Local (AF_UNIX) sockets are the kernel's, but for the two things in them that would not repeat. */
#include "files.h"
#include "sockets.h"
#include <stddef.h>
#include <sys/un.h>

/* Binds a socket that leaves its name to the kernel, which would choose a random one. */
static void bind_any_name(struct thread *t) {
  struct process *p = &processes[t->process];
  struct sockaddr_un name = {.sun_family = AF_UNIX};
  long result;
  do {
    snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "%05x", (unsigned)draw(&p->chance) & 0xfffff);
    write_memory(p, SCRATCH, &name, sizeof name);
    result = make_call(t, SYS_bind, t->asked.rdi, SCRATCH, offsetof(struct sockaddr_un, sun_path) + 6, 0, 0, 0);
  } while (result == -EADDRINUSE);
  answer(t, result);
}

void on_local_socket_call(struct thread *t) {
  const struct user_regs_struct *r = &t->asked;
  int name = (int)r->rdx;
  shares |= r->orig_rax == SYS_bind || r->orig_rax == SYS_connect;
  if (r->orig_rax == SYS_bind && (uint32_t)r->rdx == sizeof(sa_family_t)) bind_any_name(t);
  else if (r->orig_rax == SYS_bind) bind_to_path(t);
  /* The stamps would be of real time. Without them, syslog daemons read the clock. */
  if (r->orig_rax == SYS_setsockopt && (int)r->rsi == SOL_SOCKET && (name == SO_TIMESTAMP || name == SO_TIMESTAMPNS)) answer(t, 0);
}
