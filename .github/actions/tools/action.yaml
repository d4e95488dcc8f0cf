name: tools
description: Installs Rust and micromamba. The project's commands install the rest.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
        # The tests run as root, and leave files there that the runner's user cannot remove.
        post-cleanup: none
    - shell: bash
      run: |
        # A build of all tests does not fit beside these.
        sudo rm -rf /usr/local/lib/android /usr/share/dotnet
        rustup toolchain install
        rustup component add clippy rustfmt
