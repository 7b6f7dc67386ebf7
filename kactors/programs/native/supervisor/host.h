/* Declarations of the parts that make a simulated host for the kernel, and start programs in it.
 *
 *   keeper.c    the process that holds the namespaces and folders of all hosts
 *   mounts.c    the files of a host
 *   users.c     the users of hosts
 *   single_user.c  other users, where the kernel has only one
 *   start.c     the start of a program
 *   confine.c   the system calls and privileges that the kernel refuses
 *   fallback.h  lists the parts for machines that forbid namespaces
 */
#ifndef KACTORS_HOST_H
#define KACTORS_HOST_H

#include "supervisor.h"
#include <sys/stat.h>

#define PATH 4096

/* A list of texts that ends with NULL. */
struct words { char **items; int count; };

/* The settings of a program; `Launch` and `HostFolder.settings` in Python write them. */
struct launch {
  struct words arguments, environment, groups, shown; /* `shown`: see fallback_names.c */
  const char *program, *directory, *name;
  const char *folder, *sandbox, *processes, *inodes; /* relative to the keeper's folder */
  uint32_t user, group;
  uint32_t machine;   /* the host, or the container's node */
  int first_number; /* of processes, without namespaces */
  uint64_t capabilities;
  bool no_new_privileges, mounts_proc;
};

/* keeper.c */
int keep(const char *folder, const char *name, int fd);
int open_kept(const char *folder, const char *name);

/* mounts.c */
extern const char *failed_step;
extern int failed_error;
int check(int result, const char *step);
int open_in_root(int root, const char *path, int flags);
int make_path(int root, const char *path, bool is_folder);
int prepare_mounts(bool is_folder_suitable);
int make_root(char **words);
int mount_overlay(char **words);
int mount_bind(char **words);
int mount_tmpfs(char **words);
int seal_root(char **words);
int open_host_file(char **words);
int enter_mounts(int keeper_mounts, int base, int host_mounts, bool mounts_proc);

/* users.c */
int enter_user_namespace(bool *has_all_users);

/* start.c */
void add_word(struct words *words, char *word);

/* single_user.c */
extern const int user_calls[]; /* ends with -1 */
void begin_as_user(struct process *p, const struct launch *launch);

/* confine.c */
int forbid_calls(void);
int drop_privileges(const struct launch *launch);

/* filter.c */
int install_filter(void);

/* inodes.c */
void open_inodes(const struct launch *launch, int output);

#endif
