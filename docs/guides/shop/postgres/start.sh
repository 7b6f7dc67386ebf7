# Copies the image's empty database to the volume at the first start, and runs PostgreSQL.
set -e
if [ ! -d /data/db ]; then
  rm -rf /data/new
  cp -r /app/empty /data/new
  sync
  mv /data/new /data/db
  sync
fi
chmod 700 /data/db
exec /usr/lib/postgresql/*/bin/postgres -D /data/db -h '*' -k /tmp -c hba_file=/app/pg_hba.conf -c jit=off
