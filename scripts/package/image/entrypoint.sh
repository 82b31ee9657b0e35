#!/bin/sh
# Starts dnet-tui in its image. Detects the host resources that `docker run` provides (backends/util/own_container.py), and
# switches to the owner of the home directory, so that files keep their owner and SSH logs in as that user.
if [ "$*" = script ]; then exec cat /usr/lib/dnet-tui/in-docker.sh; fi

# Docker sets HOME to / for a user that the image does not know.
[ "$HOME" != / ] || export HOME=/root

mounted() { [ "$(findmnt -n -o TARGET -T "$1" 2>/dev/null || echo /)" != / ]; }
differs() { [ "$(readlink "/proc/1/ns/$1")" != "$(readlink "/proc/self/ns/$1")" ]; }
on_host() { [ "$may_enter" ] && /usr/libexec/dnet-tui-nsenter --all --no-fork --target 1 "$@" 2>/dev/null; }

# The first item only marks that the program runs in the image.
socket=/var/run/docker.sock parts=image may_enter=
[ -S $socket ] && parts="$parts socket"
# A matching host name is not enough, since --hostname can set it.
if [ -d /sys/class/net/docker0 ] || [ -d /sys/class/net/docker_gwbridge ]; then
  parts="$parts network" may_enter=yes
  if differs mnt && ! differs net && on_host true; then parts="$parts processes"; else may_enter=; fi
fi
mounted "$HOME/.ssh" && parts="$parts ssh"
mounted "$HOME" && parts="$parts home ssh"
export DNET_TUI_CONTAINER="$parts"

uid=$(id -u) gid=$(id -g)
if [ "$uid" = 0 ] && mounted "$HOME"; then uid=$(stat -c %u "$HOME") gid=$(stat -c %g "$HOME"); fi
name=$(on_host id -nu "$uid") || name=${USER:-$(basename "$HOME")}
[ "$uid" = 0 ] && name=root
primary=$(on_host id -g "$name") && gid=$primary
# ssh finds ~/.ssh by this entry, not by HOME.
[ -e /etc/passwd ] || printf '%s:x:%s:%s::%s:/bin/bash\n' "$name" "$uid" "$gid" "$HOME" >/dev/shm/dnet-tui-passwd
export USER="$name" LOGNAME="$name"
[ "$uid" != "$(id -u)" ] || exec dnet-tui "$@"

groups=$(on_host id -G "$name") || groups=$gid
[ -S $socket ] && groups="$groups $(stat -c %g $socket)"
exec setpriv --reuid "$uid" --regid "$gid" --groups "$(echo "$groups" | tr ' ' ,)" dnet-tui "$@"
