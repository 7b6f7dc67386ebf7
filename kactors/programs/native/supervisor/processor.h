/* What the tracer needs from each processor. x86_64.h and aarch64.h have the constants and the
 * registers, and the C files of the same names have the functions.
 *
 * On all processors, the tracer names registers by their role in a system call of x86-64:
 *
 *   orig_rax                      the number of the call; -1 outside of one, or to skip it
 *   rdi, rsi, rdx, r10, r8, r9    its six arguments
 *   rax                           its result
 *   rip, rsp                      the program counter and the stack pointer
 */
#ifndef KACTORS_PROCESSOR_H
#define KACTORS_PROCESSOR_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#if defined(__x86_64__)
#include "x86_64.h"
#elif defined(__aarch64__)
#include "aarch64.h"
#else
#error "the tracer supports only x86-64 and arm64"
#endif

#define REGISTER_STATE_SIZE 1024
#define LONGEST_JUMP 32

struct thread;
enum phase { OUTSIDE, BEFORE_CALL, AFTER_CALL }; /* of a thread at a stop */

/* Both return 0, or -1 with errno, as ptrace does. */
long read_registers(pid_t tid, struct user_regs_struct *regs, enum phase phase);
long write_registers(pid_t tid, const struct user_regs_struct *regs);

/* -- system calls ----------------------------------------------------------------------------- */

/* Changes registers that describe a call, so that the instruction at `at` is about to make it. */
void prepare_call(struct user_regs_struct *regs, uint64_t at);

/* Applies the rule in `t->interrupted` to the registers of a thread that is about to get a signal.
 * Returns false if the rule has to be applied again to a further signal. */
bool apply_restart_rule(struct thread *t, int signal);

/* A thread was halted while it slept in the call `t->sleeps_in`. Lets it make the call again;
 * returns false if the call had ended already. */
bool restart_halted_call(struct thread *t);

/* Sees each call of rt_sigaction before it is made. */
void note_signal_action(struct thread *t);

/* -- the start of a program ------------------------------------------------------------------- */

/* Lets a process that has stopped at BREAKPOINT continue behind it. */
void skip_breakpoint(pid_t pid);

/* Writes code that jumps from a function of the vDSO, which has `room` bytes, to an address.
 * Returns its size, or 0 if it does not fit. */
size_t write_jump(unsigned char code[LONGEST_JUMP], uint64_t to, size_t room);

/* Returns the value that a program gets for an entry of its auxiliary vector. */
uint64_t shown_auxiliary(uint64_t type, uint64_t value);

/* Turns off the processor's own sources of randomness for a program that has just been executed. */
void fix_processor(struct thread *t);

/* Returns whether the first stack pointer of a program shows that its addresses are not random. */
bool is_fixed_stack(uint64_t stack);

/* Returns an address for a page that a jump from the program's code reaches; see shortcuts.c. */
uint64_t page_near(uint64_t first_page);

/* -- instructions ----------------------------------------------------------------------------- */

/* Returns whether a thread's next instruction reads the processor's counter of real time. */
bool reads_counter(struct thread *t);

/* Carries that instruction out, with a counter of nanoseconds. */
void answer_counter(struct thread *t, uint64_t ns);

/* Writes all registers that a loop could change, without the traces of single steps. Returns the
 * size, which is a multiple of 8. */
size_t write_register_state(pid_t tid, struct user_regs_struct regs,
                            unsigned char state[REGISTER_STATE_SIZE]);

/* Prepares the next single step of a thread; returns false if it must not be made. */
bool prepare_step(struct thread *t, struct user_regs_struct *regs);

/* Returns whether an instruction adds to memory atomically: a loop with one may count without a
 * trace in its registers. */
bool counts_in_memory(struct thread *t, uint64_t at);
/* Returns the address to which the next instruction adds without a lock; 0 for other instructions.
 * Only the value there tells a counter from a reference count, which each round restores. */
uint64_t counter_address(struct thread *t, const struct user_regs_struct *regs);

#endif
