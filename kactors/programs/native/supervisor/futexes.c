/* Futexes. Those within one process are queues of the supervisor; the kernel has those that processes share. */
#include "supervisor.h"
#include <linux/futex.h>

#define LOCK_PI2 13

/* Returns the thread that has waited longest for a futex, or NULL. */
static struct thread *first_waiter(int process, uint64_t at, uint32_t bits) {
  struct thread *first = NULL;
  for (int i = 0; i < thread_count; i++) {
    struct thread *t = &threads[i];
    if (t->state == PARKED && t->wait == FOR_FUTEX && t->futex == at && t->bits & bits && t->process == process &&
        (!first || t->turn < first->turn)) first = t;
  }
  return first;
}

int wake_futex(int process, uint64_t at, int most, uint32_t bits) {
  int woken = 0;
  for (struct thread *t; woken < most && (t = first_waiter(process, at, bits)); woken++) answer(t, 0);
  return woken;
}

/* Changes the second futex of FUTEX_WAKE_OP; returns whether its waiters are to be woken. */
static bool change_second(struct thread *t) {
  struct process *p = &processes[t->process];
  uint32_t code = (uint32_t)t->regs.r9;
  int32_t operand = (int32_t)(code << 8) >> 20, compared = (int32_t)(code << 20) >> 20, old, value;
  t->bad_address |= !read_memory(p, t->regs.r8, &old, 4);
  if (code >> 28 & FUTEX_OP_OPARG_SHIFT) operand = (int32_t)(1u << (operand & 31));
  switch (code >> 28 & 7) {
    case FUTEX_OP_SET: value = operand; break;
    case FUTEX_OP_ADD: value = (int32_t)((uint32_t)old + (uint32_t)operand); break;
    case FUTEX_OP_OR: value = old | operand; break;
    case FUTEX_OP_ANDN: value = old & ~operand; break;
    default: value = old ^ operand;
  }
  write_result(t, t->regs.r8, &value, 4);
  switch (code >> 24 & 15) {
    case FUTEX_OP_CMP_EQ: return old == compared;
    case FUTEX_OP_CMP_NE: return old != compared;
    case FUTEX_OP_CMP_LT: return old < compared;
    case FUTEX_OP_CMP_LE: return old <= compared;
    case FUTEX_OP_CMP_GT: return old > compared;
    default: return old >= compared;
  }
}

static int requeue(struct thread *t) {
  const struct user_regs_struct *r = &t->regs;
  int count = wake_futex(t->process, r->rdi, (int)r->rdx, ~0u);
  struct thread *waiter;
  for (int left = (int)r->r10; left > 0 && r->r8 != r->rdi && (waiter = first_waiter(t->process, r->rdi, ~0u)); left--, count++)
    waiter->futex = r->r8;
  return count;
}

/* Returns whether the kernel clears a word at the end of a thread. pthread_join waits for it as for a shared futex,
 * often as long as the program runs, and waits in the kernel cost more. */
static bool marks_end_of_thread(int process, uint64_t at) {
  for (int i = 0; i < thread_count; i++)
    if (threads[i].cleared == at && threads[i].process == process) return true;
  return false;
}

/* Returns when a wait ends, or INVALID. */
static int64_t end_of(struct thread *t, int operation) {
  const struct user_regs_struct *r = &t->regs;
  if (operation == FUTEX_WAIT) return from_now(span(&processes[t->process], r->r10));
  return until(t, r->r10, r->rsi & FUTEX_CLOCK_REALTIME || operation == FUTEX_LOCK_PI);
}

static void leave_to_kernel(struct thread *t, int operation) {
  bool waits = operation == FUTEX_WAIT || operation == FUTEX_WAIT_BITSET || operation == FUTEX_LOCK_PI || operation == LOCK_PI2 ||
               operation == FUTEX_WAIT_REQUEUE_PI;
  if (!waits) {
    bool counts = operation == FUTEX_WAKE || operation == FUTEX_WAKE_BITSET; /* its result is the number of those woken */
    if (!finish_call(t) || (counts && (long)t->regs.rax <= 0)) return;
    stirs = true;
    if (!counts || !take_woken((int)t->regs.rax)) wake_sleepers(true);
    return;
  }
  int64_t end = end_of(t, operation);
  if (end == INVALID) return;
  /* The kernel must not get the timeout, which it would count in real time. The supervisor ends the wait. */
  t->regs.r10 = 0;
  t->may_sleep_again = operation != FUTEX_WAIT && operation != FUTEX_WAIT_BITSET;
  wait_in_kernel(t, end);
}

static bool has_value(struct thread *t, uint32_t expected) {
  uint32_t value;
  bool readable = read_memory(&processes[t->process], t->regs.rdi, &value, 4);
  if (!readable || value != expected) answer(t, readable ? -EAGAIN : -EFAULT);
  return readable && value == expected;
}

void on_futex(struct thread *t) {
  const struct user_regs_struct *r = &t->regs;
  int operation = r->rsi & FUTEX_CMD_MASK, most = (int)r->rdx > 0 ? (int)r->rdx : 1;
  uint32_t bits = operation == FUTEX_WAIT_BITSET || operation == FUTEX_WAKE_BITSET ? (uint32_t)r->r9 : ~0u;
  if (!bits || r->rdi % 4) return; /* the kernel refuses it */
  if (!(r->rsi & FUTEX_PRIVATE_FLAG) && !marks_end_of_thread(t->process, r->rdi)) { leave_to_kernel(t, operation); return; }
  switch (operation) {
    case FUTEX_WAIT: case FUTEX_WAIT_BITSET: {
      int64_t end = end_of(t, operation);
      if (end == INVALID || !has_value(t, (uint32_t)r->rdx)) return;
      t->futex = r->rdi;
      t->bits = bits;
      park(t, FOR_FUTEX, end);
      recognise_housekeeping(t);
      return;
    }
    case FUTEX_WAKE: case FUTEX_WAKE_BITSET: answer(t, wake_futex(t->process, r->rdi, most, bits)); return;
    case FUTEX_WAKE_OP: {
      bool second = change_second(t);
      if (t->bad_address) { answer(t, -EFAULT); return; }
      int woken = wake_futex(t->process, r->rdi, most, ~0u);
      answer(t, woken + (second ? wake_futex(t->process, r->r8, (int)r->r10, ~0u) : 0));
      return;
    }
    case FUTEX_CMP_REQUEUE: if (has_value(t, (uint32_t)r->r9)) answer(t, requeue(t)); return;
    case FUTEX_REQUEUE: answer(t, requeue(t)); return;
    default: leave_to_kernel(t, operation); /* priority inheritance */
  }
}
