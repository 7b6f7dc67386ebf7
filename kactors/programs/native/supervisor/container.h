/* Declarations of the parts that only programs in containers use; container.py is their other side.
 *
 *   container.c  settings and messages
 *   streams.c    standard input, output and error: pipes or a terminal
 *   memory.c     the memory limit
 *   volumes.c    volumes that are full or fail
 */
#ifndef KACTORS_CONTAINER_H
#define KACTORS_CONTAINER_H

#include "host.h"

/* The first number of a message CONTAINER from the world, and of one FROM_CONTAINER to it. */
enum container_order { TAKE_INPUT = 1, END_INPUT, RESIZE_TERMINAL, HOLD_OUTPUT, SET_MEMORY_LIMIT, MEASURE_MEMORY, SET_VOLUME, SIGNAL_ONE,
                       END_PROCESSES };
enum container_news { STARTED = 1, PRINTED, PRINTED_ERROR, INPUT_TAKEN, OUT_OF_MEMORY, RESULT, VOLUME_REFUSED, SIGNALED };

/* streams.c */
extern struct stream_settings { enum { TO_FILE, ONE_PIPE, TWO_PIPES, PSEUDO_TERMINAL } output; bool input, lazy_polling; } stream_settings;
void open_streams(void);
int take_streams(uint32_t user);
void keep_streams(void);
void on_stream_order(enum container_order order, int64_t number, const char *data, size_t size);

/* memory.c */
int watch_memory(void);
void set_memory_limit(int64_t bytes);
int64_t used_memory(void);
int64_t mapped_file_bytes(void);

/* volumes.c */
void set_volume(int index, const char *settings);

/* container.c */
void read_container_setting(const char *key, const char *value);

#endif
