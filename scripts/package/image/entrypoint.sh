#!/bin/sh
# Starts dnet-tui in its image: finds the parts of the host that `docker run` has brought (backends/own_container.py),
# and becomes the owner of the home folder, so that files stay theirs and SSH logs in under their name.
if [ "$*" = script ]; then exec cat /usr/lib/dnet-tui/in-docker.sh; fi

mounted() { [ "$(findmnt -n -o TARGET -T "$1" 2>/dev/null || echo /)" != / ]; }
differs() { [ "$(readlink "/proc/1/ns/$1")" != "$(readlink "/proc/self/ns/$1")" ]; }
on_host() { [ "$entered" ] && /usr/libexec/dnet-tui-nsenter --all --no-fork --target 1 "$@" 2>/dev/null; }

socket=/var/run/docker.sock parts=image entered=
[ -S $socket ] && parts="$parts socket"
# The host's name proves nothing: --hostname gives it, too.
if [ -d /sys/class/net/docker0 ] || [ -d /sys/class/net/docker_gwbridge ]; then
  parts="$parts network" entered=yes
  if differs mnt && ! differs net && on_host true; then parts="$parts processes"; else entered=; fi
fi
mounted "$HOME/.ssh" && parts="$parts ssh"
mounted "$HOME" && parts="$parts home ssh"
export DNET_TUI_CONTAINER="$parts"

uid=$(stat -c %u "$HOME" 2>/dev/null) gid=$(stat -c %g "$HOME" 2>/dev/null)
if [ "$(id -u)" != 0 ] || ! mounted "$HOME"; then exec dnet-tui "$@"; fi
name=$(on_host id -nu "$uid") || name=${USER:-$(basename "$HOME")}
[ "$uid" = 0 ] && name=root
groups=$(on_host id -G "$name") || groups=$gid
[ -S $socket ] && groups="$groups $(stat -c %g $socket)"
# ssh finds ~/.ssh by this entry, not by HOME; the first one for a uid counts.
known=$(cat /etc/passwd)
printf '%s:x:%s:%s::%s:/bin/bash\n%s\n' "$name" "$uid" "$gid" "$HOME" "$known" >/etc/passwd
export USER="$name" LOGNAME="$name"
exec setpriv --reuid "$uid" --regid "$gid" --groups "$(echo "$groups" | tr ' ' ,)" dnet-tui "$@"
