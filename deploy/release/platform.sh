# What packaging needs to know about a binary's platform, which need not be this machine's.
# A Linux binary of another architecture needs Debian's cross binutils and libraries, and qemu-user.
#
#   . platform.sh BINARY
# shellcheck shell=bash disable=SC2034

case "$(od -An -v -tx1 -N20 "$1" | tr -d ' \n')" in
  7f454c46*3e00) system=linux architecture=amd64 target=x86_64-unknown-linux-gnu ;;
  7f454c46*b700) system=linux architecture=arm64 target=aarch64-unknown-linux-gnu ;;
  cffaedfe07000001*) system=darwin architecture=amd64 target=x86_64-apple-darwin ;;
  cffaedfe0c000001*) system=darwin architecture=arm64 target=aarch64-apple-darwin ;;
  *) echo "$1 is not a program for Linux or macOS on amd64 or arm64" >&2; exit 1 ;;
esac

cpu=${target%%-*} emulator=() sysroot='' strip=strip
if [ "$system" = linux ] && [ "$cpu" != "$(uname -m)" ]; then
  sysroot=/usr/$cpu-linux-gnu strip=$cpu-linux-gnu-strip
  emulator=("qemu-$cpu" -L "$sysroot")
  if ! command -v "$strip" >/dev/null || ! command -v "qemu-$cpu" >/dev/null; then
    echo "$1 is for $architecture: install qemu-user and gcc-${cpu/_/-}-linux-gnu" >&2
    exit 1
  fi
fi

# install_binary BINARY DESTINATION: without debug information, but with symbols for backtraces.
install_binary() {
  install -D -m 0755 "$1" "$2"
  [ "$system" != linux ] || "$strip" --strip-debug "$2"
}

# shared_libraries BINARY: the paths at which it loads them. The files are below $sysroot.
shared_libraries() {
  # Lines such as `libm.so.6 => /lib/x86_64-linux-gnu/libm.so.6 (0x…)`, and the loader by its path.
  if [ -z "$sysroot" ]; then ldd "$1"; else "${emulator[@]}" -E LD_TRACE_LOADED_OBJECTS=1 "$1"; fi |
    grep -o '/[^ ]*'
}

# pack DIRECTORY NAME...: prints a tar file that depends only on the files and SOURCE_DATE_EPOCH.
pack() {
  tar --create --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" \
    --owner=0 --group=0 --numeric-owner --directory "$@"
}
