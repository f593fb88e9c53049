# Builds every platform for a tag `vVERSION`, and leaves a draft release for a maintainer to publish.
name: release

on:
  push:
    tags: [v*]

permissions:
  contents: read

jobs:
  tag:
    runs-on: ubuntu-24.04
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - name: The tag is the version in Cargo.toml
      run: grep --line-regexp --fixed-strings "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml

  gate:
    needs: tag
    uses: ./.github/workflows/gate.yml

  # Each architecture has its own runner, because the profile comes from running the binary.
  linux:
    needs: tag
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # Debian 12's glibc is the oldest that the release runs on.
    container: rust:1.95-bookworm
    timeout-minutes: 180
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: actions/setup-node@v6
      with: {node-version: 22, package-manager-cache: false}
    - run: git config --global --add safe.directory "$PWD"
    - run: rustup component add llvm-tools
    - run: make dist
    - uses: actions/upload-artifact@v6
      with:
        name: dist-${{ matrix.runner }}
        path: |
          dist/*-linux-*
          dist/*.deb
        if-no-files-found: error

  macos-client:
    needs: tag
    runs-on: macos-15
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/rust
    - run: cargo run --locked --profile dist --package rialto -- version
    - uses: actions/upload-artifact@v6
      with: {name: macos-client, path: target/dist/rialto, if-no-files-found: error}

  draft:
    needs: [gate, linux, macos-client]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/rust
    - uses: actions/download-artifact@v7
      with: {pattern: dist-*, merge-multiple: true, path: dist}
    - uses: actions/download-artifact@v7
      with: {name: macos-client, path: target/macos}
    - name: Add the macOS client, the charts and the checksums of all files
      run: deploy/release/dist.sh target/macos/rialto dist
    - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes dist/*
      env:
        GH_TOKEN: ${{ github.token }}
