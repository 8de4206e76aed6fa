# shakedown on Debian, for machines that do not run Linux. docs/installing.md has the options for `docker run`.
#
# The user stays root, because the capabilities of `--cap-add` reach no other account.

# The version is that of rust-toolchain.toml.
FROM rust:1.100.1-slim-bookworm AS rust

# The tutorial and most clients are written in Python, and Debian's is too old. The version is that of .python-version.
FROM python:3.14-slim-bookworm AS tools

ENV RUSTUP_HOME=/usr/local/rustup CARGO_HOME=/usr/local/cargo PATH=/usr/local/cargo/bin:$PATH
COPY --from=rust /usr/local/rustup /usr/local/rustup
COPY --from=rust /usr/local/cargo /usr/local/cargo

# The build needs a C compiler, and asks Git for its commit.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends curl gcc git libc6-dev procps \
    && rm -rf /var/lib/apt/lists/*

FROM tools AS build
WORKDIR /src
COPY . .
RUN cargo build --release --locked

FROM tools
COPY --from=build /src/target/release/shakedown /usr/local/bin/shakedown
WORKDIR /work
CMD ["bash"]
