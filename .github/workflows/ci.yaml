name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      steps:
        description: the arguments of .ci/run
        type: string

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the earlier releases
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x # go.mod names the oldest, which lacks the security fixes
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
      # It installs packages with apt, and makes network namespaces.
      - run: sudo env "PATH=$PATH:$RUNNER_TEMP/bin" CI=true .ci/run ${STEPS:+"$STEPS"}
        env:
          STEPS: ${{ inputs.steps }}
