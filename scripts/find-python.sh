#!/bin/sh
# Prints the path of the Python that .python-version names. If the machine lacks it, micromamba installs it from
# conda-forge into the user's cache. Failing that, a newer python3 will do.
set -eu
cd "$(dirname "$0")/.."
version=$(cat .python-version)
fetched=${XDG_CACHE_HOME:-$HOME/.cache}/dnet-tui-build/python$version

use() {
  check="import os, sys; assert sys.version_info >= (${version%.*}, ${version#*.}); print(os.path.realpath(sys.executable))"
  if "$1" -Ic "$check" 2>/dev/null; then exit; fi
}

use "python$version"
use "$fetched/bin/python$version"
if command -v micromamba >/dev/null; then
  echo "Installing Python $version into $fetched …" >&2
  rm -rf "$fetched"
  micromamba create -q -y -p "$fetched" --override-channels -c conda-forge "python=$version" >&2 || true
  use "$fetched/bin/python$version"
fi
use python3
echo "dnet-tui needs Python $version or newer. Put python$version or micromamba on the PATH," >&2
echo "or add PYTHON=/path/to/python to the make command. To get it: uv python install $version" >&2
exit 1
