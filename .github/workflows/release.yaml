name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yaml

  long:
    uses: ./.github/workflows/ci.yaml
    with:
      steps: long

  release:
    needs: [ci, long]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x # go.mod names the oldest, which lacks the security fixes
          check-latest: true
          cache: false
      - run: make release
      - name: Check that the source has the version of the tag
        run: test -f "dist/miruvor-${GITHUB_REF_NAME#v}.tgz"
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See CHANGELOG.md.' dist/*
