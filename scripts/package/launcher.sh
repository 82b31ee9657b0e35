#!/bin/sh
# Starts the self-contained dnet-tui, wherever it is unpacked; a link to this file works too.
refuse() {
  # Monitoring systems read the first line of stdout, and treat exit codes 1 and 2 as check results.
  case " $arguments " in
  *" check "*) echo "UNKNOWN dnet-tui: $1"; exit 3 ;;
  *" doctor "*) code=3 ;;
  *) code=1 ;;
  esac
  printf 'dnet-tui: %s\n' "$1" >&2
  exit $code
}
# A relative entry of PATH would find programs in the current directory.
rest=$PATH: absolute=
while [ "$rest" ]; do
  case $rest in /*) absolute=$absolute${absolute:+:}${rest%%:*} ;; esac
  rest=${rest#*:}
done
PATH=${absolute:-/usr/bin:/bin}
arguments=$* self=$0
case $self in */*) ;; *) self=./$self ;; esac
if [ -L "$self" ]; then self=$(readlink -f "$self"); fi
python=${self%/*}/python/bin/dnet-tui

# Checking that the interpreter starts takes a millisecond. The cause is diagnosed only if it does not.
if ! output=$("$python" -V 2>&1); then
  [ -e "$python" ] || refuse "the folder python beside $self is missing; unpack the whole tarball, and link to this file"
  [ "$(uname -sm)" = "Linux @MACHINE@" ] || refuse "this build is for Linux @MACHINE@, not for $(uname -sm)"
  [ -x "$python" ] || refuse "$python may not be executed; unpack it on a file system that is mounted without noexec"
  found=$(getconf GNU_LIBC_VERSION 2>/dev/null) || found="none"
  case $found$output in
  none* | *GLIBC_*) refuse "this build needs glibc @GLIBC@ or newer, and this system has ${found#glibc }; use the container image" ;;
  *) refuse "its Python does not start here: $(printf %s "${output:-no reason given}" | head -n 1)" ;;
  esac
fi
exec "$python" -I -B -m dnet_tui "$@"
