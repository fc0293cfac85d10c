# The image for the command line, the operator and its Jobs.
#   docker build -t hasteward:0.2.4 .                                     all engines
#   docker build -t hasteward:0.2.4 --build-arg ENGINES="cnpg galera" .   only these
# tools/image builds the same image without Docker and without a registry.
# forky is the first Debian with a Python that is new enough.
FROM debian:forky-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates python3-pip python3-venv
COPY . /src
# Debian's current restic and rclone. apt verifies the signature of the index, and with it each package's checksum.
RUN /src/plugins/commands/src/hasteward_commands/install_restic/fetch-restic /image/usr/local restic rclone
ARG ENGINES=all
RUN /src/tools/image-app /image "$(python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])')" $ENGINES \
 && python3 -m compileall -q --invalidation-mode unchecked-hash -s /image -p / /image/usr/local/lib

FROM debian:forky-slim
# Without useradd, which would give the group another number than the user.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates openssh-client python3 tzdata \
 && rm -rf /var/lib/apt/lists/* /var/cache/* /var/log/* \
 && echo 'hasteward:x:65532:65532::/tmp:/bin/sh' >>/etc/passwd \
 && echo 'hasteward:x:65532:' >>/etc/group
COPY --from=build /image/ /
LABEL org.opencontainers.image.title=hasteward org.opencontainers.image.licenses=MIT
ENV LANG=C.UTF-8 HOME=/tmp
USER 65532:65532
WORKDIR /
ENTRYPOINT ["hasteward"]
