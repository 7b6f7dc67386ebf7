# The three images of the shop; docs/guides/images.md has the commands.
FROM debian:13-slim AS redis
RUN apt-get update && apt-get install -y --no-install-recommends redis-server
USER 999
ENTRYPOINT ["redis-server"]

FROM debian:13-slim AS postgres
RUN useradd --uid 999 database && apt-get update && apt-get install -y --no-install-recommends postgresql
COPY --chown=999 postgres/ /app/
USER 999
RUN sh /app/build.sh /app/empty
ENTRYPOINT ["sh", "/app/start.sh"]

FROM debian:13-slim AS shop
RUN apt-get update && apt-get install -y --no-install-recommends python3 python3-redis python3-pg8000
ARG WORKER=app/worker.py
COPY app/ /app/
COPY $WORKER /app/worker.py
WORKDIR /app
USER 999
ENTRYPOINT ["python3", "-u"]
