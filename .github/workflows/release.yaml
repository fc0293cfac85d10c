# Tests and publishes a release for a tag such as v0.2.4. actionlint accepts this file, but it has never run on GitHub.
# It needs the secret RELEASE_KEY: an armored private GnuPG key without a passphrase.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  test:
    uses: ./.github/workflows/ci.yaml

  arm64:
    runs-on: ubuntu-24.04-arm
    container:
      # tools/image needs Debian, and a user namespace.
      image: python:3.14-slim-trixie
      options: --privileged
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build
        run: |
          version=${GITHUB_REF_NAME#v}
          tools/image --output "dist/hasteward-$version-image-arm64.tar" --name "ghcr.io/${GITHUB_REPOSITORY,,}:$version"
      - uses: actions/upload-artifact@v4
        with: {name: arm64, path: dist/*.tar, if-no-files-found: error}

  build:
    needs: [test, arm64]
    runs-on: ubuntu-24.04
    container:
      image: python:3.14-slim-trixie
      options: --privileged
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git gnupg
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: azure/setup-helm@v4
      - uses: actions/download-artifact@v4
        with: {name: arm64, path: dist}
      - run: git config --system --add safe.directory "$PWD" && tools/setup release
      - name: Build for amd64, and sign
        env:
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
        run: |
          gpg --batch --import <<<"$RELEASE_KEY"
          unset RELEASE_KEY
          key=$(gpg --list-secret-keys --with-colons | awk -F: '$1 == "fpr" && !seen++ {print $10}')
          tools/release "$key" "ghcr.io/${GITHUB_REPOSITORY,,}" dist/*-arm64.tar
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            CHANGELOG.md
            dist/release

  # The only job that may write. It runs no code of the checkout, and has no key.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/download-artifact@v4
        with: {name: release}
      - name: Log in
        run: |
          buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$GH_TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$GH_TOKEN"
      - name: Push the image, then the chart that names it
        run: |
          version=${GITHUB_REF_NAME#v}
          buildah manifest create release
          for archive in dist/release/*-image*.tar; do buildah manifest add release "oci-archive:$archive"; done
          buildah manifest push --all release "docker://ghcr.io/${GITHUB_REPOSITORY,,}:$version"
          helm push "dist/release/hasteward-$version.tgz" "oci://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/charts"
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --notes-file CHANGELOG.md dist/release/*
