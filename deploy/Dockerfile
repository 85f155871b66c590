# syntax=docker/dockerfile:1.7
# docker build -f deploy/Dockerfile -t stead:0.4.0 .

FROM rust:1.95.0-bookworm AS build
# Without this, rustup would install the linters that rust-toolchain.toml asks for.
ENV RUSTUP_TOOLCHAIN=1.95.0
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/src/target,sharing=locked \
    cargo build --release --locked --package stead --bin stead \
    && install -D -m 0755 target/release/stead /out/bin/stead \
    && install -d -m 0700 /out/state/stead

# Contains glibc and the certificates of public authorities, but no shell.
FROM gcr.io/distroless/cc-debian12:nonroot
LABEL org.opencontainers.image.title="Stead" \
      org.opencontainers.image.description="A host for stateful functions in WebAssembly" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /out/bin/stead /usr/local/bin/stead
# A new volume takes its mode and owner from this directory.
COPY --from=build --chown=65532:65532 /out/state/ /var/lib/
USER 65532:65532
WORKDIR /var/lib/stead
# The admin API listens on loopback. To reach it, set STEAD_ADMIN=0.0.0.0:7833 and STEAD_ADMIN_TOKEN.
ENV STEAD_DATA=/var/lib/stead \
    STEAD_LISTEN=0.0.0.0:7832
VOLUME ["/var/lib/stead"]
EXPOSE 7832/tcp 7833/tcp 7834/tcp 7834/udp
ENTRYPOINT ["/usr/local/bin/stead"]
CMD ["serve"]
