#!/bin/bash
# Compiles the module and the loads of the wide board, in a copy of a Debian 13 machine of build_image.sh:
#
#   build.sh IMAGE     IMAGE is that machine's folder
#
# Prints the folder that holds load, load-go and burn-KERNEL.ko, for the machine's kernel and for its real-time variant.
# It is a cache beside IMAGE, made once for each kernel and each text of the sources. Needs root.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
readonly here image=${1:?the folder of a machine}
readonly go=1.26 # Debian 13 has it as a backport. Its own Go is too old to follow a CPU limit.

in_root() { DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 chroot "$root" "$@"; }

compile() {
    local kernel kernels proxy=""
    mkdir "$root"
    cp --sparse=always "$image/disk.ext4" "$work"
    mount -o loop "$work/disk.ext4" "$root"
    mount -t proc proc "$root/proc"
    eval "$(apt-config shell proxy Acquire::http::Proxy)"
    [ -z "$proxy" ] || export http_proxy=$proxy
    cp /etc/resolv.conf /etc/hosts "$root/etc/"
    sed -n 's/ trixie / trixie-backports /p' "$root/etc/apt/sources.list" >"$root/etc/apt/sources.list.d/backports.list"
    kernel=$(ls "$root/lib/modules")
    kernels=("$kernel" "${kernel/-cloud-/-rt-}")
    in_root apt-get -q update
    in_root apt-get -q -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
        install "${kernels[@]/#/linux-headers-}" gcc libc6-dev make "golang-$go-go"

    install -D -t "$root/build" "$here"/{burn.c,load.c,load.go}
    echo 'obj-m := burn.o' >"$root/build/Kbuild"
    for kernel in "${kernels[@]}"; do
        in_root make -C "/lib/modules/$kernel/build" M=/build modules
        install -D "$root/build/burn.ko" "$work/programs/burn-$kernel.ko"
    done
    in_root gcc -O2 -Wall -static -pthread -o /build/load /build/load.c -lm
    in_root env CGO_ENABLED=0 HOME=/root "/usr/lib/go-$go/bin/go" build -o /build/load-go /build/load.go
    install -D -t "$work/programs" "$root"/build/{load,load-go}
}

# In a mount namespace of its own, so that no mount is left behind whatever happens.
if [ "${2:-}" = in-own-namespace ]; then
    readonly work=$3 root=$3/root
    compile
    exit
fi

cache=$(dirname "$image")
key=$(cat "$image/vmlinuz" "$here"/{build.sh,burn.c,load.c,load.go} | sha256sum)
readonly cache programs=$cache/wide-${key:0:16}
exec 9>"$cache/wide.lock"
flock 9
if [ ! -d "$programs" ]; then
    work=$(mktemp -d "$cache/unfinished.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    unshare --mount "$BASH" "${BASH_SOURCE[0]}" "$image" in-own-namespace "$work" >"$cache/wide.log" 2>&1 9>&- || {
        tail -n 40 "$cache/wide.log" >&2
        echo "could not compile the loads of the wide board; the whole log is $cache/wide.log" >&2
        exit 1
    }
    rm -rf "$cache"/wide-*
    mv "$work/programs" "$programs"
fi
echo "$programs"
