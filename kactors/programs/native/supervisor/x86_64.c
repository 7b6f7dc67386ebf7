/* The functions of processor.h for x86-64. */
#include "supervisor.h"
#ifdef __x86_64__

#define STEP_FLAGS 0x10100 /* the trap and resume flags */

long read_registers(pid_t tid, struct user_regs_struct *regs, enum phase phase) {
  (void)phase;
  return ptrace(PTRACE_GETREGS, tid, 0, regs);
}

long write_registers(pid_t tid, const struct user_regs_struct *regs) {
  return ptrace(PTRACE_SETREGS, tid, 0, regs);
}

/* -- system calls ----------------------------------------------------------------------------- */

void prepare_call(struct user_regs_struct *regs, uint64_t at) {
  regs->rax = regs->orig_rax;
  regs->orig_rax = (uint64_t)-1;
  regs->rip = at;
}

/* The kernel looks at the result only after the stop for the signal, and so applies the rule. */
bool apply_restart_rule(struct thread *t, int signal) {
  (void)signal;
  t->regs.rax = (uint64_t)-t->interrupted;
  return true;
}

bool restart_halted_call(struct thread *t) {
  long result = (long)t->regs.rax;
  if ((long)t->regs.orig_rax != t->sleeps_in || (result != -EINTR && result > -ERESTARTSYS))
    return false;
  t->regs.rax = (uint64_t)-ERESTARTNOINTR;
  return true;
}

void note_signal_action(struct thread *t) { (void)t; }

/* -- the start of a program ------------------------------------------------------------------- */

void skip_breakpoint(pid_t pid) { (void)pid; }

size_t write_jump(unsigned char code[LONGEST_JUMP], uint64_t to, size_t room) {
  /* mov rax, ...; jmp rax */
  static const unsigned char jump[] = {0x48, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xe0};
  (void)room; /* functions begin at multiples of 16 bytes */
  memcpy(code, jump, sizeof jump);
  memcpy(code + 2, &to, sizeof to);
  return sizeof jump;
}

uint64_t shown_auxiliary(uint64_t type, uint64_t value) {
  (void)type;
  return value;
}

void fix_processor(struct thread *t) { (void)t; }

bool is_fixed_stack(uint64_t stack) { return stack >= 0x7fffff000000UL; }

uint64_t page_near(uint64_t first_page) { return first_page - (1 << 20); }

/* -- instructions ----------------------------------------------------------------------------- */

enum { RDTSC_LENGTH = 2, RDTSCP_LENGTH = 3 };

static unsigned length_of_counter_instruction(struct thread *t) {
  unsigned char code[3];
  read_memory(&processes[t->process], t->regs.rip, code, sizeof code);
  if (code[0] == 0x0f && code[1] == 0x31)
    return RDTSC_LENGTH;
  return code[0] == 0x0f && code[1] == 0x01 && code[2] == 0xf9 ? RDTSCP_LENGTH : 0;
}

/* The length is kept for `answer_counter`, because reading the instruction takes a system call. */
static unsigned counter_length;

bool reads_counter(struct thread *t) { return (counter_length = length_of_counter_instruction(t)); }

void answer_counter(struct thread *t, uint64_t ns) {
  t->regs.rip += counter_length;
  t->regs.rax = (uint32_t)ns;
  t->regs.rdx = ns >> 32;
  if (counter_length == RDTSCP_LENGTH)
    t->regs.rcx = 0;
}

size_t write_register_state(pid_t tid, struct user_regs_struct regs,
                            unsigned char state[REGISTER_STATE_SIZE]) {
  struct user_fpregs_struct floats = {0};
  regs.eflags &= ~(uint64_t)STEP_FLAGS;
  regs.r11 &= ~(uint64_t)STEP_FLAGS; /* a system call puts the flags there */
  regs.orig_rax = 0;
  ptrace(PTRACE_GETFPREGS, tid, 0, &floats);
  unsigned char *end = mempcpy(state, &regs, sizeof regs);
  end = mempcpy(end, floats.st_space, sizeof floats.st_space);
  end = mempcpy(end, floats.xmm_space, sizeof floats.xmm_space);
  return (size_t)(end - state);
}

/* The program's own breakpoint is no step, and pushf would keep the trap flag. */
bool prepare_step(struct thread *t, struct user_regs_struct *regs) {
  unsigned char code;
  read_memory(&processes[t->process], regs->rip, &code, 1);
  return code != 0xcc && code != 0x9c;
}

bool counts_in_memory(struct thread *t, uint64_t at) {
  unsigned char bytes[5];
  read_memory(&processes[t->process], at, bytes, sizeof bytes);
  /* behind the prefixes "lock" and REX */
  const unsigned char *code = bytes + ((bytes[1] & 0xf0) == 0x40 ? 2 : 1);
  bool on_stack = (code[1] & 7) == 4 && code[2] == 0x24; /* as in a memory barrier */
  return bytes[0] == 0xf0 && !on_stack &&
         (*code == 0x01 || *code == 0x29 || *code == 0x81 || *code == 0x83 || *code == 0xff);
}

/* Returns a register by its number in an instruction. */
static uint64_t numbered_register(const struct user_regs_struct *regs, unsigned number) {
  const uint64_t values[] = {regs->rax, regs->rcx, regs->rdx, regs->rbx, regs->rsp, regs->rbp,
                             regs->rsi, regs->rdi, regs->r8,  regs->r9,  regs->r10, regs->r11,
                             regs->r12, regs->r13, regs->r14, regs->r15};
  return values[number];
}

/* Source: Intel's manual, volume 2, chapter 2: the prefixes, and the bytes ModR/M and SIB. */
uint64_t counter_address(struct thread *t, const struct user_regs_struct *regs) {
  unsigned char bytes[10] = {0};
  read_memory(&processes[t->process], regs->rip, bytes, sizeof bytes);
  const unsigned char *code = bytes;
  bool is_thread_local = *code == 0x64;
  code += is_thread_local;
  bool has_16_bits = *code == 0x66;
  code += has_16_bits;
  unsigned rex = (*code & 0xf0) == 0x40 ? *code++ : 0;
  unsigned opcode = code[0], mode = code[1] >> 6, operation = code[1] >> 3 & 7, base = code[1] & 7;
  code += 2;
  unsigned constant_size = opcode == 0x81 ? (has_16_bits ? 2 : 4) : opcode == 0x83 ? 1 : 0;
  bool adds_register = opcode == 0x01 || opcode == 0x29;
  bool adds_constant = constant_size && (operation == 0 || operation == 5);
  bool adds_one = opcode == 0xff && operation <= 1;
  if (mode == 3 || !(adds_register || adds_constant || adds_one))
    return 0;

  uint64_t address = 0;
  bool has_index_byte = base == 4;
  if (has_index_byte) {
    unsigned index = (*code >> 3 & 7) | (rex & 2) << 2;
    if (index != 4)
      address = numbered_register(regs, index) << (*code >> 6);
    base = *code++ & 7;
  }
  bool has_base = mode != 0 || base != 5;
  if (has_base)
    address += numbered_register(regs, base | (rex & 1) << 3);
  else if (!has_index_byte) /* relative to the next instruction */
    address = regs->rip + (uint64_t)(code - bytes) + 4 + constant_size;
  int32_t displacement = mode == 1 ? (int8_t)*code : 0;
  if (mode == 2 || !has_base)
    memcpy(&displacement, code, sizeof displacement);
  return (is_thread_local ? regs->fs_base : 0) + address + (uint64_t)(int64_t)displacement;
}

#endif
