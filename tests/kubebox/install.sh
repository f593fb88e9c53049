# Installs the programs of a cluster from Debian and conda-forge.
# shellcheck shell=bash disable=SC2154  # kubebox sets the variables

CONDA_PACKAGES=(
  kubernetes-{server,node,client}"=1.34.3" "kubernetes-helm=3.19.0" "etcd=3.4.16" "coredns=1.8.4"
)
# Each file or program, and the Debian package that has it. Docker's containerd and runc work too.
DEBIAN_PACKAGES=(
  containerd:containerd runc:runc /usr/lib/cni/bridge:containernetworking-plugins
  nft:nftables iptables:iptables ip:iproute2 conntrack:conntrack
  curl:curl openssl:openssl python3:python3
)

install_programs() {
  [ "$(id -u)" = 0 ] || fail "clusters need root"
  mkdir -p "$root"
  [ -O "$root" ] || fail "$root belongs to another user: set KUBEBOX_DIR to another directory"
  (
    flock 9
    install_debian_packages
    install_conda_packages
  ) 9>"$root/install.lock" >&2
}

install_debian_packages() {
  local entry missing=()
  for entry in "${DEBIAN_PACKAGES[@]}"; do
    command -v "${entry%:*}" >/dev/null || missing+=("${entry#*:}")
  done
  # An image has no libraries, so the BusyBox of the package `busybox` does not run in one.
  if [ ! -x /bin/busybox ] || ldd /bin/busybox >/dev/null 2>&1; then missing+=(busybox-static); fi
  [ "${#missing[@]}" -gt 0 ] || return 0
  command -v apt-get >/dev/null || fail "not Debian: install ${missing[*]} yourself"
  flock /var/cache/apt apt-get update -qq
  DEBIAN_FRONTEND=noninteractive flock /var/cache/apt apt-get install -qqy --no-install-recommends \
    -o DPkg::Lock::Timeout="$PATIENCE_SECONDS" "${missing[@]}" >/dev/null
}

install_conda_packages() {
  local installed=$programs/packages.txt
  [ "$(cat "$installed" 2>/dev/null)" != "${CONDA_PACKAGES[*]}" ] || return 0
  command -v micromamba >/dev/null ||
    fail "micromamba is missing: install it, or give the suite clusters of your own"
  rm -rf "$programs"
  micromamba create --yes --quiet --prefix "$programs" --override-channels --channel conda-forge \
    "${CONDA_PACKAGES[@]}"
  echo "${CONDA_PACKAGES[*]}" >"$installed"
}
