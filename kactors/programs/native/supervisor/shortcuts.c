/* Reads and writes of connections that a program makes without a stop.
 *
 * A stop costs two switches between processes, many times what the call itself costs. Where a program in Go
 * has its `syscall` instruction, it gets a jump to code of ours within its own memory. For descriptors that the
 * supervisor has marked, that code reads in the kernel, keeps what is written and the options that Go sets
 * for each connection, and notes each call; all else stops. It has a stack of its own, since Go's are small.
 *
 * The jump has two bytes as the instruction has, so that whoever returns from a system call or from the handler
 * of a signal finds the instructions behind it as they were. It leads to a second jump in the unused bytes between
 * two functions, which Go's linker fills with "int3". aarch64_shortcuts.c has the same for arm64.
 */
#include "files.h"
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/mman.h>
#include <sys/socket.h>

#define KEPT_CALLS 512
#define KEPT_BYTES 65536
#define STATS_IN_A_ROW 8 /* few, so that a loop that waits for a file leaves others their turns */

struct call { uint64_t number, file, at, size; int64_t now; int value; };
struct shortcuts {
  uint8_t passes[2][KNOWN_FILES]; /* reads and writes, by descriptor, of the process that runs */
  uint32_t count, used;
  struct call calls[KEPT_CALLS];
  char data[KEPT_BYTES];
};

static struct shortcuts *shared;
static int owner = -1; /* the process whose marks are in `shared` */

/* -- within the program ------------------------------------------------------------------- */

#ifdef __x86_64__
/* The only instruction that the filter always lets pass. */
COPIED __attribute__((naked)) long copied_read(uint64_t file, char *to, uint64_t size) {
  __asm__("xor %eax, %eax\n\tsyscall\n\tret");
}
#endif

/* Returns the result of a call, or REFUSED. For an option, `at` and `size` are its level and name. */
WITHIN long copied_call(uint64_t number, uint64_t file, char *at, uint64_t size, const int *value) {
  struct shortcuts *s = (void *)SHORTCUTS;
  int64_t *clocks = (void *)CLOCK_PAGE;
#ifdef __x86_64__
  if (number == SYS_newfstatat || number == SYS_fstat) {
    long result = s->count < STATS_IN_A_ROW ? copied_stat(number, file, at, size, (uint64_t)value) : REFUSED;
    if (result != REFUSED) s->calls[s->count++] = (struct call){number, file, (uint64_t)at, size, *clocks += clocks[LOOK] * (CALL_NS / LOOK_NS), 0};
    return result;
  }
#endif
  if (number != SYS_read && number != SYS_write && number != SYS_setsockopt) return REFUSED;
  bool writes = number == SYS_write;
  if (file >= KNOWN_FILES || !s->passes[writes][file] || s->count == KEPT_CALLS) return REFUSED;
  if (writes && size > KEPT_BYTES - s->used) return REFUSED;
  if (number == SYS_setsockopt) { /* only options and values that cannot fail */
    bool of_tcp = (uint64_t)at == IPPROTO_TCP && (size == TCP_NODELAY || (size >= TCP_KEEPIDLE && size <= TCP_KEEPCNT));
    if (!(of_tcp || ((uint64_t)at == SOL_SOCKET && size == SO_KEEPALIVE)) || !value || *value < 1 || *value > 127) return REFUSED;
    s->calls[s->count].value = *value;
  }
  struct call *c = &s->calls[s->count++];
  c->number = number;
  c->file = file;
  c->at = (uint64_t)at;
  c->size = size;
  c->now = *clocks += CALL_NS;
  if (number == SYS_read) return copied_read(file, at, size);
  if (!writes) return 0;
  char *to = s->data + s->used;
#ifdef __x86_64__
  uint64_t left = size;
  __asm__ volatile("rep movsb" : "+D"(to), "+S"(at), "+c"(left) : : "memory");
#else
  for (uint64_t i = 0; i < size; i++) ((volatile char *)to)[i] = at[i]; /* volatile, or it becomes a call of memcpy */
#endif
  s->used += (uint32_t)size;
  return (long)size;
}

#ifdef __x86_64__
/* Comes from a jump with r11 at the place of a `syscall` instruction: leads there if the call is refused, else
 * behind it. Keeps all registers but those that a system call changes. */
COPIED __attribute__((naked)) void copied_entry(void) {
  __asm__(
    "mov %%rsp, %%rcx\n\tmovabs %0, %%rsp\n\tpush %%rcx\n\t"
    "push %%rdi\n\tpush %%rsi\n\tpush %%rdx\n\tpush %%r8\n\tpush %%r9\n\tpush %%r10\n\tpush %%rax\n\tpush %%r11\n\t"
    "mov %%r10, %%r8\n\tmov %%rdx, %%rcx\n\tmov %%rsi, %%rdx\n\tmov %%rdi, %%rsi\n\tmov %%rax, %%rdi\n\t"
    "call copied_call\n\t"
    "pop %%r11\n\tpop %%rdi\n\tmov $1, %%ecx\n\tshl $63, %%rcx\n\tcmp %%rcx, %%rax\n\tje 1f\n\t"
    "add $2, %%r11\n\tjmp 2f\n"
    "1:\tmov %%rdi, %%rax\n"
    "2:\tpop %%r10\n\tpop %%r9\n\tpop %%r8\n\tpop %%rdx\n\tpop %%rsi\n\tpop %%rdi\n\tpop %%rsp\n\tjmp *%%r11"
    : : "i"(STACK_END));
}

/* In the place of the `syscall` instruction in glibc's sched_yield. */
COPIED __attribute__((naked)) void copied_yield(void) {
  __asm__(
    "movabs %0, %%rcx\n\tdecq %c1(%%rcx)\n\tjs 1f\n\t"
    "addq %2, (%%rcx)\n\txor %%eax, %%eax\n\tret\n"
    "1:\tmov %3, %%eax\n\tsyscall\n\tret"
    : : "i"(CLOCK_PAGE), "i"(8 * FREE_YIELDS), "i"(CALL_NS), "i"(SYS_sched_yield));
}
#endif

/* -- in the supervisor -------------------------------------------------------------------- */

void share_shortcuts(void) {
  shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, clock_file, 4096);
  if (shared == MAP_FAILED) fail("no memory left");
}

size_t shortcuts_size(void) { return sizeof *shared; }

/* Lets a descriptor be read or written without a stop, or no more. */
void mark(struct process *p, int fd, bool writes, bool passes) {
  if (fd < 0 || fd >= KNOWN_FILES || p->passes[writes][fd] == passes) return;
  p->passes[writes][fd] = passes;
  if (owner == p - processes) owner = -1;
}

/* Tells the code in the program which descriptors it may use. */
void bring_shortcuts(int process) {
  if (owner != process) memcpy(shared->passes, processes[process].passes, sizeof shared->passes);
  owner = process;
  clocks[STAT_HOST] = processes[process].stat_page ? (int64_t)shared_device(0) : 0;
  clocks[STAT_USER] = has_one_user ? (int64_t)processes[process].users.user[EFFECTIVE] : -1;
  clocks[STAT_GROUP] = processes[process].users.group[EFFECTIVE];
}

/* Marks have changed otherwise than by `mark`. */
void drop_shortcuts(void) { owner = -1; }

/* Takes over what a thread has done since it was resumed. */
void take_shortcuts(int process, int thread) {
  const char *data = shared->data;
  for (uint32_t i = 0; i < shared->count; i++) {
    const struct call *c = &shared->calls[i];
    note(thread, c->now, c->number, c->file, c->at, c->size, 0);
    busy_calls += c->number == SYS_newfstatat || c->number == SYS_fstat;
    if (c->number == SYS_write) { take_written(&processes[process], (int)c->file, data, c->size); data += c->size; }
    if (c->number == SYS_setsockopt) take_option(&processes[process], (int)c->file, (int)c->at, (int)c->size, c->value);
  }
  shared->count = shared->used = 0;
}

#ifdef __x86_64__
uint64_t free_instruction(void) { return address_in_program(copied_read) + 4; }

/* Patches the instruction of a thread's present call, so that later calls from there need no stop. */
void shorten(struct thread *t) {
  enum { REACH = 136, JUMP = 5 };
  struct process *p = &processes[t->process];
  uint64_t at = t->regs.rip - 2, entry = address_in_program(copied_entry);
  unsigned char near[REACH], code[32];
  if (!p->near || at - p->near < 4096 || at - p->near > INT32_MAX || p->near_used + sizeof code > 4096) return;
  read_memory(p, at, near, sizeof near);
  if (near[0] != 0x0f || near[1] != 0x05) return;
  int gap, run = 0; /* the first unused bytes that a short jump reaches */
  for (gap = 2; gap < 2 + 127 + JUMP && run < JUMP; gap++) run = near[gap] == 0xcc ? run + 1 : 0;
  if (run < JUMP) return;
  gap -= JUMP;
  uint64_t to = p->near + p->near_used;
  static const unsigned char way[] = {
    0x4c, 0x8d, 0x1d, 12, 0, 0, 0,      /* lea r11, [rip+12]: the place of `syscall` */
    0x48, 0xb9, 0, 0, 0, 0, 0, 0, 0, 0, /* mov rcx, entry */
    0xff, 0xe1,                         /* jmp rcx */
    0x0f, 0x05,                         /* syscall */
    0xe9, 0, 0, 0, 0,                   /* jmp back */
  };
  int32_t back = (int32_t)((int64_t)(at + 2) - (int64_t)(to + sizeof way));
  memcpy(code, way, sizeof way);
  memcpy(code + 9, &entry, 8);
  memcpy(code + sizeof way - 4, &back, 4);
  unsigned char far[JUMP] = {0xe9}, near_jump[2] = {0xeb, (unsigned char)(gap - 2)};
  int32_t distance = (int32_t)((int64_t)to - (int64_t)(at + (uint64_t)gap + JUMP));
  memcpy(far + 1, &distance, 4);
  if (!patch_memory(p, to, code, sizeof code) || !patch_memory(p, at + (uint64_t)gap, far, sizeof far)) return;
  patch_memory(p, at, near_jump, sizeof near_jump);
  p->near_used += sizeof code;
}

/* Lets most calls of glibc's sched_yield return without a stop: Erlang makes thousands before each sleep.
 * "mov eax, 24; syscall" becomes a call through a pointer in the lowest page, which has the same length. */
static void shorten_yield(struct thread *t) {
  enum { LOWEST_PAGE = 0x10000, LENGTH = 7 };
  static const unsigned char expected[] = {0xb8, SYS_sched_yield, 0, 0, 0, 0x0f, 0x05, 0x48, 0x3d, 0x01, 0xf0, 0xff, 0xff, 0x73, 0x01, 0xc3};
  static const unsigned char call[LENGTH] = {0xff, 0x14, 0x25, 0, 0, LOWEST_PAGE >> 16, 0};
  struct process *p = &processes[t->process];
  uint64_t at = t->asked.rip - LENGTH, to = address_in_program(copied_yield);
  unsigned char code[sizeof expected];
  read_memory(p, at, code, sizeof code);
  if (memcmp(code, expected, sizeof code)) return;
  for (int i = 0; i < thread_count; i++)
    if (threads[i].process == t->process && threads[i].regs.rip == at + LENGTH - 2) return; /* it is between the two */
  if (make_call(t, SYS_mmap, LOWEST_PAGE, 4096, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE, (uint64_t)-1, 0) != LOWEST_PAGE) return;
  if (patch_memory(p, LOWEST_PAGE, &to, sizeof to)) patch_memory(p, at, call, sizeof call);
}
#endif

void on_yield(struct thread *t) {
  enum { BEFORE_SHORTENING = 200, AS_CALLS = 16 };
#ifdef __x86_64__
  if (++processes[t->process].yields == BEFORE_SHORTENING) shorten_yield(t);
#endif
  answer(t, 0);
  yield_turn(t, AS_CALLS);
}
