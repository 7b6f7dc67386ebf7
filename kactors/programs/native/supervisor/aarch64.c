/* The functions of processor.h for arm64. */
#include "supervisor.h"
#ifdef __aarch64__
#include <elf.h>
#include <sys/auxv.h>
#include <sys/uio.h>

/* The headers of old C libraries lack these. */
enum { SET_OF_GENERIC_KEY = 0x408, SET_OF_ENABLED_KEYS = 0x40a };
#define FEATURE_CPUID (1UL << 11)
#define FEATURE_ADDRESS_KEYS (1UL << 30)
#define FEATURE_GENERIC_KEY (1UL << 31)
#define FEATURE2_RANDOM_NUMBERS (1UL << 16)
#define FEATURE2_MEMORY_TAGS (1UL << 18 | 1UL << 22)
#define FEATURE2_TIMED_WAITS (1UL << 31)

#define CALL_REGISTER 8
#define ZERO_REGISTER 31 /* the stack pointer where it is an address */
#define STEP_FLAG (1UL << 21)

static long move_set(int request, pid_t tid, long set, void *data, size_t size) {
  return ptrace(request, tid, set, &(struct iovec){data, size});
}

long read_registers(pid_t tid, struct user_regs_struct *regs, enum phase phase) {
  const unsigned long long *x = regs->all.regs;
  if (move_set(PTRACE_GETREGSET, tid, NT_PRSTATUS, &regs->all, sizeof regs->all))
    return -1;
  int call = phase == BEFORE_CALL ? (int)x[CALL_REGISTER] : -1;
  if (phase == AFTER_CALL &&
      move_set(PTRACE_GETREGSET, tid, NT_ARM_SYSTEM_CALL, &call, sizeof call))
    return -1;
  regs->orig_rax = (uint64_t)call;
  regs->is_entering = phase == BEFORE_CALL;
  regs->rax = phase == BEFORE_CALL ? (uint64_t)-ENOSYS : x[0];
  if (phase != AFTER_CALL) /* else the result has replaced it, and `regs` has it from before */
    regs->rdi = x[0];
  regs->rsi = x[1];
  regs->rdx = x[2];
  regs->r10 = x[3];
  regs->r8 = x[4];
  regs->r9 = x[5];
  regs->rip = regs->all.pc;
  regs->rsp = regs->all.sp;
  return 0;
}

long write_registers(pid_t tid, const struct user_regs_struct *regs) {
  all_registers all = regs->all;
  int call = (int)regs->orig_rax;
  all.regs[0] = regs->is_entering && call != -1 ? regs->rdi : regs->rax;
  all.regs[1] = regs->rsi;
  all.regs[2] = regs->rdx;
  all.regs[3] = regs->r10;
  all.regs[4] = regs->r8;
  all.regs[5] = regs->r9;
  all.pc = regs->rip;
  all.sp = regs->rsp;
  if (move_set(PTRACE_SETREGSET, tid, NT_ARM_SYSTEM_CALL, &call, sizeof call))
    return -1;
  return move_set(PTRACE_SETREGSET, tid, NT_PRSTATUS, &all, sizeof all);
}

/* Sets a register by its number in an instruction, outside of a system call. */
static void set_register(struct user_regs_struct *regs, unsigned number, uint64_t value) {
  unsigned long long *by_role[] = {&regs->rax, &regs->rsi, &regs->rdx,
                                   &regs->r10, &regs->r8,  &regs->r9};
  if (number < sizeof by_role / sizeof *by_role)
    *by_role[number] = value;
  if (number != ZERO_REGISTER)
    regs->all.regs[number] = value;
}

static uint32_t instruction_at(struct thread *t, uint64_t at) {
  uint32_t code;
  read_memory(&processes[t->process], at, &code, sizeof code);
  return code;
}

/* -- system calls ----------------------------------------------------------------------------- */

void prepare_call(struct user_regs_struct *regs, uint64_t at) {
  regs->all.regs[CALL_REGISTER] = regs->orig_rax;
  regs->orig_rax = (uint64_t)-1;
  regs->rax = regs->rdi;
  regs->rip = at;
}

/* The kernel looks at the result of a call before the stop for a signal, so the tracer has to apply
 * the rule itself. The first signal with a handler decides. */
bool apply_restart_rule(struct thread *t, int signal) {
  bool is_handled = has_handler(t, signal);
  bool asks_for_restart = processes[t->process].restarting_signals >> (signal - 1) & 1;
  if (is_handled && (t->interrupted == ERESTARTNOHAND || !asks_for_restart)) {
    t->regs.orig_rax = (uint64_t)-1;
    t->regs.rax = (uint64_t)-EINTR;
  } else {
    prepare_call(&t->regs, t->regs.rip - CALL_LENGTH);
  }
  return is_handled;
}

/* /proc shows which signals have a handler, but not which of those have SA_RESTART. */
void note_signal_action(struct thread *t) {
  struct process *p = &processes[t->process];
  struct {
    uint64_t handler, flags, restorer, mask;
  } action;
  unsigned index = (unsigned)t->regs.rdi - 1;
  if (index >= 64 || !t->regs.rsi || t->regs.r10 != sizeof action.mask ||
      !read_memory(p, t->regs.rsi, &action, sizeof action))
    return; /* it only asks, or the kernel refuses it */
  p->restarting_signals &= ~(1UL << index);
  p->restarting_signals |= (uint64_t)!!(action.flags & SA_RESTART) << index;
}

bool restart_halted_call(struct thread *t) {
  struct user_regs_struct *regs = &t->regs;
  if ((long)regs->all.regs[CALL_REGISTER] != t->sleeps_in)
    return false;
  if (instruction_at(t, regs->rip) == CALL_INSTRUCTION)
    return true; /* the kernel has gone back to the call already */
  if ((long)regs->rax != -EINTR || (long)t->asked.orig_rax != t->sleeps_in ||
      regs->rip != t->asked.rip)
    return false;
  *regs = t->asked;
  prepare_call(regs, regs->rip - CALL_LENGTH);
  return true;
}

/* -- the start of a program ------------------------------------------------------------------- */

void skip_breakpoint(pid_t pid) {
  struct user_regs_struct regs;
  if (!get_registers(pid, &regs, OUTSIDE))
    return;
  regs.rip += 4;
  set_registers(pid, &regs);
}

size_t write_jump(unsigned char code[LONGEST_JUMP], uint64_t to, size_t room) {
  /* bti c, where an indirect call may land; ldr x16, .+8; br x16 */
  static const uint32_t jump[] = {0xd503245f, 0x58000050, 0xd61f0200};
  if (room < sizeof jump + sizeof to)
    return 0;
  memcpy(mempcpy(code, jump, sizeof jump), &to, sizeof to);
  return sizeof jump + sizeof to;
}

/* Hides features that cannot be trapped, so that libraries do without them: random numbers (RNDR),
 * random tags of memory, waits in real time (WFET), and the registers that identify a core, which
 * differ between the cores of one machine and would reveal the other features. */
uint64_t shown_auxiliary(uint64_t type, uint64_t value) {
  if (type == AT_HWCAP)
    return value & ~FEATURE_CPUID;
  if (type == AT_HWCAP2)
    return value & ~(FEATURE2_RANDOM_NUMBERS | FEATURE2_MEMORY_TAGS | FEATURE2_TIMED_WAITS);
  return value;
}

/* Pointer authentication signs return addresses with keys that the kernel draws for each program.
 * They would show in registers and on the stack. */
void fix_processor(struct thread *t) {
  uint64_t features = getauxval(AT_HWCAP), enabled_keys = 0, generic_key[2] = {0};
  long error = 0;
  if (features & FEATURE_ADDRESS_KEYS)
    error =
        move_set(PTRACE_SETREGSET, t->tid, SET_OF_ENABLED_KEYS, &enabled_keys, sizeof enabled_keys);
  if (!error && features & FEATURE_GENERIC_KEY)
    error = move_set(PTRACE_SETREGSET, t->tid, SET_OF_GENERIC_KEY, generic_key, sizeof generic_key);
  if (error && errno != ESRCH)
    unheld("random keys of pointer authentication (fixing them needs Linux 5.13 with "
           "CONFIG_CHECKPOINT_RESTORE)",
           0);
}

/* The stack ends where the addresses do, at a power of 2 that depends on the kernel. Arguments and
 * the environment take at most 2 MiB of it. */
bool is_fixed_stack(uint64_t stack) {
  uint64_t end = (stack | ((4 << 20) - 1)) + 1;
  return !(end & (end - 1));
}

/* A jump reaches 128 MiB. There is no room below a program at Go's usual address, 0x10000. */
uint64_t page_near(uint64_t first_page) {
  return first_page >= 2 << 20 ? first_page - (1 << 20) : first_page + (127 << 20);
}

/* -- instructions ----------------------------------------------------------------------------- */

/* "mrs" of these registers, without the bits for its destination. */
#define READS_FREQUENCY 0xd53be000    /* cntfrq_el0 */
#define READS_COUNTER 0xd53be040      /* cntvct_el0 */
#define READS_COUNTER_SYNC 0xd53be0c0 /* cntvctss_el0 */

bool reads_counter(struct thread *t) {
  uint32_t code = instruction_at(t, t->regs.rip) & ~31u;
  return code == READS_FREQUENCY || code == READS_COUNTER || code == READS_COUNTER_SYNC;
}

void answer_counter(struct thread *t, uint64_t ns) {
  uint32_t code = instruction_at(t, t->regs.rip);
  set_register(&t->regs, code & 31, (code & ~31u) == READS_FREQUENCY ? SECOND : ns);
  t->regs.rip += sizeof code;
}

size_t write_register_state(pid_t tid, struct user_regs_struct regs,
                            unsigned char state[REGISTER_STATE_SIZE]) {
  struct user_fpsimd_struct floats = {0};
  regs.all.pstate &= ~STEP_FLAG;
  move_set(PTRACE_GETREGSET, tid, NT_PRFPREG, &floats, sizeof floats);
  memcpy(mempcpy(state, &regs.all, sizeof regs.all), floats.vregs, sizeof floats.vregs);
  return sizeof regs.all + sizeof floats.vregs;
}

/* Returns whether an instruction is ldxr, stxr or one of their variants. casp looks similar. */
static bool is_exclusive(uint32_t code) {
  bool is_pair = code >> 21 & 1;
  return (code & 0x3f800000) == 0x08000000 && (!is_pair || code >> 31);
}

/* Carries out an exclusive store, which succeeds. Leaves a bad address to the processor. */
static void store_exclusively(struct thread *t, struct user_regs_struct *regs, uint32_t code) {
  unsigned sources[] = {code & 31, code >> 10 & 31}, count = code >> 21 & 1 ? 2 : 1;
  unsigned base = code >> 5 & 31, status = code >> 16 & 31, size = 1u << (code >> 30);
  unsigned char bytes[16];
  for (unsigned i = 0; i < count; i++) {
    uint64_t value = sources[i] == ZERO_REGISTER ? 0 : regs->all.regs[sources[i]];
    memcpy(bytes + i * size, &value, size);
  }
  uint64_t at = base == ZERO_REGISTER ? regs->rsp : regs->all.regs[base];
  if (!write_memory(&processes[t->process], at, bytes, count * size))
    return;
  set_register(regs, status, 0);
  regs->all.pc = regs->rip += sizeof code;
  set_registers(t->tid, regs);
}

/* Any stop between an exclusive load and its store makes the store fail, so under single steps each
 * atomic operation would look like a loop that waits. The tracer makes the store itself. That is
 * right if the load was in the same turn, because no other thread can have run since. */
bool prepare_step(struct thread *t, struct user_regs_struct *regs) {
  static uint64_t turn_of_load; /* as `changes`, from 1 */
  uint32_t code = instruction_at(t, regs->rip);
  if (is_exclusive(code) && !(code >> 22 & 1) && turn_of_load == changes + 1) {
    store_exclusively(t, regs, code);
    turn_of_load = 0;
    code = instruction_at(t, regs->rip);
  }
  if (is_exclusive(code) && code >> 22 & 1)
    turn_of_load = changes + 1;
  return (code & 0xffe0001f) != 0xd4200000; /* the program's own breakpoint is no step */
}

/* Only stadd does: all other atomic additions put the old value into a register. */
bool counts_in_memory(struct thread *t, uint64_t at) {
  return (instruction_at(t, at) & 0x3f20fc1f) == 0x3820001f;
}

/* Without a lock, a value has to be loaded into a register first. */
uint64_t counter_address(struct thread *t, const struct user_regs_struct *regs) {
  (void)t;
  (void)regs;
  return 0;
}

#endif
