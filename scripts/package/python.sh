#!/bin/bash
# Compiles the Python of the self-contained build: `python.sh FOLDER`, as root. It does so in a Debian 11 root, since a
# program needs the glibc that it was built with. The result is FOLDER/python, which needs no other library.
set -euo pipefail
# OpenSSL and SQLite come as sources of Debian 13: those of Debian 11 are too old, and get no fixes.
suite=trixie
# Debian 13 lacks the Python of .python-version, so its source comes from Debian unstable.
python_suite=sid python=python3.14
mirror=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
keyring=/usr/share/keyrings/debian-archive-keyring.gpg

if [ "$1" != --inside ]; then
  root=$1/root
  rm -rf --one-file-system "$root"
  mkdir -p "$root"
  trap 'rm -rf --one-file-system "$root"' EXIT
  debootstrap --variant=minbase --keyring=$keyring \
    --include=gcc,libc6-dev,make,dpkg-dev,pkg-config,libffi-dev,zlib1g-dev,tcl bullseye "$root" "${DEBIAN_11_MIRROR:-$mirror}"
  cp $keyring "$root/etc/apt/trusted.gpg.d/newer.gpg"
  printf 'deb-src %s main\n' "$mirror $suite" "${DEBIAN_SECURITY_MIRROR:-http://deb.debian.org/debian-security} $suite-security" \
    >"$root/etc/apt/sources.list"
  echo "deb-src $mirror $python_suite main" >"$root/python.list"
  # The lists of a snapshot mirror expire. They are accepted only if this machine's apt is set to accept them.
  apt-config dump Acquire::Check-Valid-Until >"$root/etc/apt/apt.conf.d/machine"
  cp "$0" "$root/python.sh"
  chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin JOBS="$(nproc)" ${http_proxy:+"http_proxy=$http_proxy"} \
    bash /python.sh --inside
  chown -R --reference="$1" "$root/python"
  mv "$root/python" "$1/python"
  exit
fi

# Keeps the licence of a part: `license NAME VERSION FILE`.
license() { install -D -m 644 "$3" "/python/licenses/$1-$2/LICENSE"; }
version() { dpkg-parsechangelog -S Version; }
# Fetches the newest source package that the mirror has; its list may be ahead of its files.
fetch() {
  for one in $(apt-cache showsrc --only-source "$1" | sed -n 's/^Version: //p' | sort -urV); do
    apt-get source --download-only "$1=$one" && return
    rm -f "$1"_*
  done
  return 1
}

mkdir -p /build/lib
cd /build
apt-get update
fetch openssl
fetch sqlite3
mv /python.list /etc/apt/sources.list
apt-get update
fetch $python
dpkg-source -x openssl_*.dsc openssl

cd openssl
# The machine's openssl.cnf is written for another OpenSSL.
./Configure --prefix=/build --libdir=lib --openssldir=/etc/ssl no-shared no-dso no-autoload-config no-engine \
  no-legacy no-apps no-docs no-tests no-quic no-comp
make -j"$JOBS" build_libs
make install_dev
license openssl "$(version)" LICENSE.txt

cd /build
dpkg-source -x sqlite3_*.dsc sqlite
cd sqlite
./configure --disable-tcl
make sqlite3.c
# Recordings from other people are opened with it, so it has no extensions.
gcc -c -O2 -fPIC -DSQLITE_OMIT_LOAD_EXTENSION sqlite3.c
ar rcs /build/lib/libsqlite3.a sqlite3.o
install -m 644 sqlite3.h /build/include/
license sqlite "$(version)" debian/copyright

cd /build
dpkg-source --skip-patches -x "$python"_*.dsc python
cd python
# Debian's *.patch files are fixes; its *.diff files tie Python to Debian's folders.
sed -n '/^[^#].*\.patch$/p' debian/patches/series | while read -r fix; do patch -p1 <"debian/patches/$fix"; done
cp /usr/lib/*/libz.a /build/lib/
cp /usr/lib/*/libffi_pic.a /build/lib/libffi.a
# Five functions of libm and sem_clockwait are all that would need more than glibc 2.28, which RHEL 8 and Debian 10 have.
oldest=$([ "$(uname -m)" = x86_64 ] && echo 2.2.5 || echo 2.17)
{
  echo '#ifndef __ASSEMBLER__'
  for name in exp exp2 log log2 pow; do echo "__asm__(\".symver $name,$name@GLIBC_$oldest\");"; done
  echo '#endif'
} >/build/older.h
export CFLAGS_NODIST='-include /build/older.h' ac_cv_func_sem_clockwait=no
# All modules are inside the one program, and /build/lib holds static libraries only.
MODULE_BUILDTYPE=static PKG_CONFIG_PATH=/build/lib/pkgconfig LDFLAGS=-L/build/lib LIBFFI_LIBS=-l:libffi.a \
  LIBSQLITE3_CFLAGS=-I/build/include LIBSQLITE3_LIBS='-l:libsqlite3.a -lpthread' \
  ZLIB_LIBS=-l:libz.a ./configure --prefix=/python --enable-optimizations --with-openssl=/build \
  --with-system-libmpdec=no --disable-test-modules --without-ensurepip --without-static-libpython
# A module whose library is not found would be left out silently.
for module in _SSL _HASHLIB _CTYPES _SQLITE3 ZLIB; do grep "^MODULE_${module}_STATE=yes" Makefile; done
make -j"$JOBS"
make install
strip /python/bin/$python
cat LICENSE Doc/license.rst >/build/python.txt
license python "$(version)" /build/python.txt
for part in zlib1g libffi7; do
  license $part "$(dpkg-query -W -f '${Version}' $part | cut -d: -f2)" /usr/share/doc/$part/copyright
done
/python/bin/python3 -c 'import ctypes, decimal, hashlib, sqlite3, ssl, zlib'
