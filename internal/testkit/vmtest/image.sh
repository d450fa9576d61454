#!/bin/sh
# Builds a Debian 13 machine with the stock kernel in the current directory: disk, vmlinuz, initrd, and an SSH key
# for root and for the user "tester", who may use sudo.
set -eu
out=$PWD
export DEBIAN_FRONTEND=noninteractive PATH="$PATH:/usr/sbin"

if ! which mmdebstrap qemu-system-x86_64 mkfs.ext4 ssh-keygen >/dev/null; then
	apt-get update -q
	apt-get install -qy --no-install-recommends mmdebstrap qemu-system-x86 e2fsprogs openssh-client
fi

tree=$(mktemp -d "$out/tree.XXXXXX")
trap 'rm -rf --one-file-system "$tree"' EXIT

# file PATH: writes standard input to a file of the image.
file() {
	mkdir -p "$(dirname "$tree$1")"
	cat >"$tree$1"
}

# A small initrd, because emulation unpacks it slowly.
early=$out/early
mkdir -p "$early/etc/initramfs-tools/conf.d"
printf '%s\n' MODULES=list COMPRESS=gzip RESUME=none >"$early/etc/initramfs-tools/conf.d/small"
printf '%s\n' ext4 virtio_blk virtio_pci >"$early/etc/initramfs-tools/modules"

system=linux-image-amd64,initramfs-tools,systemd-sysv,udev,libpam-systemd,dbus,dbus-user-session,apparmor
tools=openssh-server,sudo,passwd,procps,iproute2,netbase,curl,ca-certificates,tzdata,python3,busybox-static
containers=containerd,containernetworking-plugins,dnsmasq-base,iptables,nftables
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1)
mmdebstrap --variant=apt --include="$system,$tools,$containers" --dpkgopt=force-unsafe-io \
	--dpkgopt='path-exclude=/usr/share/locale/*' --setup-hook="sync-in $early /" trixie "$tree" ${mirror:+"$mirror"}
rm -r "$early"
# Packages that the tests install are written as safely as on any machine, and none can be downloaded.
rm -f "$tree"/etc/dpkg/dpkg.cfg.d/99mmdebstrap "$tree"/etc/apt/sources.list "$tree"/etc/apt/sources.list.d/*

echo debian | file /etc/hostname
echo '127.0.0.1 localhost debian' | file /etc/hosts
echo 'nameserver 127.0.0.1' | file /etc/resolv.conf
echo '/dev/vda / ext4 errors=remount-ro 0 1' | file /etc/fstab
echo 'tester ALL=(ALL) NOPASSWD: ALL' | file /etc/sudoers.d/tester
# The address that QEMU forwards SSH to. There is no default route.
printf '%s\n' '[Match]' Driver=virtio_net '[Network]' Address=10.0.2.15/24 LinkLocalAddressing=no |
	file /etc/systemd/network/80-guest.network

chroot "$tree" useradd --create-home --shell /bin/bash tester
ssh-keygen -q -t ed25519 -N "" -f key
for home in /root /home/tester; do file $home/.ssh/authorized_keys <key.pub; done
chroot "$tree" chown -R tester: /home/tester
chroot "$tree" systemctl --quiet enable systemd-networkd
chroot "$tree" systemctl --quiet disable containerd
# A clock step would start these.
chroot "$tree" systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer \
	e2scrub_all.timer

cp "$tree"/boot/vmlinuz-* "$out/vmlinuz"
cp "$tree"/boot/initrd.img-* "$out/initrd"
mkfs.ext4 -q -F -d "$tree" -E lazy_itable_init=0,lazy_journal_init=0 "$out/disk.partial" 12G
mv "$out/disk.partial" "$out/disk"
