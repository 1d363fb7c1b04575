# Turns a tag into a release, with the scripts of contrib/release.  See doc/dev/releasing.md.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

jobs:
  tarball:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: debian:bookworm
    steps:
      - name: Install git, without which the checkout has no tag
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Own the checkout, or git refuses to read it
        run: chown -R root .
      - run: contrib/release/check-tag "$GITHUB_REF_NAME"
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
          generate-run-shell: false
      - run: contrib/install-compiler
      - run: contrib/install-packages build
      - run: contrib/release/tarball
      - uses: actions/upload-artifact@v4
        with:
          name: files-tarball
          path: build-release/files
      - run: apt-get install -y --no-install-recommends mkdocs
      - name: Build the manual's site
        run: REPOSITORY_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME" mkdocs build
      - uses: actions/upload-pages-artifact@v3
        with:
          path: site

  check:
    needs: tarball
    uses: ./.github/workflows/check.yml

  debs:
    needs: tarball
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    container:
      image: debian:bookworm
      options: --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: files-tarball
          path: build-release/files
      - run: apt-get update && apt-get install -y ca-certificates && apt-get build-dep -y ./
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
          generate-run-shell: false
      - run: contrib/install-compiler
      - run: contrib/release/debs
      - uses: actions/upload-artifact@v4
        with:
          name: files-debs-${{ runner.arch }}
          path: build-release/files/*.deb

  image:
    needs: tarball
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: files-tarball
          path: build-release/files
      - run: contrib/install-packages image
      # With chroot, Buildah needs no container runtime and no network plugin.
      - run: >-
          sudo BUILDAH_ISOLATION=chroot contrib/release/image
          --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
          --label "org.opencontainers.image.revision=$GITHUB_SHA"
      - uses: actions/upload-artifact@v4
        with:
          name: images-${{ runner.arch }}
          path: build-release/images

  publish:
    needs: [check, debs, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the page of the release
      packages: write # the image and the chart
      pages: write # the manual's site
      id-token: write # the signatures
    environment: github-pages
    env:
      DESTINATION: ghcr.io/${{ github.repository_owner }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Refuse to replace a finished release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          tags=$(gh api --paginate "repos/$GITHUB_REPOSITORY/releases" --jq '.[].tag_name')
          ! grep -xF "$GITHUB_REF_NAME" <<< "$tags"
      - uses: actions/download-artifact@v4
        with:
          pattern: files-*
          merge-multiple: true
          path: build-release/files
      - uses: actions/download-artifact@v4
        with:
          pattern: images-*
          merge-multiple: true
          path: build-release/images
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
        with:
          init-shell: none
          generate-run-shell: false
      - run: contrib/release/install-tools
      - run: contrib/release/chart "$DESTINATION"
      - run: contrib/release/sbom
      - run: contrib/release/notes "$DESTINATION" > build-release/notes.md
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: >-
          build-check/release-tools/bin/cosign login ghcr.io
          --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
      - run: contrib/release/publish "$DESTINATION" --keyless
      - name: Create the page of the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: >-
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Magpie $(contrib/version)"
          --notes-file build-release/notes.md build-release/files/*
      - uses: actions/deploy-pages@v4
