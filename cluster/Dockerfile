# The image of a logd node. Built from the top of the source tree:
#   docker build -f cluster/Dockerfile -t logd .
# Run it with `docker run --init`: process 1 ignores SIGTERM until it has installed a handler.
# The node listens beyond loopback, so it needs TLS or the setting security.insecure.

ARG BASE=python:3.14-slim

FROM ${BASE} AS build
# Debian packages for compiling the batch codec and the produce path; empty: pure Python.
ARG COMPILER="gcc libc6-dev"
# For pip; `--no-index -f cluster/wheels` installs what lies there and asks no registry.
ARG PIP_OPTIONS=""
RUN if [ -n "$COMPILER" ]; then \
        apt-get update \
        && apt-get install -y --no-install-recommends $COMPILER \
        && rm -rf /var/lib/apt/lists/*; \
    fi
WORKDIR /source
RUN python3 -m venv /opt/logd
COPY . .
# More Python packages, separated by spaces. Messages about a missing library read the file.
ARG PACKAGES=""
RUN /opt/logd/bin/python -m pip install --no-cache-dir --disable-pip-version-check \
        $PIP_OPTIONS -c constraints.txt '.[fast,tls,schemas,s3,mirror,oidc]' $PACKAGES \
    && echo "$PACKAGES" > /opt/logd/logd-image-packages

FROM ${BASE}
COPY --from=build /opt/logd /opt/logd
# A named volume that is empty takes over the folder's owner.
RUN mkdir -p /var/lib/logd && chown 65532:65532 /var/lib/logd && chmod 700 /var/lib/logd
ENV PATH=/opt/logd/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    LOGD__NODE__DATA_DIR=/var/lib/logd \
    LOGD__LISTENERS__GRPC=0.0.0.0:7171
LABEL org.opencontainers.image.title="logd" \
      org.opencontainers.image.description="A partitioned, append-only log with Kafka's model" \
      org.opencontainers.image.licenses="Apache-2.0"
USER 65532:65532
VOLUME /var/lib/logd
# Clients, other nodes, clients from outside; where configured, Kafka inside and outside, AMQP and
# the schema registry; and `logd console`.
EXPOSE 7171 7172 17171 9092 19092 5672 8081 7188
STOPSIGNAL SIGTERM
# The node answers, and so has found its cluster.
HEALTHCHECK --interval=10s --timeout=8s --start-period=60s --retries=3 \
    CMD ["logd", "cluster", "health", "--local", "--up", "-b", "127.0.0.1:7171", "--timeout", "5s"]
ENTRYPOINT ["logd"]
CMD ["serve"]
