# A 15 MB image with a node: docker build -f packaging/Dockerfile -t hermod .   (Podman needs --format docker, or it drops the health check)
#
# The node's name is hermod@ADDRESS, or NAME@ADDRESS with HERMOD_NAME=NAME. Every option of `hermod start' is also an environment variable.
FROM docker.io/library/debian:bookworm-slim AS build
# Extra packages for the build. ccache is used if it is installed
ARG PACKAGES=
RUN apt-get update && apt-get install -y --no-install-recommends make zlib1g-dev $PACKAGES
WORKDIR /src
COPY scripts/bootstrap scripts/check-beam scripts/
RUN scripts/bootstrap run
COPY . .
RUN make -j"$(nproc)" build/gcc/hermod && packaging/image/fill /image && install -d /home/hermod

FROM scratch
COPY --from=build /image /
COPY --from=build --chown=65532:65532 /home/hermod /home/hermod
ENV PATH=/usr/bin:/bin HOME=/home/hermod
USER 65532:65532
WORKDIR /home/hermod
EXPOSE 4369
HEALTHCHECK --interval=10s --timeout=3s --start-period=5s CMD ["node", "ping"]
ENTRYPOINT ["node"]
CMD ["start"]
