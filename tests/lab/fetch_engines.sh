#!/bin/sh
# Unpack the Docker versions that the tests use into a cache folder; nothing is installed. Run as root.
#   current/  dockerd and containerd of Debian sid (28.5 or newer), or else of Debian 13 (26.1)
#   old/      those of Debian 12 (20.10)
#   cli-current/  the docker CLI of Debian sid, or else of Debian 13, which the lab uses instead of the machine's
#   cli/      the docker CLI 29 of conda-forge, where micromamba is installed
#   compose-current/  Docker Compose of Debian sid (2.40 or newer), or else of Debian 13
#   compose-old/      that of Debian 13 (2.26), which the container image has
#   compose-5/        that of conda-forge, where micromamba is installed
#   traefik/  Traefik 3 of conda-forge, where micromamba is installed
#   traefik-2/  Traefik 2, likewise, with the argument `all`
# A folder that exists is kept: delete it to fetch it again.
set -eu

cache=${DNET_LAB_ENGINES:-/var/cache/dnet-tui-lab}
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
mkdir -p "$cache"
work=$(mktemp -d "$cache/.fetch.XXXXXX")
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"

# apt-get with its own sources and lists, so that the machine's stay as they are.
private_apt() {
    apt-get -qq -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- \
        -o Dir::State::Lists="$work/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$work/apt" \
        -o Acquire::Retries=2 "$@"
}

# unpack SUITE PACKAGE...: into $work/root.
unpack() {
    rm -rf "$work/debs" "$work/root"
    mkdir -p "$work/lists/partial" "$work/debs" "$work/root" || return
    chown _apt "$work/debs"
    echo "deb [signed-by=$keyring] http://deb.debian.org/debian $1 main" >"$work/sources.list"
    private_apt update --error-on=any || return
    shift
    (cd "$work/debs" && private_apt download "$@") || return
    for deb in "$work"/debs/*.deb; do
        dpkg -x "$deb" "$work/root" || return
    done
}

# fetch SUITE NAME: fails unless the programs also run with this machine's libraries.
fetch() {
    unpack "$1" docker.io containerd || return
    for program in dockerd containerd; do
        "$(find "$work/root" -type f -path "*bin/$program")" --version || return
    done
    mv "$work/root" "$cache/$2"
}

# fetch_compose SUITE NAME
fetch_compose() {
    unpack "$1" docker-compose && "$work/root/usr/bin/docker-compose" version && mv "$work/root/usr" "$cache/$2"
}

# fetch_cli SUITE
fetch_cli() {
    unpack "$1" docker-cli && "$work/root/usr/bin/docker" --version && mv "$work/root/usr" "$cache/cli-current"
}

if [ ! -d "$cache/current" ] && ! fetch sid current; then
    echo "WARNING: Debian sid's engine is not available; the lab's current engine is Debian 13's 26.1." >&2
    fetch trixie current
fi
if [ ! -d "$cache/old" ]; then
    fetch bookworm old
fi
if [ ! -d "$cache/cli-current" ] && ! fetch_cli sid; then
    echo "WARNING: Debian sid's docker CLI is not available; the lab uses Debian 13's 26.1." >&2
    fetch_cli trixie
fi
if [ ! -x "$cache/cli/bin/docker" ]; then
    rm -rf "$cache/cli"
    micromamba create -q -y -p "$cache/cli" --override-channels -c conda-forge 'docker-cli=29' ||
        echo "WARNING: the docker CLI 29 is not available (it needs micromamba); tests use its recordings." >&2
fi
if [ ! -d "$cache/compose-current" ] && ! fetch_compose sid compose-current; then
    echo "WARNING: Debian sid's Compose is not available; the lab's current Compose is Debian 13's 2.26." >&2
    fetch_compose trixie compose-current
fi
if [ ! -d "$cache/compose-old" ]; then
    fetch_compose trixie compose-old
fi
if [ ! -x "$cache/compose-5/bin/docker-compose" ]; then
    rm -rf "$cache/compose-5"
    micromamba create -q -y -p "$cache/compose-5" --override-channels -c conda-forge --no-deps 'docker-compose=5' ||
        echo "WARNING: Compose 5 is not available (it needs micromamba); tests use Debian's versions." >&2
fi
if [ ! -x "$cache/traefik/bin/traefik" ]; then
    rm -rf "$cache/traefik"
    micromamba create -q -y -p "$cache/traefik" --override-channels -c conda-forge --no-deps 'traefik=3' ||
        echo "WARNING: Traefik is not available (it needs micromamba); the tests that trace URLs through it are skipped." >&2
fi
if [ "${1:-}" = all ] && [ ! -x "$cache/traefik-2/bin/traefik" ]; then
    rm -rf "$cache/traefik-2"
    micromamba create -q -y -p "$cache/traefik-2" --override-channels -c conda-forge --no-deps 'traefik=2' ||
        echo "WARNING: Traefik 2 is not available (it needs micromamba); its test is skipped." >&2
fi
