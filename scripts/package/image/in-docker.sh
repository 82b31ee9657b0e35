#!/bin/sh
# Runs the image of dnet-tui as if the program were installed on this machine. Remove the lines that you do not want:
# dnet-tui says so when it misses one.
set -- "${DNET_TUI_IMAGE:-dnet-tui}" "$@"

# Routes and interfaces of this machine, and forwarded ports.
set -- --network host "$@"
# A shell on this machine, its load and its connections; trace and doctor without a helper container.
set -- --pid host --privileged "$@"
# Your SSH keys, configuration, journal and files, as your user.
set -- -v "$HOME:$HOME" -e HOME -e USER "$@"
[ -S "${SSH_AUTH_SOCK:-}" ] && set -- -v "$SSH_AUTH_SOCK:/run/ssh-agent" -e SSH_AUTH_SOCK=/run/ssh-agent "$@"
# The current folder, unless it would hide the image's own files.
case $PWD in
"$HOME" | "$HOME"/*) set -- -w "$PWD" "$@" ;;
/ | /etc | /run | /var | /usr | /usr/bin | /usr/lib* | /usr/sbin | /usr/share | /bin | /sbin | /lib* | /dev* | /proc* | /sys*)
  set -- -w /sys "$@" ;; # where no file is found, and none can be written and lost
*) set -- -v "$PWD:$PWD" -w "$PWD" "$@" ;;
esac
for name in $(env | sed -nE 's/^(DNET_TUI_[A-Z_]+|DOCKER_(HOST|CONTEXT|CONFIG|TLS_VERIFY|CERT_PATH)|XDG_(CONFIG|STATE)_HOME)=.*/\1/p'); do
  set -- -e "$name" "$@"
done
[ -e /etc/localtime ] && set -- -v /etc/localtime:/run/localtime:ro -e "TZ=${TZ:-:/run/localtime}" "$@"
# Docker would hold ctrl+p back, as the first of its keys to detach.
[ -t 0 ] && [ -t 1 ] && set -- -t --detach-keys 'ctrl-^,ctrl-^,ctrl-^' -e TERM -e COLORTERM -e NO_COLOR "$@"

# Without a log driver, what is on screen is not written to Docker's log. The container always runs on this machine.
exec docker -H unix:///var/run/docker.sock run -i --rm --name "dnet-tui-$$" --log-driver none --security-opt label=disable \
  -v /var/run/docker.sock:/var/run/docker.sock "$@"
