name: Release
on:
  push:
    tags: ['v*']
permissions: {}
env:
  TAG: ${{ github.ref_name }}
jobs:
  ci:
    permissions:
      contents: read
    uses: ./.github/workflows/ci.yml
    with:
      targets: ci-full

  # It restores no cache, so that no other run can influence a release.
  build:
    permissions:
      contents: read
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container: golang:1.27-bookworm # the image with runtimes takes its packages from this Debian
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3 # for the image's Node.js
        with:
          init-shell: none
          generate-run-shell: false
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: apt-get update && apt-get install -y --no-install-recommends zip # for the archives of Windows
      - run: make release
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: |
            bin/package/
            bin/notes.md
          if-no-files-found: error

  publish:
    needs: [ci, build]
    permissions:
      contents: write # the release
      packages: write # the images
      id-token: write # to sign the provenance
      attestations: write # to store it
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      REPOSITORY: ghcr.io/${{ github.repository }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: bin
      - run: echo "$TOKEN" | docker login ghcr.io -u "$GITHUB_ACTOR" --password-stdin
        env:
          TOKEN: ${{ github.token }}
      - id: push
        run: make push-images >>"$GITHUB_OUTPUT"
      - uses: actions/attest-build-provenance@v3
        with:
          subject-path: bin/package/*
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ env.REPOSITORY }}
          subject-digest: ${{ steps.push.outputs.image }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ env.REPOSITORY }}
          subject-digest: ${{ steps.push.outputs.runtimes }}
          push-to-registry: true
      - run: gh release create "$TAG" bin/package/* --verify-tag --notes-file bin/notes.md --prerelease="$PRERELEASE"
        env:
          GH_TOKEN: ${{ github.token }}
          PRERELEASE: ${{ contains(github.ref_name, '-') }}
