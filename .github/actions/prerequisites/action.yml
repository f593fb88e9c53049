name: prerequisites
description: Installs what `make` does not install itself, for the tests on an Ubuntu runner.
runs:
  using: composite
  steps:
  - uses: actions/setup-node@v6
    with: {node-version: 22, package-manager-cache: false}
  - uses: actions/setup-go@v6
    with: {go-version: stable, cache: false}
  - uses: ./.github/actions/rust
  - name: Install micromamba
    shell: bash
    run: |
      "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/micromamba" \
        --override-channels --channel conda-forge micromamba
      sudo install "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin
  - name: Forward packets between the test clusters, which Docker's rules would drop
    shell: bash
    run: sudo iptables --policy FORWARD ACCEPT
