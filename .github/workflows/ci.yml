name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - run: make quick PYTHON=python3.15

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      # The lab installs the distribution's docker.io, which conflicts with the runner's Docker packages.
      - run: sudo apt-get remove -y docker-ce docker-ce-cli containerd.io
      # The lab gives each node its own /home, so the checkout must be outside it.
      - run: sudo cp -r "$GITHUB_WORKSPACE" /opt/dnet-tui
      - run: sudo --preserve-env=CI env "PATH=$PATH" bash /opt/dnet-tui/.ci/run
