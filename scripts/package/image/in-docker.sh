#!/bin/sh
# Runs the image of dnet-tui as if the program were installed on this machine. Remove the options that you do not want:
# dnet-tui reports when it needs one that is missing.

# A relative entry of PATH would find programs in the current directory.
rest=$PATH: absolute=
while [ "$rest" ]; do
  case $rest in /*) absolute=$absolute${absolute:+:}${rest%%:*} ;; esac
  rest=${rest#*:}
done
PATH=${absolute:-/usr/bin:/bin}

docker="docker -H unix:///var/run/docker.sock" name=dnet-tui-$$
case $HOME in /*) ;; *) HOME=$(getent passwd "$(id -u)" | cut -d: -f6) ;; esac
case $HOME in / | "" | *:*) echo "dnet-tui: the home folder '$HOME' cannot be mounted; set HOME to another one" >&2; exit 2 ;; esac

# Docker would consume stdin that is not meant for dnet-tui, for example in a shell loop.
input=
for word in "$@"; do
  case $word in - | *=- | */dev/stdin | --interactive | --line | -i* | -[!-]*i*) input=-i ;; esac
done
set -- $input "${DNET_TUI_IMAGE:-dnet-tui}" "$@"
# Docker would buffer ctrl+p, the first of its default detach keys.
[ -t 0 ] && [ -t 1 ] && set -- -it --detach-keys 'ctrl-^,ctrl-^,ctrl-^' -e TERM -e COLORTERM -e NO_COLOR "$@"

# Routes and interfaces of this machine, and forwarded ports.
set -- --network host "$@"

# For a shell on this machine, its metrics and connections, and trace and doctor without a helper container.
# On Docker 20.10, --privileged fails if the host lacks a capability. In that case, add only the required ones.
held=0x$(sed -n 's/^CapBnd:[[:space:]]*//p' /proc/self/status)
if [ $((held + 1)) -ge $((2 << $(cat /proc/sys/kernel/cap_last_cap))) ]; then
  set -- --pid host --privileged "$@"
else
  set -- --pid host --cap-add SYS_ADMIN --cap-add SYS_PTRACE --cap-add NET_ADMIN --security-opt apparmor=unconfined "$@"
fi

# Your SSH keys, configuration, journal and files, as your user. The rest is read-only, so no write is lost on exit.
set -- --read-only -v "$HOME:$HOME" -v /tmp:/tmp -e "HOME=$HOME" -e USER "$@"
# Mounting a system directory would hide the image's own, and /sys holds no user files.
case $PWD in
/ | /etc | /run | /var | /usr | /usr/bin | /usr/sbin | /usr/share | /usr/lib | /usr/lib64 | /usr/lib/* | /usr/libexec | \
  /bin | /sbin | /lib | /lib64 | /lib/* | /dev | /dev/* | /proc | /proc/* | /sys | /sys/* | *:*) here= ;;
*) here=$PWD ;;
esac
set -- -w "${here:-/sys}" "$@"
# The current directory, and paths outside your home that your variables and symlinks point to, each at the same path.
config=${XDG_CONFIG_HOME:-$HOME/.config}/dnet-tui state=${XDG_STATE_HOME:-$HOME/.local/state}/dnet-tui
# Without this, a configuration that does not exist would look like one that was not mounted.
[ -e "$config" ] || [ -L "$config" ] || [ "$DNET_TUI_CONFIG" ] || set -- -e DNET_TUI_NO_CONFIG=1 "$@"
[ -z "$XDG_STATE_HOME" ] || (umask 077 && mkdir -p "$state")
for named in "$here" "$config" "$DNET_TUI_CONFIG" "$state" "$HOME/.ssh" "$SSH_AUTH_SOCK" \
  "$DOCKER_CONFIG" "$DOCKER_CERT_PATH"; do
  case $named in "$HOME"/*) path=$(readlink -f "$named") ;; *) path=$named ;; esac
  case $path in
  "$HOME" | "$HOME"/* | /tmp | /tmp/* | *:*) ;;
  /*) [ -e "$path" ] && set -- -v "$path:$path" "$@" ;;
  esac
done
passed='DNET_TUI_[A-Za-z_]+|DOCKER_(HOST|CONTEXT|CONFIG|TLS_VERIFY|CERT_PATH)|XDG_(CONFIG|STATE)_HOME|SSH_AUTH_SOCK|TZ'
for variable in $(env | sed -nE "s/^($passed)=.*/\1/p"); do set -- -e "$variable" "$@"; done
[ -e /etc/localtime ] && set -- -v /etc/localtime:/etc/localtime:ro "$@"

# A container outlives the docker CLI, as after a closed pipe.
(
  trap '' HUP INT TERM
  while kill -0 $$; do sleep 1; done
  $docker kill --signal HUP $name
) </dev/null >/dev/null 2>&1 &
# Without a log driver, what is on screen is not written to Docker's log. SELinux would deny the socket,
# and so would userns-remap.
exec $docker run --rm --name $name --log-driver none --security-opt label=disable --userns host \
  -v /var/run/docker.sock:/var/run/docker.sock "$@"
