#!/bin/sh
# Prints a checksum of what decides the tests' results: the source, also if uncommitted, the DNET_ variables and the
# arguments. It does not use git, which refuses root in another user's checkout.
set -eu
cd "$(dirname "$0")/.."
{
  find .ci .github .python-version backends tui tests scripts docs screenshots Makefile LICENSE ./*.md ./*.py ./*.toml \
    requirements*.txt -type f ! -name '*.pyc' -exec sha256sum {} +
  env | grep -e ^DNET_ -e ^PYTEST_ADDOPTS= || true
  echo "$@"
} | LC_ALL=C sort | sha256sum | cut -c-12
