# Builds Debian 13's kernel source as user-mode Linux, in the directory $1. An interrupted build continues.
# Debian's own user-mode-linux package cannot run a node, because its nftables has no inet family and no NAT.
set -euo pipefail

here=$(dirname "$(readlink -f "$0")")
mkdir -p "$1"
cd "$1"
configs=("$here/../install/machines/kernel.config" "$here/kernel.config")
if cat "${configs[@]}" | cmp -s - config; then exit; fi

if [ ! -d source ]; then
  rm -rf download
  mkdir -p download/{lists/partial,source}
  cd download
  # shellcheck disable=SC2016
  apt-get indextargets --format 'deb $(REPO_URI) trixie main' 'Created-By: Packages' 'Origin: Debian' 'Label: Debian' |
    sed -n 1p >sources.list
  apt=(apt-get -qq -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::Cache=$PWD"
    -o "Dir::State::Lists=$PWD/lists" -o Acquire::Languages=none)
  "${apt[@]}" update
  "${apt[@]}" download linux-source-6.12
  dpkg-deb --fsys-tarfile ./*.deb | tar -xO ./usr/src/linux-source-6.12.tar.xz | tar -xJC source --strip-components=1
  sed -i -f "$here/../install/machines/xsave.sed" source/arch/x86/um/os-Linux/registers.c
  cd ..
  mv download/source .
  rm -r download
fi

cd source
export ARCH=um
make -s defconfig
scripts/kconfig/merge_config.sh -Q -m .config "${configs[@]}"
make -s olddefconfig
make -s -j "$(nproc)" linux modules
make -s INSTALL_MOD_PATH="$PWD/.." modules_install
mv linux ..
cd ..
cat "${configs[@]}" >config
rm -r source lib/modules/*/build
