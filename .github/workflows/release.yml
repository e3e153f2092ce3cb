# A tag such as v0.4.0 publishes archives with the binary, Debian packages and an image, for Linux on x86 and on Arm.
# Only the last job can write, and it runs no code from the repository.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the tag names the version in Cargo.toml
        run: grep --line-regexp --fixed-strings "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml

  tests:
    needs: version
    uses: ./.github/workflows/ci.yml

  packages:
    needs: version
    strategy:
      matrix: &machines
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # The binary needs at least the glibc that it was linked to, and that of Debian 12 is older than the runner's.
    container:
      image: rust:bookworm
      options: --init
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/test-tools
      - run: make package
      - uses: actions/upload-artifact@v6
        with:
          name: packages-${{ matrix.architecture }}
          path: dist
          if-no-files-found: error

  images:
    needs: packages
    strategy:
      matrix: *machines
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    permissions: {}
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: packages-${{ matrix.architecture }}
      - name: Build the image
        run: >
          docker build --file Containerfile --tag "millstream:$ARCHITECTURE"
          --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
      - name: Check that a node starts in it
        timeout-minutes: 2
        run: |
          docker run --detach --name node "millstream:$ARCHITECTURE"
          until docker exec node millstream health; do sleep 1; done
      - if: failure()
        run: docker logs node
      - run: docker save --output "image-$ARCHITECTURE.tar" "millstream:$ARCHITECTURE"
      - uses: actions/upload-artifact@v6
        with:
          name: image-${{ matrix.architecture }}
          path: image-*.tar
          if-no-files-found: error

  publish:
    needs: [tests, images]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v7
      - name: Push the image
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"

          for architecture in amd64 arm64; do
            docker load --input "image-$architecture/image-$architecture.tar"
            docker tag "millstream:$architecture" "$image-$architecture"
            docker push "$image-$architecture"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
      - name: Create the release
        run: |
          mkdir files
          cp packages-*/*.tar.gz packages-*/*.deb files
          cd files
          sha256sum -- *.tar.gz *.deb >SHA256SUMS

          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Millstream ${GITHUB_REF_NAME#v}" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)." ./*
