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
  CARGO_INCREMENTAL: "0"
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
  # Also fills the cache, so that the slices do not each compile the dependencies.
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    outputs:
      slices: ${{ steps.list.outputs.slices }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: dev
      - run: cargo build --workspace --all-targets
      - id: list
        shell: bash
        run: |
          slices=$(cargo xtask test --slices -o json | jq -c 'map(.name)')
          echo "slices=$slices" >>"$GITHUB_OUTPUT"
  slices:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        slice: ${{ fromJSON(needs.plan.outputs.slices) }}
    env:
      SLICE: ${{ matrix.slice }}
      RUN: ${{ github.run_number }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade tests build the last release.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: dev
          save-if: false
      # Only a record of this run may be uploaded.
      - run: rm -rf dev/passes
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" cargo xtask test --slice "$SLICE" --seed "$RUN"
      - uses: actions/upload-artifact@v6
        with:
          name: pass-${{ matrix.slice }}
          path: dev/passes
          if-no-files-found: error
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs-${{ matrix.slice }}
          path: target/xtask
  owed:
    needs: slices
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: rm -rf dev/passes
      - uses: actions/download-artifact@v6
        with:
          pattern: pass-*
          merge-multiple: true
          path: dev/passes
      - run: cargo xtask test --slices
  suites:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        command:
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
      # This is the first of a range, so the zeros keep the runs apart.
      SEED: ${{ github.run_number }}0000
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The long run builds the last release.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: dev
          save-if: false
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash -c "$COMMAND"
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs-${{ strategy.job-index }}
          path: target/xtask
