/* The devices and types of file systems, as programs see them.
 *
 * All volumes are folders of one real file system. Programs choose how to write by what they find: MariaDB maps
 * its log and never syncs it if that is on the device of /dev/shm. So each volume is shown as a device of its own.
 */
#include "files.h"
#include <linux/magic.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>

#define VIRTUAL_DISK 259 /* the major number of NVMe disks */
#define FIRST_ANONYMOUS 20

static const struct file_system { const char *name; long magic; bool is_disk; } file_systems[] = {
  {"ext4", EXT4_SUPER_MAGIC, true}, {"overlay", OVERLAYFS_SUPER_MAGIC, true},
  {"tmpfs", TMPFS_MAGIC, false}, {"sysfs", SYSFS_MAGIC, false}, {"cgroup2", CGROUP2_SUPER_MAGIC, false},
};

static struct mount { char *path; uint64_t id; uint32_t device; const struct file_system *type; } *mounts, root = {"/", 0, ROOT_DEVICE, file_systems};
static int mount_count;

/* `setting` is "NUMBER TYPE PATH"; mounts of the same volume have the same number. */
void add_device(const char *setting) {
  char name[16];
  unsigned number;
  int path_at = 0;
  if (sscanf(setting, "%u %15s %n", &number, name, &path_at) != 2) return;
  const struct file_system *type = file_systems;
  for (size_t i = 0; i < sizeof file_systems / sizeof *file_systems; i++)
    if (!strcmp(name, file_systems[i].name)) type = &file_systems[i];
  if (!number) { root.type = type; return; }
  dev_t device = type == file_systems ? makedev(VIRTUAL_DISK, number) : makedev(0, FIRST_ANONYMOUS + number);
  mounts = grown(mounts, mount_count, sizeof *mounts);
  mounts[mount_count++] = (struct mount){strdup(setting + path_at), 0, (uint32_t)device, type};
}

uint64_t mount_id_of(int file) {
  struct statx about;
  return file < 0 || statx(file, "", AT_EMPTY_PATH, STATX_MNT_ID, &about) ? 0 : about.stx_mnt_id;
}

/* Looks up the mounts before the program can change its root. */
void find_mounts(struct thread *t) {
  for (int i = 0; i < mount_count && !has_landlock_only; i++) {
    int top = open_path(t, AT_FDCWD, mounts[i].path, O_PATH);
    mounts[i].id = mount_id_of(top);
    if (top >= 0) close(top);
  }
}

static const struct mount *mount_with(uint64_t id) {
  for (int i = 0; id && i < mount_count; i++)
    if (mounts[i].id == id) return &mounts[i];
  return &root;
}

/* Notes the device of a file of the disk; returns whether that outlives a power failure. */
bool find_device(struct inode *inode, int file) {
  const struct mount *mount = mount_with(mount_id_of(file));
  inode->shown_device = mount->device;
  return mount->type->is_disk;
}

/* Corrects the result of statfs for a file of the disk. */
void describe_file_system(int file, struct statfs *about) {
  const struct mount *mount = mount_with(mount_id_of(file));
  about->f_type = mount->type->magic;
  about->f_fsid = (fsid_t){{(int)mount->device, 0}};
}

/* Returns the type of a mount for the tables in /proc, with its device and the name of its source. */
const char *describe_mount(uint64_t id, dev_t *device, char source[32]) {
  const struct mount *mount = mount_with(id);
  *device = mount->device;
  if (mount->type != file_systems) snprintf(source, 32, "%s", mount->type->name);
  else if (mount == &root) snprintf(source, 32, "/dev/vda");
  else snprintf(source, 32, "/dev/nvme%un1", minor(mount->device));
  return mount->type->name;
}
