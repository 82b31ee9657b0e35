#!/bin/sh
# Unpack ufw, firewalld and what this machine lacks to run them into the cache folder of fetch_engines.sh.
# Nothing is installed or started. Run as root. A folder that exists is kept: delete it to fetch it again.
set -eu

cache=${DNET_LAB_ENGINES:-/var/cache/dnet-tui-lab}
[ ! -d "$cache/firewalls" ] || exit 0
mkdir -p "$cache"
work=$(mktemp -d "$cache/.fetch.XXXXXX")
trap 'rm -rf "$work"' EXIT
chmod 755 "$work"
mkdir -p "$work/debs/partial" "$work/root"

download() {
    apt-get -qq -o Dir::Cache::Archives="$work/debs" -o Debug::NoLocking=1 \
        install --download-only --reinstall --no-install-recommends ufw firewalld nftables
}

download || { apt-get update -qq && download; }
for deb in "$work"/debs/*.deb; do
    dpkg -x "$deb" "$work/root"
done
# Nodes mount only usr/, to which /bin, /sbin and /lib lead.
for folder in bin sbin lib; do
    [ ! -d "$work/root/$folder" ] || cp -a "$work/root/$folder" "$work/root/usr/"
done
# The install script would choose this policy. Without one, polkit refuses even root.
policy=$work/root/usr/share/polkit-1/actions/org.fedoraproject.FirewallD1
cp "$policy.server.policy.choice" "$policy.policy"
mv -T "$work/root" "$cache/firewalls" 2>/dev/null || [ -d "$cache/firewalls" ] # another test was faster
