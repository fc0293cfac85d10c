# Publishes a release for a tag such as v0.2.0. actionlint accepts this file, but it has never run on GitHub.
# It needs the secret RELEASE_KEY: an armored private GnuPG key without a passphrase.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  packages: write
jobs:
  release:
    runs-on: ubuntu-latest
    container:
      # tools/image needs Debian, and a user namespace.
      image: debian:trixie
      options: --privileged
    defaults:
      run:
        shell: bash
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates gh git gnupg make skopeo
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: azure/setup-helm@v4
      - run: make docs
      - name: Build and sign
        env:
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
        run: |
          git config --global --add safe.directory "$PWD"
          gpg --batch --import <<<"$RELEASE_KEY"
          unset RELEASE_KEY
          key=$(gpg --list-secret-keys --with-colons | awk -F: '$1 == "fpr" && !seen++ {print $10}')
          make release KEY="$key" IMAGE="ghcr.io/${GITHUB_REPOSITORY,,}"
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          version=${GITHUB_REF_NAME#v}
          skopeo login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$GH_TOKEN"
          skopeo copy "oci-archive:dist/release/hasteward-$version-image.tar" "docker://ghcr.io/${GITHUB_REPOSITORY,,}:$version"
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file CHANGELOG.md dist/release/*
