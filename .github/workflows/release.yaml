# A tag vVERSION publishes the signed image and charts, install.yaml and the release archives; dev/README.md says what is checked.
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
    timeout-minutes: 180
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - run: ': "${REGISTRY:?set this variable of the repository to the host of its container registry}"'
      - env:
          HAS_KEY: ${{ secrets.COSIGN_PRIVATE_KEY && 'yes' }}
        run: ': "${HAS_KEY:?set the secrets COSIGN_PRIVATE_KEY and COSIGN_PASSWORD; see dev/README.md}"'
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - name: Install cosign
        run: |
          micromamba create -q -y -p "$RUNNER_TEMP/tools" -c conda-forge cosign=3.0
          echo "$RUNNER_TEMP/tools/bin" >>"$GITHUB_PATH"
      - name: Tools for arm64
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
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
          cosign login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - name: Publish
        env:
          COSIGN_PRIVATE_KEY: ${{ secrets.COSIGN_PRIVATE_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
        run: cargo xtask release "$REGISTRY/${GITHUB_REPOSITORY,,}" --tag "$GITHUB_REF_NAME" --public --key env://COSIGN_PRIVATE_KEY
      - name: Attach the files to the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1 ||
            gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md."
          gh release upload "$GITHUB_REF_NAME" target/dist/* target/publish/install.yaml* --clobber
