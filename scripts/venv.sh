#!/bin/sh
# Installs the packages of lock files into the virtual environment: `scripts/venv.sh PYTHON DIR LOCKFILE...`.
# If PYTHON is empty, find-python.sh chooses one.
# The environment does not depend on the checkout's path, so the two can be moved together.
set -eu
python=${1:-$(sh scripts/find-python.sh)} dir=$2
shift 2
is_new_enough() { "$1" -c 'import sys; sys.exit(sys.version_info < (3, 14))' 2>/dev/null; }
if ! is_new_enough "$python"; then
  echo "dnet-tui needs Python 3.14 or newer; $python is $("$python" -V 2>&1 || echo missing)." >&2
  exit 1
fi

# Debian's Python lacks ensurepip unless python3-venv is installed. This unpacks pip's own package, which needs no root.
install_debian_pip() (
  work=$(mktemp -d) target=$(cd "$dir" && pwd)/bin/python
  trap 'rm -rf "$work"' EXIT
  cd "$work"
  mkdir -p lists/partial
  set -- -qq -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work" -o APT::Sandbox::User=root
  apt-get "$@" update >log 2>&1 || true # one broken source does not matter
  if ! apt-get "$@" download python3-pip-whl >>log 2>&1; then
    cat log >&2
    echo "$python has no pip, and none could be downloaded. Install the package python3-venv." >&2
    exit 1
  fi
  dpkg -x ./*.deb .
  set -- usr/share/python-wheels/pip-*.whl
  "$target" "$1/pip" install --quiet --no-index "$1"
)

# A pip whose installation was interrupted may still start. INSTALLER is among the last files that it gets.
has_pip() { ls "$dir"/lib/*/site-packages/pip-*.dist-info/INSTALLER && "$dir/bin/python" -m pip --version; }

if ! is_new_enough "$dir/bin/python" || ! has_pip >/dev/null 2>&1; then
  echo "Making the environment $dir …" >&2
  if "$python" -c 'import ensurepip' >/dev/null 2>&1; then
    "$python" -m venv --clear "$dir"
  else
    "$python" -m venv --clear --without-pip "$dir"
    install_debian_pip
  fi
fi
for lock in "$@"; do
  echo "Installing $(grep -c == "$lock") packages of $lock into $dir; this takes a while the first time …" >&2
  "$dir/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile --require-hashes -r "$lock"
done
# Locate the checkout relative to the environment: an editable install would record its absolute path.
"$dir/bin/python" -m pip uninstall --quiet --yes dnet-tui 2>/dev/null || true
packages=$("$dir/bin/python" -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
echo ../../../.. >"$packages/dnet-tui.pth"
cat >"$dir/bin/dnet-tui" <<'SCRIPT'
#!/bin/sh
self=$0
case $self in */*) ;; *) self=./$self ;; esac
if [ -L "$self" ]; then self=$(readlink -f "$self"); fi
exec "${self%/*}/python" -P -m dnet_tui "$@"
SCRIPT
chmod 755 "$dir/bin/dnet-tui"
# Compile to bytecode now, on all cores, as pip does not; otherwise the first start takes seconds longer.
"$dir/bin/python" -W ignore -m compileall -qq -j0 "$packages" || true # like pip, ignore files that are not meant to be imported
"$dir/bin/python" -m compileall -q -j0 dnet_tui.py backends tui
