/* The way from a Go program's system calls into shortcuts.c, on arm64.
 *
 * All instructions have four bytes, so "svc" itself becomes a jump to the page near the program.
 * Only the one in Go's function Syscall6 is changed. Go expects no register to survive that
 * function, so the code here may use x9 to x17, the flags and the vector registers.
 */
#include "supervisor.h"
#ifdef __aarch64__

#define TEXT(value) #value
#define AS_TEXT(macro) TEXT(macro)
#define JUMP_REACH (128 << 20)

/* Compilers for arm64 have no naked functions, so these two are plain assembly.
 *
 * copied_read has the only instruction that the filter always lets pass.
 *
 * copied_entry comes from a jump, with x16 free, the end of our stack in x15, and the place of an
 * "svc" in x17. It leads there if the call is refused, and else behind it. */
/* clang-format off */
__asm__(".pushsection copied, \"ax\", %progbits\n"
        ".balign 4\n"
        ".globl copied_read, copied_entry\n"
        ".hidden copied_read, copied_entry, copied_call\n"
        "copied_read:\n"
        "  mov x8, " AS_TEXT(SYS_read) "\n"
        "  svc 0\n"
        "  ret\n"
        "copied_entry:\n"
        "  mov x16, sp\n"
        "  sub sp, x15, 80\n"
        "  stp x0, x1, [sp]\n"
        "  stp x2, x3, [sp, 16]\n"
        "  stp x4, x5, [sp, 32]\n"
        "  stp x8, x30, [sp, 48]\n"
        "  stp x16, x17, [sp, 64]\n"
        "  mov x4, x3\n"
        "  mov x3, x2\n"
        "  mov x2, x1\n"
        "  mov x1, x0\n"
        "  mov x0, x8\n"
        "  bl copied_call\n"
        "  mov x9, x0\n"
        "  ldp x0, x1, [sp]\n"
        "  ldp x2, x3, [sp, 16]\n"
        "  ldp x4, x5, [sp, 32]\n"
        "  ldp x8, x30, [sp, 48]\n"
        "  ldp x16, x17, [sp, 64]\n"
        "  mov sp, x16\n"
        "  eor x10, x9, 0x8000000000000000\n" /* REFUSED */
        "  cbz x10, 1f\n"
        "  mov x0, x9\n"
        "  add x17, x17, 4\n"
        "1:br x17\n"
        ".popsection");
/* clang-format on */

uint64_t free_instruction(void) { return address_in_program(copied_read) + 8; }

static uint32_t jump_between(uint64_t from, uint64_t to) {
  return 0x14000000 | (uint32_t)((to - from) >> 2 & 0x3ffffff);
}

void shorten(struct thread *t) {
  /* ldr x5, [sp, 56]; svc 0; cmn x0, 4095 */
  static const uint32_t in_syscall6[] = {0xf9401fe5, CALL_INSTRUCTION, 0xb13ffc1f};
  struct process *p = &processes[t->process];
  uint64_t at = t->regs.rip - CALL_LENGTH, to = p->near + p->near_used;
  uint32_t around[3], jump = jump_between(at, to);
  struct {
    uint32_t code[6];
    uint64_t entry, stack_end;
  } way = {
      {
          0x10000091, /* adr x17, .+16: the place of "svc" */
          0x580000b0, /* ldr x16, entry */
          0x580000cf, /* ldr x15, stack_end */
          0xd61f0200, /* br x16 */
          CALL_INSTRUCTION,
          jump_between(to + 20, at + CALL_LENGTH),
      },
      address_in_program(copied_entry),
      STACK_END,
  };
  if (!p->near || at - p->near < 4096 || p->near_used + sizeof way > 4096 ||
      labs((long)(to - at)) >= JUMP_REACH - 4096)
    return;
  read_memory(p, at - sizeof *around, around, sizeof around);
  if (!memcmp(around, in_syscall6, sizeof around) && patch_memory(p, to, &way, sizeof way) &&
      patch_memory(p, at, &jump, sizeof jump))
    p->near_used += sizeof way;
}

#endif
