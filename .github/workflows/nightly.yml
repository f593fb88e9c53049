name: nightly

on:
  schedule:
  - cron: 17 2 * * *
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-all:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
    # The upgrade suite builds the last release from the history.
    - uses: actions/checkout@v6
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/prerequisites
    - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" make test-all
