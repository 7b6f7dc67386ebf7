/* The settings and messages of a program in a container. */
#include "container.h"
#include <fnmatch.h>

void read_container_setting(const char *key, const char *value) {
  if (!strcmp(key, "input")) stream_settings.input = true;
  else if (!strcmp(key, "lazy_polling")) stream_settings.lazy_polling = true;
  else if (!strcmp(key, "output")) stream_settings.output = atoi(value);
  else if (!strcmp(key, "memory")) set_memory_limit(strtoll(value, NULL, 10));
}

static bool is_named(const struct process *p, const char *pattern) {
  char name[64];
  if (!p->up || !read_about(p->pid, "comm", name, sizeof name)) return false;
  name[strcspn(name, "\n")] = 0;
  return !fnmatch(pattern, name, 0);
}

/* Sends a signal to a random process whose name matches a pattern; returns whether there is one. */
static bool signal_one(int signal, const char *pattern) {
  int chosen = -1, count = 0;
  for (int i = 0; i < process_count; i++)
    if (is_named(&processes[i], pattern) && !(draw(&order) % (uint64_t)++count)) chosen = i;
  interrupt(chosen, NULL, signal);
  return count;
}

void on_container_order(const struct message *m, const char *data) {
  switch (m->a) {
    case SET_MEMORY_LIMIT: set_memory_limit(m->b); break;
    case MEASURE_MEMORY: tell_now(FROM_CONTAINER, RESULT, used_memory(), NULL, 0); break;
    case END_PROCESSES: end_children_first(); break;
    case SET_VOLUME: set_volume((int)m->b, data); break;
    case SIGNAL_ONE: tell(FROM_CONTAINER, SIGNALED, signal_one((int)m->b, data), NULL, 0); break;
    default: on_stream_order((enum container_order)m->a, m->b, data, m->size - sizeof *m);
  }
}
