# An image for one node, which runs as an ordinary user (docs/run/containers.md):
#   podman build -t holt .
FROM debian:12-slim AS build
COPY . /src
WORKDIR /src
RUN apt-get update && apt-get install -y --no-install-recommends git
RUN git config --global --add safe.directory /src && scripts/package --deb

FROM debian:12-slim
COPY --from=build /src/build/holt_*.deb /tmp/
# The package brings the CA certificates, and makes a user `holt` for services unless there is one.
RUN useradd --uid 10001 --home-dir /var/lib/holt --create-home holt \
  && apt-get update \
  && apt-get install -y --no-install-recommends /tmp/holt_*.deb \
  && rm -rf /tmp/holt_*.deb /var/lib/apt/lists/*
# Kubernetes can check `runAsNonRoot` only against a number.
USER 10001
WORKDIR /var/lib/holt
ENTRYPOINT ["holt"]
CMD ["--help"]
