# From the root of the repository: docker build -f examples/entities/Dockerfile -t bank:1 .
FROM python:3.15-slim-trixie AS build
COPY . /source
RUN pip wheel --no-cache-dir --no-deps --wheel-dir /wheels /source

FROM python:3.15-slim-trixie
# A live node needs only these of kactors' dependencies; the others are for simulations and tools.
RUN pip install --no-cache-dir attrs crc32c cryptography msgpack prometheus-client sortedcontainers
RUN pip install --no-cache-dir fastapi uvicorn wsproto
RUN --mount=from=build,source=/wheels,target=/wheels pip install --no-cache-dir --no-deps /wheels/*.whl
WORKDIR /app
COPY examples/entities/app.py examples/entities/bank.py examples/entities/chat.py ./
USER 1000
ENTRYPOINT ["python", "-m", "uvicorn", "app:app"]
