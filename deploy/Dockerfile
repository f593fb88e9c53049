# The container image without profile-guided optimisation, for a machine that has Docker but cannot
# run `make dist`. Build it from the repository root:
# `docker build --file deploy/Dockerfile --tag registry.example.net/rialto:v1 .`
FROM node:22-bookworm AS page
WORKDIR /src
COPY api/openapi.json api/
COPY ui ui
RUN npm --prefix ui ci && npm --prefix ui run build

FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
COPY --from=page /src/ui/dist ui/dist
RUN cargo build --workspace --locked --release && \
    deploy/image-root.sh target/release/rialto /image && \
    deploy/release/inventory.py --target "$(rustc --print host-tuple)" --web-ui ui/dist \
      /image/usr/share/doc/rialto

FROM scratch
COPY --from=build /image/ /
USER 65532:65532
ENTRYPOINT ["/usr/bin/rialto"]
