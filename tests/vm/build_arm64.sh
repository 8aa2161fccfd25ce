#!/bin/bash
# Builds an arm64 machine without running any arm64 program, which would take many minutes under emulation:
#
#   build_arm64.sh SUITE     SUITE is trixie or later; older releases have their programs in other places
#
# It takes the x86 machine of build_image.sh, whose packages are configured and whose Python modules are compiled, and
# unpacks the arm64 builds of the same packages over it. Prints its folder, which is cached as that of build_image.sh is.
set -euo pipefail

readonly suite=${1:?which Debian release: trixie}
readonly modules=(virtio_pci virtio_blk ext4)

say() { printf 'build_arm64: %s\n' "$*" >&2; }

x86=$("$(dirname "${BASH_SOURCE[0]}")/build_image.sh" "$suite")
cache=$(dirname "$x86")
key=$({ echo "$x86"; cat "${BASH_SOURCE[0]}"; } | sha256sum)
readonly x86 cache image=$cache/arm64-$suite-${key:0:16}

install_tools() {
    local missing=()
    command -v mmdebstrap >/dev/null || missing+=(mmdebstrap)
    command -v cpio >/dev/null || missing+=(cpio)
    command -v depmod >/dev/null || missing+=(kmod)
    command -v qemu-system-aarch64 >/dev/null || missing+=(qemu-system-arm)
    [ ${#missing[@]} -eq 0 ] ||
        DEBIAN_FRONTEND=noninteractive apt-get -q -y --no-install-recommends -o DPkg::Lock::Timeout=300 install "${missing[@]}"
}

replace_packages() {
    local names proxy=""
    mkdir "$root"
    debugfs -R "rdump / $root" "$x86/disk.ext4"
    # shellcheck disable=SC2016 # dpkg-query expands it
    names=$(dpkg-query --admindir="$root/var/lib/dpkg" --show --showformat='${Package}\n' | grep -v amd64 | paste -sd,)
    eval "$(apt-config shell proxy Acquire::http::Proxy)"
    mmdebstrap --variant=extract --architectures=arm64 --include="$names,linux-image-cloud-arm64" \
        ${proxy:+"--aptopt=Acquire::http::Proxy \"$proxy\""} \
        "$suite" "$work/arm64" "$(awk '$1 == "deb" { print $2; exit }' "$root/etc/apt/sources.list")"
    rm -rf "$root"/usr/lib/{x86_64-linux-gnu,modules} "$root/etc/ld.so.cache" "$work"/arm64/usr/share/{doc,man,locale}
    cp --archive --link --remove-destination "$work"/arm64/{usr,boot} "$root"
    chmod 1777 "$root"/{tmp,var/tmp} # debugfs drops the sticky bit
    sed -i 's/^Architecture: amd64$/Architecture: arm64/' "$root/var/lib/dpkg/status"
    rm -f "$root/var/lib/dpkg/arch"
    for file in "$root"/var/lib/dpkg/info/*:amd64.*; do mv "$file" "${file/:amd64./:arm64.}"; done
}

# Debian's own initrd is made by arm64 programs. This one only loads the disk's drivers and mounts it.
make_initrd() {
    local kernel initrd=$work/initrd
    kernel=$(ls "$root/usr/lib/modules")
    depmod --basedir "$root" "$kernel"
    mkdir -p "$initrd"/{dev,root,modules}
    cp "$root/usr/bin/busybox" "$initrd"
    modprobe --dirname "$root" --set-version "$kernel" --show-depends --all "${modules[@]}" |
        awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | nl -n rz | while read -r order file; do
        xz --decompress --stdout "$file" >"$initrd/modules/$order.ko"
    done
    cat >"$initrd/init" <<'INIT'
#!/busybox sh
for module in /modules/*.ko; do /busybox insmod "$module"; done
/busybox mount -t devtmpfs dev /dev
until [ -b /dev/vda ]; do /busybox sleep 0.1; done
/busybox mount -t ext4 /dev/vda /root
exec /busybox switch_root /root /sbin/init
INIT
    chmod 755 "$initrd/init"
    (cd "$initrd" && find . | cpio --create --format=newc) >"$work/image/initrd.img"
    mv "$root/boot/vmlinuz-$kernel" "$work/image/vmlinuz"
}

exec 9>"$cache/arm64.lock"
flock 9
install_tools >&2
if [ ! -d "$image" ]; then
    work=$(mktemp -d "$cache/unfinished.XXXXXX")
    readonly work root=$work/root log=$cache/arm64-$suite.log
    trap '[ -d "$image" ] || tail -n 40 "$log" >&2; rm -rf "$work"' EXIT
    say "building $suite; the log is $log"
    (
        mkdir "$work/image"
        replace_packages
        make_initrd
        mkfs.ext4 -q -L root -O ^has_journal -d "$root" "$work/image/disk.ext4" 3G
    ) >"$log" 2>&1
    mv "$work/image" "$image"
    say "built $suite in $SECONDS s"
fi
find "$cache" -mindepth 1 -maxdepth 1 -type d -name "arm64-$suite-*" ! -path "$image" -exec rm -rf {} +
echo "$image"
