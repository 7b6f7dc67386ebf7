/* Prints the number that LMDB has in /srv, and then commits and prints the next ones. The argument has its flags. */
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int main(int count, char **words) {
  MDB_env *environment;
  MDB_txn *transaction;
  MDB_dbi table;
  MDB_val key = {1, "n"}, value;
  setvbuf(stdout, NULL, _IONBF, 0);
  if (mdb_env_create(&environment) || mdb_env_open(environment, "/srv", atoi(words[1]), 0644)) return 1;
  if (mdb_txn_begin(environment, NULL, 0, &transaction) || mdb_dbi_open(transaction, NULL, 0, &table)) return 1;
  long number = mdb_get(transaction, table, &key, &value) ? 0 : atol(value.mv_data);
  printf("recovered %ld\n", number);
  for (;; usleep(100000)) {
    char text[32];
    value = (MDB_val){sprintf(text, "%ld", ++number) + 1, text};
    if (mdb_put(transaction, table, &key, &value, 0) || mdb_txn_commit(transaction)) return 1;
    printf("acknowledged %ld\n", number);
    if (mdb_txn_begin(environment, NULL, 0, &transaction)) return 1;
  }
}
