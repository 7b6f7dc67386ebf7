/* The constants and the registers of arm64; see processor.h. */
#ifdef __aarch64__
#include <stdbool.h>
#include <stdint.h>
#include <sys/user.h>

#define MACHINE_NAME "aarch64"
#define MACHINE_AUDIT_ARCH AUDIT_ARCH_AARCH64
#define VDSO_PREFIX "__kernel_"
/* Some kernels have addresses of only 39 bits, and Go's heap begins at 0x4000000000. */
#define CLOCK_PAGE 0x3000000000UL

#define BREAKPOINT "brk 0"
#define CALL_INSTRUCTION 0xd4000001 /* svc 0 */
#define CALL_LENGTH 4
#define SYSTEM_CALL(number, a, b)                                                                  \
  ({                                                                                               \
    register long x8 __asm__("x8") = (number), x0 __asm__("x0") = (long)(a),                       \
                     x1 __asm__("x1") = (long)(b);                                                 \
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1) : "memory");                            \
    x0;                                                                                            \
  })

/* The argument of clone with the address of the child's number. */
#define CHILD_TID_ARGUMENT(regs) ((regs).r8)
/* The words with times in `struct semid_ds`. */
#define SEMAPHORE_TIMES 2
/* When the tracer has replaced a call, seccomp checks the new one with the old first argument. */
#define FILTER_SEES_CHANGED_ARGUMENT 0

#define EXEC_KEEPS_COUNTER_TRAP 0
#define UNTRAPPED_COUNTER                                                                          \
  "the processor's counter cntvct_el0, if it reads it (trapping that needs Linux 6.12)"

typedef struct user_regs_struct all_registers;

/* x0 is both the first argument and the result, and the number of the call is not among the general
 * registers. So the tracer works on this copy, under the name that x86-64's registers have. */
struct registers_by_role {
  unsigned long long orig_rax, rdi, rsi, rdx, r10, r8, r9, rax, rip, rsp;
  bool is_entering; /* x0 is still the first argument */
  all_registers all;
};
#define user_regs_struct registers_by_role

/* Calls that arm64 lacks; its C libraries use newer ones, such as openat and ppoll. They get
 * numbers that confine.c refuses, so that the tracer's lists and cases for them never match. */
/* clang-format off */
enum {
  SYS_access = 10000, SYS_alarm, SYS_arch_prctl, SYS_chmod, SYS_chown, SYS_creat, SYS_dup2,
  SYS_epoll_create, SYS_epoll_wait, SYS_eventfd, SYS_fork, SYS_futimesat, SYS_getpgrp,
  SYS_inotify_init, SYS_ioperm, SYS_iopl, SYS_lchown, SYS_link, SYS_lstat, SYS_mkdir, SYS_mknod,
  SYS_open, SYS_pause, SYS_pipe, SYS_poll, SYS_readlink, SYS_rename, SYS_rmdir, SYS_select,
  SYS_signalfd, SYS_stat, SYS_symlink, SYS_time, SYS_unlink, SYS_utime, SYS_utimes, SYS_vfork
};
/* clang-format on */

#endif
