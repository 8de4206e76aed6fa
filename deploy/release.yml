# The release job of a copy of this repository: for each tag such as v0.1.0 it attaches the archives and their checksums.
# Copy this file to .github/workflows/release.yml.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  package:
    # The archives do not depend on the C library of this system.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install && rustup target add aarch64-unknown-linux-gnu
      - run: cargo xtask package --also aarch64
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes target/package/*.tar.gz*
        env:
          GH_TOKEN: ${{ github.token }}
