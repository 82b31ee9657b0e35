#!/bin/sh
# Regenerates the lock files: `scripts/lock.sh PYTHON`. They pin the newest versions that pyproject.toml allows, with
# hashes and without an index URL. Each package must have a wheel for every platform that `make run` supports.
set -eu
python=$1 version=$(cat .python-version)
"$python" -m pip install --quiet --disable-pip-version-check uv
compile() { "$python" -m uv pip compile --quiet --no-annotate --no-header "$@"; }
lock() { compile --upgrade --universal --python-version "$version" --generate-hashes "$@"; }
lock pyproject.toml --output-file requirements.txt
lock --group dev --constraint requirements.txt --output-file requirements-dev.txt
for machine in x86_64 aarch64; do
  compile --no-deps --only-binary :all: --python-version "$version" --python-platform $machine-manylinux_2_28 \
    requirements.txt requirements-dev.txt --output-file /dev/null >/dev/null
done
