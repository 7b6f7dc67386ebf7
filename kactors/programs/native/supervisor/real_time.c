/* Waits of the tracer for work that the kernel finishes in the background, in real time. */
#include "supervisor.h"

/* Most such work takes microseconds. On a loaded machine it gets three seconds. */
enum { SHORT_ROUNDS = 200, SHORT_US = 50, LONG_ROUNDS = 3000, LONG_US = 1000 };

/* Sleeps for one round of such a wait, and returns true. After the last round it returns false, and
 * reports `awaited`: what the program sees next depends on real time, so the run may not repeat. */
bool keeps_waiting(int round, const char *awaited) {
  if (round >= SHORT_ROUNDS + LONG_ROUNDS) {
    unheld(awaited, 0);
    return false;
  }
  usleep(round < SHORT_ROUNDS ? SHORT_US : LONG_US);
  return true;
}
