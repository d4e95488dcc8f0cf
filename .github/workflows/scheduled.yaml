# What takes too long for a pull request, and what can fail without a change of the code.
name: scheduled
on:
  schedule:
    - cron: "23 2 * * 6"
  workflow_dispatch:
permissions:
  contents: read
env:
  # kind's node image, which the tests prefer, lacks the provisioner of the tests of volumes.
  E2E_KUBERNETES: packages
jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: |
          micromamba create -q -y -p "$RUNNER_TEMP/tools" -c conda-forge --no-deps cargo-deny=0.19
          PATH="$PATH:$RUNNER_TEMP/tools/bin" cargo deny --locked --workspace check advisories
  suites:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        command:
          - cargo xtask test --depth full --seed "$RUN"
          - "cargo xtask test kubernetes-soak::"
          - "cargo build --release && ROCKETMQ_BIN=target/release/rocketmq cargo xtask test large::"
          - "rustup target add aarch64-unknown-linux-gnu && cargo xtask test arm64::"
          - "cargo xtask test long::"
          - cargo build --workspace --bins && cargo build --release && target/debug/rmq-e2e long --duration 4h --seed "$SEED"
          - cargo xtask fuzz
          - cargo build --workspace --bins && target/debug/rmq-e2e campaign --seed "$SEED" --faults 500
          - cargo build --workspace --bins && target/debug/rmq-e2e lifecycle --seed "$SEED"
    env:
      COMMAND: ${{ matrix.command }}
      CARGO_INCREMENTAL: "0"
      RUN: ${{ github.run_number }}
      # This is the first of a range, so the zeros keep the runs apart.
      SEED: ${{ github.run_number }}0000
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade tests build earlier versions.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash -c "$COMMAND"
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs-${{ strategy.job-index }}
          path: target/xtask
