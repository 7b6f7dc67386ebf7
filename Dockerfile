# kactors with its tracer, helm and kubectl. docs/guides/docker.md has the options to run it with.
# The images are Debian 13, because orjson's wheel needs glibc 2.39 and the last stage has no compiler.
ARG PYTHON=3.15

# This stage has gcc, so the wheel gets a tracer if the processor is supported.
FROM python:${PYTHON}-trixie AS build
COPY . /source
RUN pip wheel --no-cache-dir --no-deps --wheel-dir /wheels /source

# Charts and kustomizations are rendered by helm and kubectl, which come from their makers.
FROM python:${PYTHON}-trixie AS tools
ARG HELM=v4.3.3
ARG KUBECTL=v1.38.0
WORKDIR /tools
RUN arch="$(dpkg --print-architecture)" \
    && helm="helm-${HELM}-linux-${arch}.tar.gz" \
    && kubectl="https://dl.k8s.io/release/${KUBECTL}/bin/linux/${arch}/kubectl" \
    && curl -fsSL -O "https://get.helm.sh/${helm}" -O "https://get.helm.sh/${helm}.sha256sum" \
        -O "${kubectl}" -O "${kubectl}.sha256" \
    && sha256sum --check "${helm}.sha256sum" \
    && echo "$(cat kubectl.sha256)  kubectl" | sha256sum --check \
    && tar -xzf "${helm}" --strip-components=1 --no-same-owner "linux-${arch}/helm" \
    && chmod +x kubectl

FROM python:${PYTHON}-slim-trixie
COPY --from=tools /tools/helm /tools/kubectl /usr/local/bin/
# The kernel's headers give system calls their names in traces and warnings.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends linux-libc-dev \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /wheels /wheels
RUN pip install --no-cache-dir /wheels/*.whl
WORKDIR /work
ENTRYPOINT ["kactors"]
CMD ["--help"]
