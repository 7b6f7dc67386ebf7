/* Writes two pages a second apart, and saves each with the call that is named: fsync, msync or range. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

int main(int count, char **words) {
  char page[4096];
  int file = open("/srv/file", O_RDWR | O_CREAT, 0644);
  fsync(file);
  for (char mark = 'a'; count > 1 && mark <= 'b'; mark++) {
    sleep(1);
    if (write(file, memset(page, mark, sizeof page), sizeof page) < 0) return 1;
    if (!strcmp(words[1], "fsync")) fsync(file);
    else if (!strcmp(words[1], "msync")) msync(mmap(NULL, 8192, PROT_READ, MAP_SHARED, file, 0), 8192, MS_SYNC);
    else sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
  }
  pause();
}
