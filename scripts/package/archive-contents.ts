/** Lists the files of Debian 12 that the archive bundles. `programs.ts` adds containerd and runc. */
import { cniPlugins } from "#lib/host/paths.ts";

/**
 * The subdirectories of TREE/runtime. `bin` is searched before the host's PATH and `fallback` after it, because
 * firewall rules are best read by the tools that wrote them.
 */
export const runtimeDirectories = ["bin", "fallback", "cni", "libexec"] as const;

export interface Content extends Partial<Record<(typeof runtimeDirectories)[number], string[]>> {
  /**
   * Paths to copy to TREE/runtime/nginx, which has Debian's layout and its own libraries. TRIPLET is the multiarch
   * tuple.
   */
  nginx?: string[];
  license: string;
  /** The package that contains the copyright file, if it is a different package. */
  copyrightIn?: string;
}

const gccLibrary = { license: "GPL-3.0-or-later WITH GCC-exception-3.1", copyrightIn: "gcc-12-base" };

const nginxModule = { license: "BSD-2-Clause", nginx: ["usr/lib/nginx/modules"] };
const luaScripts = { license: "BSD-2-Clause", nginx: ["usr/share/lua/5.1"] };

/** Keyed by Debian package. From library packages, only the libraries that a binary needs are bundled. */
export const contents: Record<string, Content> = {
  "containernetworking-plugins": {
    license: "Apache-2.0",
    cni: cniPlugins.map((name) => `usr/lib/cni/${name}`),
  },
  "docker-registry": { license: "Apache-2.0", bin: ["usr/bin/docker-registry"] },
  "busybox-static": { license: "GPL-2.0-only", bin: ["bin/busybox"] },
  iproute2: { license: "GPL-2.0-only", bin: ["bin/ip", "sbin/bridge", "sbin/tc"] },
  nftables: { license: "GPL-2.0-only", fallback: ["usr/sbin/nft"] },
  iptables: { license: "GPL-2.0-only", libexec: ["usr/sbin/xtables-nft-multi"] },
  mount: { license: "GPL-2.0-or-later", fallback: ["bin/mount", "bin/umount"] },
  "util-linux": {
    license: "GPL-2.0-only",
    fallback: ["usr/bin/flock", "usr/bin/nsenter", "usr/bin/setpriv", "usr/bin/unshare"],
  },
  "wireguard-tools": { license: "GPL-2.0-only", fallback: ["usr/bin/wg"] },
  findutils: { license: "GPL-3.0-or-later", fallback: ["usr/bin/find"] },
  hostname: { license: "GPL-2.0-only", fallback: ["bin/hostname"] },
  gpgv: { license: "GPL-3.0-or-later", fallback: ["usr/bin/gpgv"] },
  restic: { license: "BSD-2-Clause", fallback: ["usr/bin/restic"] },
  "drbd-utils": { license: "GPL-2.0-or-later", fallback: ["lib/drbd/drbdsetup-84", "sbin/drbdmeta"] },
  "nfs-kernel-server": { license: "GPL-2.0-or-later", fallback: ["usr/sbin/nfsdcld"] },

  nginx: { license: "BSD-2-Clause", nginx: ["usr/sbin/nginx"] },
  "libnginx-mod-http-lua": nginxModule,
  "libnginx-mod-http-ndk": { ...nginxModule, license: "BSD-3-Clause" },
  "libnginx-mod-stream": nginxModule,
  "libnginx-mod-stream-js": nginxModule,
  "lua-cjson": { license: "MIT", nginx: ["usr/lib/TRIPLET/lua/5.1/cjson.so"] },
  "lua-resty-core": luaScripts,
  "lua-resty-lrucache": luaScripts,
  libcrypt1: { license: "LGPL-2.1-or-later" },
  "libluajit2-5.1-2": { license: "MIT" },
  libpcre3: { license: "BSD-3-Clause" },
  libssl3: { license: "Apache-2.0" },

  libatomic1: gccLibrary,
  libblkid1: { license: "LGPL-2.1-or-later" },
  libbpf1: { license: "LGPL-2.1-only OR BSD-2-Clause" },
  libbsd0: { license: "BSD-3-Clause AND BSD-2-Clause AND ISC AND MIT" },
  "libbz2-1.0": { license: "bzip2-1.0.6" },
  "libcap-ng0": { license: "LGPL-2.1-or-later" },
  libcap2: { license: "BSD-3-Clause OR GPL-2.0-only" },
  libedit2: { license: "BSD-3-Clause" },
  libelf1: { license: "LGPL-3.0-or-later OR GPL-2.0-or-later" },
  "libevent-core-2.1-7": { license: "BSD-3-Clause" },
  "libgcc-s1": gccLibrary,
  libgcrypt20: { license: "LGPL-2.1-or-later" },
  libgmp10: { license: "LGPL-3.0-or-later OR GPL-2.0-or-later" },
  "libgpg-error0": { license: "LGPL-2.1-or-later" },
  libjansson4: { license: "MIT" },
  libmd0: { license: "BSD-3-Clause AND BSD-2-Clause AND ISC AND Beerware" },
  libmnl0: { license: "LGPL-2.1-or-later" },
  libmount1: { license: "LGPL-2.1-or-later" },
  "libnetfilter-conntrack3": { license: "GPL-2.0-or-later" },
  libnfnetlink0: { license: "GPL-2.0-only" },
  libnftables1: { license: "GPL-2.0-only" },
  libnftnl11: { license: "GPL-2.0-or-later" },
  "libpcre2-8-0": { license: "BSD-3-Clause" },
  libseccomp2: { license: "LGPL-2.1-only" },
  libselinux1: { license: "LicenseRef-public-domain" },
  "libsqlite3-0": { license: "blessing" },
  "libstdc++6": gccLibrary,
  libtinfo6: { license: "X11" },
  libxtables12: { license: "GPL-2.0-only" },
  zlib1g: { license: "Zlib" },
};

/** The names by which Trivet and the portmap plugin call xtables-nft-multi. */
export const iptablesNames = ["iptables", "iptables-nft", "ip6tables", "ip6tables-nft"].flatMap((name) => [
  name,
  `${name}-restore`,
]);
