/* What the kernel refuses a program whatever the supervisor does: system calls and privileges that reach the machine. */
#include "fallback.h"
#include <grp.h>
#include <linux/audit.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stddef.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>

static const int forbidden_calls[] = {
  SYS_mount, SYS_umount2, SYS_pivot_root, SYS_open_tree, SYS_move_mount, SYS_fsopen, SYS_fsconfig, SYS_fsmount, SYS_fspick,
  442 /* mount_setattr */, SYS_setns, SYS_open_by_handle_at, SYS_fanotify_init, SYS_quotactl, 443 /* quotactl_fd */,
  SYS_ptrace, SYS_process_vm_readv, SYS_process_vm_writev, SYS_bpf, SYS_perf_event_open, SYS_syslog, SYS_acct, SYS_vhangup,
  SYS_reboot, SYS_kexec_load, SYS_kexec_file_load, SYS_init_module, SYS_finit_module, SYS_delete_module,
  SYS_swapon, SYS_swapoff, SYS_iopl, SYS_ioperm,
};

/* Libraries do without these if they seem to be missing. Keyrings are inherited from the user's session; the
 * arguments of clone3 and the operations of io_uring are out of a filter's sight. */
static const int absent_calls[] = {
  SYS_add_key, SYS_request_key, SYS_keyctl, SYS_clone3, SYS_io_uring_setup, SYS_io_uring_enter, SYS_io_uring_register,
  SYS_userfaultfd, SYS_name_to_handle_at, 457 /* statmount */, 458 /* listmount */,
};

#define NEWEST_CALL 466 /* removexattrat; the calls of the x32 interface are far above it, too */
#define NEW_NAMESPACES (CLONE_NEWNS | CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWUSER | CLONE_NEWPID | CLONE_NEWNET)

static struct sock_filter code[512];
static unsigned short length;

static void load(size_t offset) { code[length++] = (struct sock_filter)BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)offset); }
static void load_argument(int index) { load(offsetof(struct seccomp_data, args) + 8 * (size_t)index); }
static void finish(uint32_t action) { code[length++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, action); }
static void jump(int test, uint32_t value, int if_true, int if_false) {
  code[length++] = (struct sock_filter)BPF_JUMP(BPF_JMP | test | BPF_K, value, (uint8_t)if_true, (uint8_t)if_false);
}
static void refuse_if(int test, uint32_t value, int error) { jump(test, value, 0, 1); finish(SECCOMP_RET_ERRNO | (uint32_t)error); }

/* Refuses a call if its argument passes a test, and else allows it. */
static void refuse_argument(int call, int index, int test, uint32_t value) {
  jump(BPF_JEQ, (uint32_t)call, 0, 4);
  load_argument(index);
  refuse_if(test, value, EPERM);
  finish(SECCOMP_RET_ALLOW);
}

/* Network namespaces do not separate all families of sockets: AF_VSOCK leads to the hypervisor. */
static void refuse_families(int call) {
  static const int families[] = {AF_UNIX, AF_INET, AF_INET6, AF_NETLINK};
  enum { COUNT = sizeof families / sizeof *families };
  jump(BPF_JEQ, (uint32_t)call, 0, COUNT + 3);
  load_argument(0);
  for (int i = 0; i < COUNT; i++) jump(BPF_JEQ, (uint32_t)families[i], COUNT - i, 0);
  finish(SECCOMP_RET_ERRNO | EAFNOSUPPORT);
  finish(SECCOMP_RET_ALLOW);
}

static void end_calls_with(const int *calls, uint32_t action) {
  for (; *calls >= 0; calls++) { jump(BPF_JEQ, (uint32_t)*calls, 0, 1); finish(action); }
}

/* Without namespaces the supervisor has to see these calls, and the owner of a descriptor could be any process. */
static void confine_fallback(void) {
  end_calls_with(fallback_absent_calls, SECCOMP_RET_ERRNO | ENOSYS);
  for (int call = 0; call <= NEWEST_CALL; call++)
    if (is_path_call(call)) end_calls_with((int[]){call, -1}, SECCOMP_RET_TRACE);
  end_calls_with(fallback_stopped_calls, SECCOMP_RET_TRACE);
  jump(BPF_JEQ, SYS_fcntl, 0, 6);
  load_argument(1);
  refuse_if(BPF_JEQ, F_SETOWN, EPERM);
  refuse_if(BPF_JEQ, F_SETOWN_EX, EPERM);
  finish(SECCOMP_RET_ALLOW);
  /* The requests of terminals and sockets are short. Others, such as FS_IOC_SETFLAGS, change files that are only open for reading. */
  jump(BPF_JEQ, SYS_ioctl, 0, 10);
  load_argument(1);
  refuse_if(BPF_JEQ, TIOCSTI, EPERM);
  refuse_if(BPF_JEQ, FIOSETOWN, EPERM);
  refuse_if(BPF_JEQ, SIOCSPGRP, EPERM);
  refuse_if(BPF_JGT, 0xffff, ENOTTY);
  finish(SECCOMP_RET_ALLOW);
}

/* Installs the filter of the boundary. Its refusals rank above the stops of filter.c. */
int forbid_calls(void) {
  load(offsetof(struct seccomp_data, arch));
  jump(BPF_JEQ, MACHINE_AUDIT_ARCH, 1, 0); /* the calls of i386 (int 0x80) and of 32-bit Arm have other numbers */
  finish(SECCOMP_RET_ERRNO | ENOSYS);
  load(offsetof(struct seccomp_data, nr));
  jump(BPF_JEQ, (uint32_t)-1, 0, 1); /* a call that the supervisor has answered */
  finish(SECCOMP_RET_ALLOW);
  refuse_if(BPF_JGT, NEWEST_CALL, ENOSYS);
  for (size_t i = 0; i < sizeof forbidden_calls / sizeof *forbidden_calls; i++) refuse_if(BPF_JEQ, (uint32_t)forbidden_calls[i], EPERM);
  for (size_t i = 0; i < sizeof absent_calls / sizeof *absent_calls; i++) refuse_if(BPF_JEQ, (uint32_t)absent_calls[i], ENOSYS);
  if (has_one_user) end_calls_with(user_calls, SECCOMP_RET_TRACE);
  if (has_landlock_only) confine_fallback();
  refuse_argument(SYS_clone, 0, BPF_JSET, NEW_NAMESPACES | CLONE_UNTRACED);
  refuse_argument(SYS_unshare, 0, BPF_JSET, NEW_NAMESPACES | 0x80 /* CLONE_NEWTIME */);
  refuse_argument(SYS_seccomp, 1, BPF_JSET, SECCOMP_FILTER_FLAG_NEW_LISTENER); /* it would rank above the stops */
  refuse_argument(SYS_ioctl, 1, BPF_JEQ, TIOCSTI);
  refuse_families(SYS_socket);
  refuse_families(SYS_socketpair);
  finish(SECCOMP_RET_ALLOW);
  struct sock_fprog program = {length, code};
  return check((int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0, &program), "install a seccomp filter");
}

/* Becomes the program's user. CAP_SYS_ADMIN is never kept: with it, read-only mounts could be made writable. */
int drop_privileges(const struct launch *launch) {
  if (has_landlock_only) return 0; /* `enter_fallback` has done it */
  uint64_t retained = launch->capabilities & ~(1ULL << CAP_SYS_ADMIN);
  for (int capability = 0; capability < 64; capability++)
    if (!(retained >> capability & 1) && prctl(PR_CAPBSET_DROP, capability) && errno != EINVAL) return check(-1, "drop capabilities");
  /* The kernel gives set-user-ID programs such as su random addresses, and root does not need the bit. */
  if ((launch->no_new_privileges || !launch->user || has_one_user) && check(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "forbid new privileges")) return -1;
  if (has_one_user) return 0;
  gid_t *groups = calloc((size_t)launch->groups.count + 1, sizeof *groups);
  for (int i = 0; groups && i < launch->groups.count; i++) groups[i] = (gid_t)strtoul(launch->groups.items[i], NULL, 10);
  if (check(setgroups((size_t)launch->groups.count, groups), "set the groups") || check(setgid(launch->group), "set the group")) return -1;
  return check(setuid(launch->user), "set the user");
}
