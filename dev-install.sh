# shellcheck shell=dash
# ./dev sources this file, which lists and installs the programs that its commands need.
# shellcheck disable=SC2034 # Some lists are used only in ./dev.

tools=out/tools

# Each entry is a program, or the absolute path of a file, followed by its Debian package. Alternative paths are
# separated by commas. Building an image needs the first list. On Ubuntu, mmdebstrap finds Debian's keyring only if gpg
# is installed.
image_programs='mmdebstrap:mmdebstrap mksquashfs:squashfs-tools xorriso:xorriso mcopy:mtools mkfs.vfat:dosfstools
veritysetup:cryptsetup-bin zstd:zstd mkfs.ext4:e2fsprogs openssl:openssl curl:curl rauc:rauc git:git gpg:gpg
/etc/ssl/certs/ca-certificates.crt:ca-certificates
/usr/share/keyrings/debian-archive-keyring.gpg,/usr/share/keyrings/debian-archive-keyring.pgp:debian-archive-keyring'
secure_boot_programs='sbsign:sbsigntool gpg:gpg gpg-agent:gpg-agent openssl:openssl'
vm_programs_amd64='qemu-system-x86_64:qemu-system-x86'
vm_programs_arm64='qemu-system-aarch64:qemu-system-arm /usr/share/AAVMF/AAVMF_CODE.fd:qemu-efi-aarch64'
# Building an image for another architecture needs this emulator.
cross_programs='/usr/lib/binfmt.d/qemu-aarch64.conf,/usr/lib/binfmt.d/qemu-x86_64.conf:qemu-user-static'
container_programs='systemd-nspawn:systemd-container slirp4netns:slirp4netns ip:iproute2 dnsmasq:dnsmasq-base
nft:nftables'

# The tests of loop devices and virtual machines create and inspect disk images with these.
disk_test_programs='mkfs.ext4:e2fsprogs mkfs.xfs:xfsprogs mkfs.vfat:dosfstools mcopy:mtools sfdisk:fdisk mdadm:mdadm
cryptsetup:cryptsetup-bin xorriso:xorriso qemu-img:qemu-utils qemu-storage-daemon:qemu-system-common'
vm_test_programs='gcc:gcc /usr/include/stdio.h:libc6-dev
swtpm:swtpm xz:xz-utils grub-fstest:grub-common /usr/share/OVMF/OVMF_CODE_4M.fd:ovmf
/usr/share/qemu/efi-virtio.rom,/usr/lib/ipxe/qemu/efi-virtio.rom:ipxe-qemu'

# A test file can also ask for a single program, from this list or from those above.
test_programs='age:age arping:iputils-arping blkid:util-linux chromium:chromium containerd:containerd runc:runc
dnsmasq:dnsmasq-base docker-registry:docker-registry dpkg:dpkg dpkg-deb:dpkg /lib/nut/dummy-ups:nut-server fish:fish
grub-editenv:grub-common grub-script-check:grub-common keepalived:keepalived nft:nftables ping:iputils-ping setfattr:attr
shellcheck:shellcheck systemd-analyze:systemd systemd-escape:systemd tinyproxy:tinyproxy-bin unshare:util-linux
ethtool:ethtool ipset:ipset iptables:iptables jq:jq /bin/kill:procps prometheus:prometheus promtool:prometheus
dhcpd:isc-dhcp-server socat:socat ssh:openssh-client sqlite3:sqlite3 unsquashfs:squashfs-tools wg:wireguard-tools
wireguard-go:wireguard-go zsh:zsh'

# The tests under test/kubernetes need these conda-forge packages, because Debian does not package the API server.
kubernetes='kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16'

# One VM test needs the kube-router that k0s ships, which neither Debian nor conda-forge packages.
kube_router=github.com/cloudnativelabs/kube-router/v2/cmd/kube-router@v2.10.0

# The same test needs the containerd that k0s ships, because Debian's is too old to flush what it unpacks.
containerd=github.com/containerd/containerd/v2/cmd/containerd@v2.3.8

# The tests of volume backups use the version of restic that the image has, which is newer than Debian 12's.
restic=github.com/restic/restic/cmd/restic@v0.18.0

# The tests under test/s3 need a real S3 server, which Debian does not package.
s3='seaweedfs=4.18'

# The tests under test/installed use the oldest version of Node that cctl supports.
node='nodejs=26.10.0'

# Under sudo, this function gives the tools and the output directories to the owner of the checkout, so that later
# commands work without sudo. The contents of out/cache stay with root, because the image records their owners.
return_to_sudo_user() {
  [ "$(id -u)" = 0 ] && [ "${SUDO_UID:-0}" != 0 ] && [ "$(stat -c %u .)" = "$SUDO_UID" ] || return 0
  mkdir -p out/cache out/test
  chown -h "$SUDO_UID:$SUDO_GID" out out/cache out/test
  for directory in node_modules "$tools"; do
    [ ! -d "$directory" ] || chown -hR "$SUDO_UID:$SUDO_GID" "$directory"
  done
}

# The Bun version is pinned in one place only: the version of bun-types in package.json.
bun_version() { sed -n 's/.*"bun-types": *"\([^"]*\)".*/\1/p' package.json; }

is_bun() { [ "$("$1" --version 2>/dev/null)" = "$2" ]; }

need_bun() {
  version=$(bun_version)
  for bun in "$PWD/$tools/node_modules/.bin/bun" "$(command -v bun || true)"; do
    if [ -n "$bun" ] && is_bun "$bun" "$version"; then
      PATH="$(dirname "$bun"):$PATH"
      export PATH
      return
    fi
  done
  command -v npm >/dev/null || die "npm is not installed; run: apt-get install --no-install-recommends npm"
  say "installing bun $version with npm into $tools"
  mkdir -p "$tools"
  # Under `npm install -g` (see prepare), every nested npm command is global unless a flag overrides that.
  npm install --global=false --prefix "$tools" --no-audit --no-fund --no-save --loglevel=error "bun@$version" >&2
  bun="$PWD/$tools/node_modules/.bin/bun"
  # npm may be configured to skip install scripts, but Bun's install script selects the binary for this CPU.
  is_bun "$bun" "$version" || (cd "$tools/node_modules/bun" && node install.js >&2)
  is_bun "$bun" "$version" || die "bun $version failed to run on this machine; to see why, run: $bun --version"
  PATH="$(dirname "$bun"):$PATH"
  export PATH
}

need_modules() {
  need_bun
  wanted=$(cat bun.lock package.json | cksum)
  if [ "$(cat node_modules/.corium 2>/dev/null || true)" != "$wanted" ]; then
    say "installing the packages in bun.lock"
    # The marker is removed rather than overwritten, because a copy of the tree may share it through a hard link.
    rm -f node_modules/.corium
    # Bun normally links the files to its cache. Under sudo they are copied, so that root's cache keeps its owner.
    bun install --frozen-lockfile --ignore-scripts ${SUDO_UID:+--backend=copyfile} >&2
    echo "$wanted" >node_modules/.corium
  fi
  return_to_sudo_user
}

is_installed() {
  for name in $(echo "$1" | tr , ' '); do
    case $name in
      /*) [ ! -e "$name" ] || return 0 ;;
      *) ! command -v "$name" >/dev/null || return 0 ;;
    esac
  done
  return 1
}

# missing_packages ENTRIES prints the Debian packages of the entries that are not installed.
missing_packages() {
  packages=
  for entry in $1; do
    case "$packages " in *" ${entry##*:} "*) continue ;; esac
    is_installed "${entry%%:*}" || packages="$packages ${entry##*:}"
  done
  echo "${packages# }"
}

# install_packages PACKAGE… installs Debian packages without starting or enabling their daemons. Package scripts start
# daemons through two programs that are replaced in their PATH, and enable units according to systemd's presets.
install_packages() (
  stubs=$PWD/$tools/no-daemons
  preset=/run/systemd/system-preset/00-corium-dev.preset
  trap 'rm -rf "$stubs" "$preset"' EXIT
  trap 'exit 130' HUP INT TERM
  mkdir -p "$stubs" "$(dirname "$preset")"
  ln -sf /bin/true "$stubs/invoke-rc.d"
  ln -sf /bin/true "$stubs/deb-systemd-invoke"
  echo 'disable *' >"$preset"
  apt-get update -q
  # A machine that has just booted may still be running its unattended upgrades.
  DEBIAN_FRONTEND=noninteractive apt-get install -q -y -o "DPkg::Path=$stubs:/usr/sbin:/usr/bin:/sbin:/bin" \
    -o DPkg::Lock::Timeout=600 --no-install-recommends "$@"
)

# need_programs ENTRIES [HINT] installs the missing packages. Without root it fails, and prints the hint.
need_programs() {
  missing=$(missing_packages "$1")
  [ -n "$missing" ] || return 0
  if [ "$(id -u)" != 0 ]; then
    die "Debian packages are missing: $missing; ${2:-run this command with sudo to install them}"
  fi
  command -v apt-get >/dev/null || die "apt-get was not found; install the equivalents of these Debian packages: $missing"
  say "installing Debian packages: $missing"
  # shellcheck disable=SC2086 # The list of packages is split into words on purpose.
  install_packages $missing >&2
  missing=$(missing_packages "$1")
  [ -z "$missing" ] || die "these packages are installed, but lack a program or file that ./dev expects: $missing"
}

# architecture_in ARGUMENT… prints the architecture that --arch selects, or else that of this machine. The commands
# themselves report an invalid name.
architecture_in() {
  name=$(printf '%s\n' "$*" | sed -n 's/.*--arch[ =]\([^ ]*\).*/\1/p' | tr '[:upper:]' '[:lower:]')
  case ${name:-$(uname -m)} in
    arm64 | aarch64) echo arm64 ;;
    *) echo amd64 ;;
  esac
}

image_programs_for() {
  echo "$image_programs"
  [ "$(architecture_in "$@")" = "$(architecture_in)" ] || echo "$cross_programs"
}

vm_programs_for() {
  case $(architecture_in "$@") in
    arm64) echo "$vm_programs_arm64" ;;
    *) echo "$vm_programs_amd64" ;;
  esac
}

# need_conda DIR PACKAGES WHAT-NEEDS-THEM installs conda-forge packages. If that is not possible, the tests that need
# them are skipped and report what is missing.
need_conda() {
  prefix=$1
  [ "$(cat "$prefix/.corium" 2>/dev/null || true)" != "$2" ] || return 0
  if ! command -v micromamba >/dev/null; then
    say "micromamba is not installed; $3 will be skipped"
    return 0
  fi
  rm -rf "$prefix"
  say "installing $2 into $prefix"
  # shellcheck disable=SC2086 # The list of packages is split into words on purpose.
  if timeout 300 micromamba create -q -y -p "$prefix" --override-channels -c conda-forge $2 >&2; then
    echo "$2" >"$prefix/.corium"
  else
    rm -rf "$prefix"
    say "the installation failed; $3 will be skipped"
  fi
}

# need_go_program NAME PACKAGE builds a program into out/NAME.
need_go_program() {
  [ "$(cat "out/$1/.corium" 2>/dev/null || true)" != "$2" ] || return 0
  say "building $1 into out/$1"
  if CGO_ENABLED=0 GOBIN="$PWD/out/$1" go install "$2" >&2; then
    echo "$2" >"out/$1/.corium"
  else
    say "the build failed or Go is not installed; the tests with this $1 will be skipped"
  fi
}

# entries_for NEED prints the Debian entries that provide one of a test file's needs (test/runner/files.ts).
entries_for() {
  case $1 in
    'image tools') echo "$image_programs" ;;
    'disk tools') echo "$disk_test_programs" ;;
    'container tools') echo "$container_programs arping:iputils-arping ping:iputils-ping" ;;
    'VM tools') echo "$vm_programs_amd64 $vm_test_programs" ;;
    'arm64 tools') echo "$cross_programs $vm_programs_arm64" ;;
    'Secure Boot tools') echo "$secure_boot_programs" ;;
    'network namespaces') echo ip:iproute2 ;;
    # These come from conda-forge or Go, or cannot be installed.
    Kubernetes | kubectl | kube-proxy | kube-router | 'containerd 2' | restic | etcd | 'S3 server' | 'Node 26') ;;
    '' | checks | root | systemd | 'a real k0s'* | 'the stand-in' | *' beside the image bundle' | CORIUM_*) ;;
    *)
      for entry in $test_programs $image_programs $disk_test_programs $vm_test_programs; do
        case $entry in "$1":* | */"$1":*) echo "$entry" && return ;; esac
      done
      die "a test needs '$1', but no package is listed for it; add it to test_programs in dev-install.sh"
      ;;
  esac
}
