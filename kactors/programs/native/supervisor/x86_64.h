/* The constants of x86-64; see processor.h. */
#ifdef __x86_64__
#include <sys/user.h>

#define MACHINE_NAME "x86_64"
#define MACHINE_AUDIT_ARCH AUDIT_ARCH_X86_64
#define VDSO_PREFIX "__vdso_"
/* Just below position-independent programs, where no sanitizer has its shadow memory. */
#define CLOCK_PAGE 0x555000000000UL

#define BREAKPOINT "int3"
#define CALL_INSTRUCTION 0x050f /* syscall */
#define CALL_LENGTH 2
#define SYSTEM_CALL(number, a, b)                                                                  \
  ({                                                                                               \
    long result;                                                                                   \
    __asm__ volatile("syscall"                                                                     \
                     : "=a"(result)                                                                \
                     : "a"(number), "D"(a), "S"(b)                                                 \
                     : "rcx", "r11", "memory");                                                    \
    result;                                                                                        \
  })

/* The argument of clone with the address of the child's number. */
#define CHILD_TID_ARGUMENT(regs) ((regs).r10)
/* The words with times in `struct semid_ds`; the second is unused. */
#define SEMAPHORE_TIMES 3
#define FILTER_SEES_CHANGED_ARGUMENT 1

#define EXEC_KEEPS_COUNTER_TRAP 1
#define UNTRAPPED_COUNTER "the processor's time stamp counter, because PR_SET_TSC is refused"

#endif
