#!/bin/bash
# Builds the release artifacts in dist/: `dist.sh PYTHON`, where PYTHON has pip and hatchling.
set -euo pipefail
umask 022
builder=$1 here=scripts/package
version=$("$builder" -c 'from tui.config.options import VERSION; print(VERSION)')
machine=$(uname -m)
name=dnet-tui-$version-linux-$machine
# The oldest glibc that the manual promises.
glibc=2.28
folder=$PWD/dist/$name
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}

fail() { echo "make dist: $1" >&2; exit 1; }

make_program() {
  local python=$folder/python/bin/dnet-tui library packages needed
  mkdir -p "$folder/python/bin"
  cp -r "$bundled/lib" "$folder/python/"
  cp "$bundled/bin/python3" "$python" # its name is what ps and top show
  library=$(echo "$folder"/python/lib/python3.*)
  packages=$library/site-packages
  "$builder" -m pip install --quiet --disable-pip-version-check --root-user-action ignore --require-hashes --no-deps \
    --no-compile --only-binary :all: --python-version "${library##*python}" --platform "manylinux2014_$machine" \
    --platform "manylinux_${glibc/./_}_$machine" --upgrade --target "$packages" -r requirements.txt
  # pip evaluates the lock file's markers for the Python that runs it.
  [ -d "$packages/avt" ] || fail "pyavt was left out. Run make clean, so that .venv gets Python $(cat .python-version)."
  "$builder" $here/licenses.py "$packages" "$bundled/licenses" >"$folder/licenses.txt"
  (cd "$library" && rm -rf ../pkgconfig config-* ensurepip idlelib pydoc_data test tkinter turtle* venv site-packages/bin)
  find "$library" \( -name __pycache__ -o -name '*.pyi' -o -name '*.h' \) -prune -exec rm -rf {} +
  # Libraries ship as bytecode only. Our own sources are included, since some are sent to the nodes.
  local compile=("$bundled/bin/python3" -IB -m compileall -q -j0 --invalidation-mode unchecked-hash -s "$library")
  "${compile[@]}" -b "$library"
  find "$library" -name '*.py' -delete
  "$builder" -m zipfile -e dist/*.whl "$packages"
  "${compile[@]}" "$packages"
  needed=$(find "$folder" \( -name '*.so*' -o -path "$python" \) -type f -exec grep -haoP 'GLIBC_\K2\.\d+' {} + | sort -uV | tail -n 1)
  printf '%s\n' "$needed" $glibc | sort -CV || fail "a part of the build needs glibc $needed, which is newer than $glibc."
  sed "s/@MACHINE@/$machine/g; s/@GLIBC@/$glibc/g" $here/launcher.sh >"$folder/dnet-tui"
  chmod 755 "$folder/dnet-tui"
}

# Saves the program's output to a file: `printed PATH ARGUMENT...`.
printed() { "$folder/dnet-tui" "${@:2}" | install -D -m 644 /dev/stdin "$folder/share/$1"; }

make_share() {
  local doc=$folder/share/doc/dnet-tui
  printed man/man1/dnet-tui.1 man
  printed bash-completion/completions/dnet-tui completion bash
  printed zsh/vendor-completions/_dnet-tui completion zsh
  printed fish/vendor_completions.d/dnet-tui.fish completion fish
  printed doc/dnet-tui/examples/config.toml config --sample
  cp -r LICENSE README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs "$doc/"
  # Only the pictures that the manual shows.
  grep -rohP '\]\((\.\./)*\Kscreenshots/[^)]+' README.md docs | sort -u | xargs cp --parents -t "$doc"
  mv "$folder/licenses.txt" "$doc/"
  chmod -R u=rwX,go=rX "$folder"
}

make_deb() {
  local root=dist/deb architecture
  architecture=$(dpkg --print-architecture)
  mkdir -p $root/DEBIAN $root/usr/bin $root/usr/lib/dnet-tui
  cp -a "$folder/dnet-tui" "$folder/python" $root/usr/lib/dnet-tui/
  cp -a "$folder/share" $root/usr/
  ln -s ../lib/dnet-tui/dnet-tui $root/usr/bin/dnet-tui
  install -D -m 644 -t $root/usr/lib/systemd/system $here/dnet-tui-record@.service
  # systemd must reread the unit, but nothing enables or restarts it.
  printf '#!/bin/sh\n[ ! -d /run/systemd/system ] || systemctl daemon-reload || true\n' | install /dev/stdin $root/DEBIAN/postinst
  cp $root/DEBIAN/postinst $root/DEBIAN/postrm
  gzip -9n $root/usr/share/man/man1/dnet-tui.1
  # Slim systems drop all of /usr/share/doc but this file.
  (cd $root/usr/share/doc/dnet-tui && cat LICENSE licenses.txt >copyright && rm LICENSE licenses.txt)
  (cd $root && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
  cat >$root/DEBIAN/control <<CONTROL
Package: dnet-tui
Version: $version
Architecture: $architecture
Maintainer: The dnet-tui authors <dnet-tui@localhost>
Installed-Size: $(du -sk $root/usr | cut -f1)
Depends: libc6 (>= $glibc), libgcc-s1 | libgcc1
Suggests: openssh-client, docker-ce-cli | docker-cli | docker.io, docker-compose-plugin | docker-compose-v2 | docker-compose (>= 2)
Section: admin
Priority: optional
Description: cockpit for Docker Swarm and Docker networks in a terminal
 Shows a whole swarm live, changes it, opens a shell in any container on any
 node, and finds out why A cannot reach B. It brings its own Python.
CONTROL
  # Older dpkg does not read zstd.
  dpkg-deb --root-owner-group -Zxz --build $root "dist/dnet-tui_${version}_$architecture.deb" >/dev/null
  rm -rf $root
}

command -v dpkg-deb >/dev/null || fail "it needs Debian or Ubuntu."
case $machine-$(dpkg --print-architecture) in
x86_64-amd64 | aarch64-arm64) ;;
*) fail "it needs a 64-bit system on x86_64 or aarch64." ;;
esac
command -v micromamba >/dev/null || fail "it needs micromamba on the PATH, to fetch conda-forge's Python."
command -v strip >/dev/null || fail "it needs strip: apt-get install binutils"
bundled=$(mktemp -d)
trap 'rm -rf "$bundled"' EXIT
"$builder" $here/fetch_python.py "$bundled"
rm -rf dist
"$builder" -m hatchling build --directory dist >/dev/null 2>&1 || "$builder" -m hatchling build --directory dist
make_program
make_share
tar -C dist --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -c "$name" | gzip -9n >"dist/$name.tar.gz"
make_deb
# The build context of the image, together with the tarball.
cp $here/image/* dist/
printf '%s\n' '*' '!*.sh' '!dnet-tui-*-linux-*.tar.gz' >dist/.dockerignore
(cd dist && sha256sum -- *.whl *.tar.gz *.deb >SHA256SUMS && du -sh -- "$name" *.whl *.tar.gz *.deb)
