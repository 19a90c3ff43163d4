# The image of one node. From the top of the repository:
#   docker build -f deploy/Dockerfile -t cairn .
# With --build-arg PACKAGE=build/package/cairn_VERSION_amd64.deb it takes cairnd from that package, and compiles nothing.
FROM debian:12-slim AS build
ARG PACKAGE=
WORKDIR /src
# What building needs changes seldom: a layer of its own.
COPY scripts/lib.sh scripts/build_progress.sh scripts/
RUN [ -n "$PACKAGE" ] || bash -c 'source scripts/lib.sh && install_packages "${BUILD_PACKAGES[@]}"'
COPY . .
RUN if [ -n "$PACKAGE" ]; then dpkg-deb --extract "$PACKAGE" /tmp/package && cp /tmp/package/usr/bin/cairnd /cairnd; \
    else bash -c 'source scripts/lib.sh && build_tuned' && strip -o /cairnd build/tuned/cairnd; fi

FROM debian:12-slim
# The shared libraries that cairnd needs, and nothing else.
RUN apt-get update -q \
 && apt-get install -q -y --no-install-recommends \
      libfmt9 libjemalloc2 liblua5.1-0 liblz4-1 libspdlog1.10 libssl3 liburing2 libxxhash0 libyaml-cpp0.7 libzstd1 \
      libre2-9 libsnappy1v5 libutf8proc2 zlib1g libcurl4 ca-certificates \
 && rm -rf /var/lib/apt/lists/* \
 && groupadd --system --gid 637 cairn \
 && useradd --system --uid 637 --gid cairn --home-dir /data --no-create-home --shell /usr/sbin/nologin cairn \
 && install -d -o cairn -g cairn -m 0700 /data /authority \
 && install -d -o cairn -g cairn -m 0750 /secrets
COPY --from=build /cairnd /usr/local/bin/cairnd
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
CMD ["--bootstrap", "--initial-nodes", "1"]
