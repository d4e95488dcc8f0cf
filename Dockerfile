# The container image, for people with docker. `cargo xtask image` makes the same image without it.
# Nothing but one static program and its notices: no shell, no library, no package of a distribution.
#
#   docker build -t localhost/rocketmq:0.6.0 --build-arg REVISION="$(git rev-parse HEAD)" .
#
# The toolchain of rust-toolchain.toml: with another one rustup would fetch that first.
FROM rust:1.95.0-bookworm AS build
WORKDIR /src
COPY . .
ARG REVISION
# The flags of dev/xtask/src/processor.rs.
RUN flags="-C target-feature=+crt-static" \
 && if [ "$(uname -m)" = aarch64 ]; then flags="$flags -C relocation-model=static"; fi \
 && ROCKETMQ_COMMIT="$REVISION" RUSTFLAGS="$flags" cargo build --locked --profile image --package rocketmq \
      --target "$(uname -m)-unknown-linux-gnu" \
 && install -D -m 0755 target/*/image/rocketmq /image/usr/bin/rocketmq \
 && cargo xtask notices /image/usr/share/doc/rocketmq \
 && install -d -m 1777 /image/tmp /image/data && install -d /image/etc \
 && printf 'root:x:0:0:root:/:/sbin/nologin\nrocketmq:x:65532:65532:rocketmq:/tmp:/sbin/nologin\n' >/image/etc/passwd \
 && printf 'root:x:0:\nrocketmq:x:65532:\n' >/image/etc/group

FROM scratch
COPY --from=build /image/ /
ARG VERSION=0.6.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="rocketmq" \
      org.opencontainers.image.description="RocketMQ for Kubernetes: NameServer, broker, operator and tools in one program" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
ENV PATH=/usr/bin
USER 65532:65532
ENTRYPOINT ["/usr/bin/rocketmq"]
