name: rust
description: Selects the Rust version that Cargo.toml names.
runs:
  using: composite
  steps:
  - shell: bash
    run: |
      version="$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
      rustup toolchain install "$version" --no-self-update --profile minimal \
        --component clippy,rustfmt,llvm-tools
      rustup default "$version"
