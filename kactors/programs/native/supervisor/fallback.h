/* Hosts without namespaces, where the machine forbids them. The supervisor translates paths and process
 * numbers, and Landlock keeps programs from the machine's files. Nothing here runs where there are namespaces.
 *
 *   fallback_start.c    Landlock, privileges, and the system calls that always stop
 *   fallback_names.c    where the files really are that programs name
 *   fallback_paths.c    system calls with paths, and addresses of local sockets
 *   fallback_numbers.c  process numbers that repeat
 */
#ifndef KACTORS_FALLBACK_H
#define KACTORS_FALLBACK_H

#include "files.h"
#include <dirent.h>

/* What a call does to the file that it names. */
enum use { READS, WRITES, CREATES, CHANGES };

/* fallback_start.c */
int has_landlock(char **words);
int enter_fallback(const struct launch *launch, int output);
void execute_in_fallback(const struct launch *launch);
extern const int fallback_absent_calls[], fallback_stopped_calls[]; /* each ends with -1 */

/* fallback_names.c */
extern char host_disk[PATH], keeper_folder[PATH];
void begin_names(const struct launch *launch);
const char *shown_source(int index);
bool is_below(const char *path, const char *folder);
const char *as_seen(const char *real);
bool absolute_name(struct thread *t, int folder, const char *path, bool follows, char *to);
int resolve(pid_t pid, const char *seen, enum use use, char *to);
int list_both_layers(int folder, struct dirent ***entries, int (*order)(const struct dirent **, const struct dirent **));

/* fallback_paths.c */
bool is_path_call(int number);
bool on_translated_path(struct thread *t);

/* fallback_numbers.c */
void begin_numbers(int first);
int new_number(pid_t tid);
pid_t real_number(int number);
char *fixed_process_file(struct thread *t, const char *name);

#endif
