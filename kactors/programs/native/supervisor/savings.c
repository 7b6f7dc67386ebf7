/* Savings of real time: threads stay on the supervisor's core, and the JVM's housekeeping rests. */
#include "supervisor.h"
#include <sched.h>

bool rests_housekeeping;
static int core = -1;

/* Notes the core for this turn of the program. kactors keeps the supervisor on its own; see one_core.py. */
void note_core(void) { core = sched_getcpu(); }

/* Moves a thread that is about to run to the supervisor's core. If that is refused, it only runs more slowly. */
void follow_core(struct thread *t) {
  cpu_set_t cores;
  if (core < 0 || core >= CPU_SETSIZE || t->core == core + 1) return;
  t->core = core + 1;
  CPU_ZERO(&cores);
  CPU_SET((size_t)core, &cores);
  sched_setaffinity(t->tid, sizeof cores, &cores);
}

/* Looks once, at a thread's first wait with a timeout, whether it is one of the JVM that only samples counters and
 * frees unused memory. These two wake an idle JVM 24 times a second, and nothing in Java waits for them. */
void recognise_housekeeping(struct thread *t) {
  char name[32];
  if (!rests_housekeeping || t->is_recognised || t->end == NEVER) return;
  t->is_recognised = true;
  t->rests = read_about(t->tid, "comm", name, sizeof name) && (!strcmp(name, "VM Periodic Tas\n") || !strcmp(name, "Monitor Deflati\n"));
}
