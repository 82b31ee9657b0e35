#!/bin/sh
# Prints the path of the `oldest` supported Python, or of the version that is `bundled` in the packages.
# One that the distribution lacks is installed from conda-forge, beside the lab's engines.
set -eu
cd "$(dirname "$0")/.."
case $1 in
oldest) version=$(sed -n 's/^requires-python = ">=\(.*\)"/\1/p' pyproject.toml) ;;
bundled) version=$(sed -n 's/^suite=.* python=python//p' scripts/package/python.sh) ;;
esac
fetched=${DNET_LAB_ENGINES:-/var/cache/dnet-tui-lab}/python$version

use() { if "$1" -c 'import sys; print(sys.executable)' 2>/dev/null; then exit; fi; }

use "/usr/bin/python$version"
use "$fetched/bin/python$version"
if command -v micromamba >/dev/null; then
  rm -rf "$fetched"
  micromamba create -q -y -p "$fetched" --override-channels -c conda-forge "python=$version" >&2 || true
  use "$fetched/bin/python$version"
fi
# Last, because a Python compiled by pyenv is a fifth slower.
export PYENV_VERSION="$version"
use "python$version"
echo "Python $version was not found. Put python$version or micromamba on the PATH." >&2
exit 1
