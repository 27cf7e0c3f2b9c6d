/** Lists the files of Debian 12 that the container image has in addition to the archive: what a host would provide. */
import { packageOf } from "#lib/host/programs.ts";
import type { Content } from "./archive-contents.ts";

export interface ImageContent extends Pick<Content, "license" | "copyrightIn"> {
  /** Glob patterns of programs, which are put into /usr/bin. */
  programs?: string[];
}

const everyProgram = ["{usr/,}{s,}bin/*"];

/** From library packages, only the libraries that a program needs are included. */
export const imageContents: Record<string, ImageContent> = {
  bash: { license: "GPL-3.0-or-later", programs: ["bin/bash"] },
  coreutils: { license: "GPL-3.0-or-later", programs: everyProgram },
  dash: { license: "BSD-3-Clause AND GPL-2.0-or-later", programs: ["bin/dash"] },
  e2fsprogs: { license: "GPL-2.0-only", programs: declared("mkfs.ext4") },
  grep: { license: "GPL-3.0-or-later", programs: ["bin/grep"] },
  gzip: { license: "GPL-3.0-or-later", programs: ["bin/gzip"] },
  kmod: { license: "GPL-2.0-or-later", copyrightIn: "libkmod2", programs: ["bin/kmod"] },
  "libc-bin": { license: "LGPL-2.1-or-later", programs: declared("getent") },
  mawk: { license: "GPL-2.0-only", programs: ["usr/bin/mawk"] },
  mount: { license: "GPL-2.0-or-later", programs: declared("mount") },
  findutils: { license: "GPL-3.0-or-later", programs: declared("find") },
  sed: { license: "GPL-3.0-or-later", programs: ["bin/sed"] },
  tar: { license: "GPL-3.0-or-later", programs: ["bin/tar"] },
  tini: { license: "MIT", programs: ["usr/bin/tini"] },
  "util-linux": { license: "GPL-2.0-only", programs: declared("setpriv") },

  "ca-certificates": { license: "MPL-2.0" },
  libacl1: { license: "LGPL-2.1-or-later" },
  libattr1: { license: "LGPL-2.1-or-later" },
  libc6: { license: "LGPL-2.1-or-later" },
  "libcom-err2": { license: "MIT" },
  libext2fs2: { license: "GPL-2.0-only AND LGPL-2.0-only" },
  liblzma5: { license: "LicenseRef-public-domain" },
  libsmartcols1: { license: "LGPL-2.1-or-later" },
  libudev1: { license: "LGPL-2.1-or-later" },
  libuuid1: { license: "BSD-3-Clause" },
  libzstd1: { license: "BSD-3-Clause OR GPL-2.0-only" },
};

/** Maps each symbolic link to its target. */
export const imageLinks = {
  bin: "usr/bin",
  lib: "usr/lib",
  lib64: "usr/lib",
  sbin: "usr/bin",
  "usr/sbin": "bin",
  "usr/bin/awk": "mawk",
  "usr/bin/modprobe": "kmod",
  "usr/bin/sh": "dash",
  "usr/local/bin/kubectl": "/opt/trivet/bin/kubectl",
  "usr/local/bin/trivet": "/opt/trivet/trivet",
  "var/run": "../run",
};

/** Matches the programs that Trivet runs from the package of this one. */
function declared(program: string): string[] {
  return packageOf(program)!.programs.map((name) => `{usr/,}{s,}bin/${name}`);
}
