/* Lets the world read the frames of Python while a thread is stopped in the call of a point. */
#include "supervisor.h"

enum { NOT_ASKED = 0, HAS_NO_FRAMES = -1 }; /* else `image` is a number from 1 */

bool wants_frames;

/* Asks about the call that leads to the next message with this kind and number. The world answers
 * only within a turn, so this is not for calls that were parked and now go on. */
void ask_for_frames(struct thread *t, enum from_tracer kind, int64_t number) {
  static int images;
  struct process *p = &processes[t->process];
  if (!wants_frames || p->image == HAS_NO_FRAMES)
    return;
  if (p->image == NOT_ASKED)
    p->image = ++images;
  int32_t caller[] = {p->pid, p->image, t->number};
  if (!ask(ASK_FRAMES, number, kind, caller, sizeof caller))
    p->image = HAS_NO_FRAMES;
}
