#!/bin/sh
# Install what the lab needs from Debian's or Ubuntu's own packages, and fetch
# its engines. Run as root. Does nothing, and needs no network, if everything
# is already installed. `packages.sh all` adds what only the slow tests need.
set -eu

scope=${1:-}
if [ "$(id -u)" != 0 ]; then
    echo "The lab needs root: run this again with sudo. \`make test\` works without." >&2
    exit 1
fi

policy=/usr/sbin/policy-rc.d

wanted() {
    printf '%s\n' docker.io iptables iproute2 busybox-static openssh-server \
        openssh-client tmux nano bash procps sudo util-linux
    # For fetch_engines.sh: Debian's signing keys, and a library of the 20.10 engine.
    printf '%s\n' debian-archive-keyring libdevmapper1.02.1
    # For images of a web application and a database (seed_images.py); none of these starts a service.
    printf '%s\n' mariadb-server-core mariadb-client-core php-cli php-mysql
    # For the other databases of the interference test and of paused backups (database_images.py).
    printf '%s\n' postgresql sqlite3
    # For make dist.
    printf '%s\n' binutils
    # For a rootless engine.
    printf '%s\n' rootlesskit slirp4netns uidmap
    # Completion is tried in each shell, the manual page in groff.
    printf '%s\n' zsh fish groff-base
    # For faults and their fixes, and a proxy without labels.
    printf '%s\n' conntrack nftables haproxy ethtool ipvsadm kmod
    # For the imitation of CapRover.
    printf '%s\n' nginx
    if [ "$scope" = all ]; then
        # For bridge filters, the relay on ARM, the journal and the packages.
        printf '%s\n' ebtables ipset qemu-user systemd debootstrap
        # For real terminals and keyboard layouts.
        printf '%s\n' kitty xterm screen xvfb xdotool x11-xkb-utils x11-xserver-utils libgl1-mesa-dri fonts-dejavu-core
    fi
    # Debian 13 split the client off; Debian 12 and Ubuntu ship it in docker.io.
    if apt-cache show docker-cli >/dev/null 2>&1; then
        echo docker-cli
    fi
}

missing() {
    for package in $(wanted); do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null |
            grep -q '^install ok installed$' || echo "$package"
    done
}

keep_services_down() {
    # The lab starts its own engines and sshd; the machine's must stay off.
    [ -e "$policy" ] && return
    printf '#!/bin/sh\nexit 101\n' >"$policy"
    chmod 755 "$policy"
    trap 'rm -f "$policy"' EXIT
}

if [ -n "$(missing)" ]; then
    keep_services_down
    apt-get update -qq
    # Only after the update is it known whether docker-cli exists here.
    # shellcheck disable=SC2046
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
        $(missing)
fi
sh "$(dirname "$0")/fetch_engines.sh" "$scope"
sh "$(dirname "$0")/fetch_firewalls.sh"

# Debian 12 has only Compose 1, so the fetched one becomes the docker CLI's plugin. One that is there already stays.
plugin=/usr/local/lib/docker/cli-plugins/docker-compose
if [ ! -e "$plugin" ]; then
    mkdir -p "$(dirname "$plugin")"
    ln -sf "${DNET_LAB_ENGINES:-/var/cache/dnet-tui-lab}/compose-current/bin/docker-compose" "$plugin"
fi
