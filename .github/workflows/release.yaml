# A tag vVERSION publishes the image, the charts and the release archives; dev/README.md says what is checked.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  packages: write
concurrency: release-${{ github.ref }}
jobs:
  release:
    # It has rustup, docker, skopeo, helm and gh.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - run: ': "${REGISTRY:?set this variable of the repository to the host of its container registry}"'
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Tools for arm64
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
          rustup toolchain install
          rustup target add aarch64-unknown-linux-gnu
      - name: Build and start both programs
        run: |
          cargo xtask image --arch amd64,arm64
          target/x86_64-unknown-linux-gnu/image/rocketmq --version
          qemu-aarch64 target/aarch64-unknown-linux-gnu/image/rocketmq --version
      - name: Pack the release archives
        run: cargo xtask dist --arch amd64,arm64 --registry "$REGISTRY/${GITHUB_REPOSITORY,,}"
      - name: Log in
        env:
          TOKEN: ${{ github.token }}
        run: |
          skopeo login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm registry login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - name: Publish
        run: cargo xtask release "$REGISTRY/${GITHUB_REPOSITORY,,}" --tag "$GITHUB_REF_NAME" --public
      - name: Attach the archives to the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1 ||
            gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md."
          gh release upload "$GITHUB_REF_NAME" target/dist/* --clobber
