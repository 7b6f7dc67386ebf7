/* Takes as many MiB as its second argument says, in the way that its first one names. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define IS(name) !strcmp(words[1], name)

static char block[1 << 20];

static void touch(size_t size, int flags, int file) { memset(mmap(NULL, size, PROT_READ | PROT_WRITE, flags, file, 0), 1, size); }

int main(int count, char **words) {
  long megabytes = atol(words[2]), size = megabytes << 20;
  int file = count > 3 ? open(words[3], O_RDWR | O_CREAT, 0644) : 1;
  memset(block, 'x', sizeof block);
  if (IS("at_once")) touch(size, MAP_PRIVATE | MAP_ANONYMOUS, -1);
  if (IS("populate")) touch(size, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1);
  if (IS("shared")) touch(size, MAP_SHARED | MAP_ANONYMOUS, -1);
  if (IS("mapped") && !ftruncate(file, size)) touch(size, MAP_SHARED, file);
  if (IS("fallocate") && fallocate(file, 0, 0, size)) return errno;
  for (long i = 0; i < megabytes; i++) {
    if (IS("leak")) { touch(1 << 20, MAP_PRIVATE | MAP_ANONYMOUS, -1); usleep(1000); }
    if (IS("write") && write(file, block, sizeof block) < 0) return errno;
  }
  return 0;
}
