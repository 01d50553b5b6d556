# The full Python image has the C compiler that the compiled build needs.
FROM python:3.15 AS build
WORKDIR /src
COPY pyproject.toml setup.py README.md LICENSE ./
COPY protocol protocol
COPY cluster cluster
COPY tools tools
COPY starling starling
COPY docs/course docs/course
RUN pip wheel --no-cache-dir --wheel-dir /wheels '.[s3]'

FROM python:3.15-slim
# The base image has no bytecode for the standard library, and a container cannot save it. The imports write it
# here, or every start would compile those modules again.
# Existing volumes belong to user 999, so the number must not change.
RUN --mount=type=bind,from=build,source=/wheels,target=/wheels \
    pip install --no-cache-dir --no-index --find-links /wheels 'starling-kv[s3]' \
    && python -c 'import starling.cluster.node.process' \
    && python -c 'from starling.tools.command_line.application import application; application()' \
    && groupadd --system --gid 999 starling \
    && useradd --system --uid 999 --gid 999 --home-dir /data starling \
    && install -d -o starling -g starling /data
LABEL org.opencontainers.image.version="3.0.0-dev"
# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 999:999
WORKDIR /data
VOLUME /data
EXPOSE 7000 17000/tcp 17000/udp
ENTRYPOINT ["starling"]
# Protected mode refuses clients outside the container: set STARLING_REQUIREPASS to use a published port.
CMD ["node", "--port", "7000", "--cluster-enabled", "yes", "--dir", "/data", "--shutdown-on-sigterm", "failover"]
