#!/bin/bash
# Copies a machine of build_image.sh, and installs Redis, runc and our package in the copy:
#
#   build_board.sh IMAGE PACKAGE COPY     IMAGE and COPY are folders; $PROGRAMS names further Debian packages
#
# In a chroot this takes seconds, and on the emulated board many minutes. piriscale is not enabled. Needs root.
set -euo pipefail
[ "${4:-}" = in-own-namespace ] || exec unshare --mount "$BASH" "${BASH_SOURCE[0]}" "$@" in-own-namespace
readonly image=$1 package=$2 copy=$3 root=$3/root
read -ra programs <<<"${PROGRAMS:-}"

in_root() { DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 chroot "$root" "$@"; }

mkdir -p "$root"
cp --sparse=always "$image"/{disk.ext4,vmlinuz,initrd.img} "$copy"
tune2fs -O has_journal "$copy/disk.ext4" # the file system must survive a power cut
mount -o loop "$copy/disk.ext4" "$root"
mount -t proc proc "$root/proc"

proxy=""
eval "$(apt-config shell proxy Acquire::http::Proxy)"
[ -z "$proxy" ] || export http_proxy=$proxy
cp "$root/etc/hosts" "$root/tmp/hosts"
cp /etc/resolv.conf /etc/hosts "$root/etc/"
cp "$package" "$root/tmp/piriscale.deb"
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod 755 "$root/usr/sbin/policy-rc.d"

in_root apt-get -q update
in_root apt-get -q -y --no-install-recommends install /tmp/piriscale.deb redis-server runc "${programs[@]}"
if [ -e "$root/vmlinuz" ]; then # one of the programs is a kernel
    cp --dereference "$root"/{vmlinuz,initrd.img} "$copy"
fi
in_root systemctl mask redis-server nginx postgresql postgresql@.service caddy
in_root systemctl unmask mosquitto
in_root systemctl enable mosquitto # as Debian does

mv "$root/tmp/hosts" "$root/etc/hosts"
rm -r "$root"/{etc/resolv.conf,usr/sbin/policy-rc.d,tmp/piriscale.deb} "$root"/var/lib/systemd/linger/*
umount --recursive "$root"
