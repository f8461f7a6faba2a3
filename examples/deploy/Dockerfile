# At the root of the repository: docker build -f examples/deploy/Dockerfile -t app-operator .
FROM rust:1-slim-bookworm AS build
WORKDIR /src
COPY . .
# For your own crate, leave out `--example operator`, and copy target/release/NAME below.
RUN cargo build --release --locked --example operator

FROM debian:bookworm-slim
COPY --from=build /src/target/release/examples/operator /usr/local/bin/operator
USER 65532:65532
# The exec form, so that the operator receives SIGTERM and releases its Lease.
ENTRYPOINT ["/usr/local/bin/operator"]
CMD ["run"]
