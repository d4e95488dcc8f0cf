name: ci
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
env:
  # kind's node image, which the tests prefer, lacks the provisioner of the tests of volumes.
  E2E_KUBERNETES: packages
  CARGO_INCREMENTAL: "0"
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      # The workflow `scheduled` fills it.
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: dev
          save-if: false
      # The Kubernetes tests need root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs
          path: target/xtask
