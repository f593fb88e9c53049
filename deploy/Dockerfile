# The container image for all components. Build it from the repository root:
# `docker build --file deploy/Dockerfile --tag registry.example.net/rialto:v1 .`
# Without a container engine, `make image-root` writes the same files to a directory.
FROM node:22-bookworm AS page
WORKDIR /src
COPY api/openapi.json api/
COPY ui ui
RUN npm --prefix ui ci && npm --prefix ui run build

FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
COPY --from=page /src/ui/dist ui/dist
ARG OPTIMIZED=false
RUN if [ "$OPTIMIZED" = true ]; then \
      rustup component add llvm-tools && make setup-optimized && \
      deploy/optimize.sh target/release/rialto; \
    else cargo build --workspace --locked --release; fi && \
    deploy/image-root.sh target/release/rialto /image

FROM scratch
COPY --from=build /image/ /
USER 65532:65532
ENTRYPOINT ["/usr/bin/rialto"]
