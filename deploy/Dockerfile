# The image of one node. From the top of the repository:
#   docker build -f deploy/Dockerfile -t cairn .
# With --build-arg PACKAGE=build/package/cairn_VERSION_amd64.deb it takes cairnd from that package, and compiles nothing.
# With --build-arg TUNED=1 it compiles twice, the second time with the profile of a training run, as scripts/package does.
ARG PACKAGE=
# Both are Debian 12. Its compiler is too old, so a build from the source takes GCC and CMake from conda-forge.
ARG BASE=${PACKAGE:+debian:12-slim}
FROM ${BASE:-mambaorg/micromamba:2-debian12-slim} AS build
ARG PACKAGE
USER root
WORKDIR /src
# What building needs changes seldom: a layer of its own.
COPY scripts/lib.sh scripts/build_progress.sh scripts/
RUN [ -n "$PACKAGE" ] || bash -c 'source scripts/lib.sh && install_packages "${BUILD_PACKAGES[@]}"'
RUN [ -n "$PACKAGE" ] || { micromamba create -y -p /opt/gcc -c conda-forge gxx=16 && micromamba create -y -p /opt/cmake -c conda-forge cmake=4.4; }
ENV PATH=$PATH:/opt/cmake/bin CXX="/opt/gcc/bin/g++ --sysroot=/"
ARG TUNED=
# After a change to the source or to the manual, which cairnd embeds, ccache has the units that it does not touch.
COPY . .
RUN --mount=type=cache,target=/root/.cache/ccache set -e; mkdir -p /out/share/doc/cairn; \
    if [ -n "$PACKAGE" ]; then \
      dpkg-deb --extract "$PACKAGE" /tmp/package; \
      cp /tmp/package/usr/bin/cairnd /out; cp -r /tmp/package/usr/share/doc/cairn/licenses /out/share/doc/cairn; \
    else \
      if [ -n "$TUNED" ]; then preset=tuned step=build_tuned; else preset=release step="build release cairnd"; fi; \
      bash -c "source scripts/lib.sh && $step"; \
      strip -o /out/cairnd "build/$preset/cairnd"; cmake --install "build/$preset" --component licenses --prefix /out; \
      rm -rf build; \
    fi

FROM debian:12-slim
# cairnd contains its other libraries. It loads libcurl for backups in S3.
RUN apt-get update -q \
 && apt-get install -q -y --no-install-recommends libssl3 libcurl4 ca-certificates \
 && rm -rf /var/lib/apt/lists/* \
 && groupadd --system --gid 637 cairn \
 && useradd --system --uid 637 --gid cairn --home-dir /data --no-create-home --shell /usr/sbin/nologin cairn \
 && install -d -o cairn -g cairn -m 0700 /data /authority /backups \
 && install -d -o cairn -g cairn -m 0755 /client /metrics \
 && install -d -o cairn -g cairn -m 0750 /secrets
COPY --from=build /out/cairnd /usr/local/bin/cairnd
COPY --from=build /out/share/doc/cairn /usr/share/doc/cairn
COPY deploy/compose/make-config /usr/local/bin/cairn-make-config
COPY deploy/container.yaml /etc/cairn/cairn.yaml
COPY deploy/package/copyright /usr/share/doc/cairn/copyright
USER cairn
VOLUME /data
EXPOSE 6379 7379 8379 9379
# cairnd ends in order on SIGTERM, as process 1 too.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s --retries=3 CMD ["cairnd", "health", "--config", "/etc/cairn/cairn.yaml"]
ENTRYPOINT ["cairnd", "start", "--config", "/etc/cairn/cairn.yaml"]
# A container restarts with the same command, also on an empty volume. So this one takes no other members.
CMD ["--standalone"]
