# Makes an empty database in a folder, when the image is built: that saves seconds in each run.
set -e
newest=$(ls -v /usr/lib/postgresql/*/bin/initdb | tail -n 1)
PATH=$(dirname "$newest"):$PATH
TZ=GMT initdb --username shop --auth trust --no-locale --wal-segsize 1 --no-sync "$1"
postgres --single -F -c log_checkpoints=off -D "$1" postgres <<SQL
UPDATE pg_database SET datistemplate = false
DROP DATABASE template0
DROP DATABASE template1
SQL
chmod -R a+rX "$1"
