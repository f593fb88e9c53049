name: gate

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 100
    steps:
    - uses: actions/checkout@v6
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/prerequisites
    # Root installs the Debian packages and runs the Kubernetes clusters.
    - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash .ci/run

  macos-client:
    runs-on: macos-15
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/rust
    - run: cargo run --locked --package rialto -- version
