# kactors with its tracer, and without a compiler. docs/platforms.md has the options to run it with.
ARG PYTHON=3.13

# This stage has gcc, so the wheel gets a tracer if the processor is supported.
FROM python:${PYTHON}-bookworm AS build
COPY . /source
RUN pip wheel --no-cache-dir --no-deps --wheel-dir /wheels /source

FROM python:${PYTHON}-slim-bookworm
# The kernel's headers give system calls their names in traces and warnings.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends linux-libc-dev \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /wheels /wheels
RUN pip install --no-cache-dir /wheels/*.whl
WORKDIR /work
ENTRYPOINT ["kactors"]
CMD ["--help"]
