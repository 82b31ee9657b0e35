#!/bin/bash
# Builds the packages in build/dist/ without compiling Python: `build_for_ci.sh PYTHON`, where PYTHON has the development
# tools and is based on conda-forge's Python. The packages bundle a copy of that one, and are only for tests.
set -euo pipefail
prefix=$("$1" -c 'import sys; print(sys.base_prefix)')
library=$("$1" -c 'import os; print(os.path.dirname(os.__file__))')
rm -rf build/dist
if [ ! -d "$prefix/conda-meta" ]; then
  echo "The packages are not built: only conda-forge's Python can be moved, and runs on an old glibc." >&2
  exit
fi

copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
mkdir "$copy/bin" "$copy/lib"
cp "$prefix/bin/python3" "$copy/bin/"
tar -C "$prefix/lib" --exclude=site-packages --exclude=__pycache__ -c "${library##*/}" | tar -C "$copy/lib" -x
ldd "$library"/lib-dynload/*.so | grep -o "=> $prefix/[^ ]*" | cut -c4- | xargs realpath -s | sort -u | xargs cp -t "$copy/lib"
# Debugging symbols would only slow the compression down.
if command -v strip >/dev/null; then strip "$copy/bin/python3" "$copy"/lib/*/lib-dynload/*.so; fi
install -D "$library/LICENSE.txt" "$copy/licenses/python-conda/LICENSE"
DPKG_DEB_COMPRESSOR_LEVEL=0 bash scripts/package/dist.sh "$1" "$copy"
