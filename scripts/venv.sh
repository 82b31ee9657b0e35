#!/bin/sh
# Installs the packages of lock files into the virtual environment: `scripts/venv.sh PYTHON DIR LOCKFILE...`.
# The environment does not depend on the checkout's path, so the two can be moved together.
set -eu
python=$1 dir=$2
shift 2
if ! "$python" -c 'import sys; sys.exit(sys.version_info < (3, 11))'; then
  echo "dnet-tui needs Python 3.11 or newer; $python is $("$python" -V 2>&1 || echo missing)." >&2
  exit 1
fi
if ! "$dir/bin/python" -m pip --version >/dev/null 2>&1; then
  if ! "$python" -c 'import ensurepip' >/dev/null 2>&1; then
    echo "Installing Debian's python3-venv, which Python needs here …" >&2
    if [ "$(id -u)" = 0 ]; then sudo=; else sudo=sudo; fi
    $sudo apt-get update -q >/dev/null
    $sudo apt-get install -y -q --no-install-recommends python3-venv >/dev/null
  fi
  echo "Making the environment $dir …" >&2
  "$python" -m venv --clear "$dir"
fi
for lock in "$@"; do
  echo "Installing $(grep -c == "$lock") packages of $lock into $dir; this takes a while the first time …" >&2
  "$dir/bin/python" -m pip install --quiet --disable-pip-version-check --require-hashes -r "$lock"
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
# Compile to bytecode now; otherwise the first start takes half a second longer.
"$dir/bin/python" -m compileall -q dnet_tui.py backends tui
