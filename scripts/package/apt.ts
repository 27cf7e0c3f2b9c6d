/** Runs apt with private state, for any Debian release and architecture. Verifies Debian's signature; needs no root. */
import { mkdirSync, mkdtempSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { Architecture } from "#release/manifest.ts";
import type { Build } from "./build.ts";
import { runTool } from "./cache.ts";
import { replaceFile } from "./files.ts";

/** The fields of a package's stanza in the apt index. */
export type AptPackage = Record<"Package" | "Version" | "SHA256" | "Size", string> & Record<string, string>;

export interface Apt {
  /** The newest version of each package, security updates included. */
  packages: readonly AptPackage[];
  /** Returns every version of the package that the mirrors have. */
  versionsOf(name: string): Promise<AptPackage[]>;
  /** Downloads each package and unpacks it into DIRECTORY/NAME. */
  unpack(packages: readonly AptPackage[], directory: string): Promise<void>;
}

/** Debian 12's binaries run on the glibc of RHEL 9 and Ubuntu 22.04. */
export const stableSuite = "bookworm";
/** Debian 14, for programs that are too old in Debian 12. It has no security suite: fixes arrive as new versions. */
export const testingSuite = "forky";

const keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
const mirrors = {
  main: { variable: "DEBIAN_MIRROR", label: "Debian", url: "http://deb.debian.org/debian" },
  security: {
    variable: "DEBIAN_SECURITY_MIRROR",
    label: "Debian-Security",
    url: "http://deb.debian.org/debian-security",
  },
};
const opened = new Map<string, Promise<Apt>>();
const openedSources = new Map<string, Promise<string[]>>();

export function openApt(
  build: Pick<Build, "workDir">,
  suite: string,
  architecture: Architecture,
): Promise<Apt> {
  const stateDir = join(build.workDir, `apt-${suite}-${architecture}`);
  return opened.getOrInsertComputed(stateDir, () => readIndex(stateDir, suite, architecture));
}

/** Downloads the files of a source package, without unpacking them. */
export async function downloadSource(
  build: Pick<Build, "workDir">,
  { suite, name, version }: Record<"suite" | "name" | "version", string>,
  cwd: string,
): Promise<void> {
  const options = await openedSources.getOrInsertComputed(join(build.workDir, `apt-${suite}-source`), (dir) =>
    updateIndex(dir, "deb-src", suite, "amd64"),
  );
  const args = ["source", "-qq", "--download-only", "--only-source", `${name}=${version}`];
  await runTool("apt-get", [...options, ...args], { cwd });
}

async function readIndex(stateDir: string, suite: string, architecture: Architecture): Promise<Apt> {
  const options = await updateIndex(stateDir, "deb", suite, architecture);
  const query = async (...args: string[]): Promise<AptPackage[]> =>
    (await runTool("apt-cache", [...options, ...args])).trim().split("\n\n").map(parseStanza);
  return {
    packages: await query("dumpavail"),
    versionsOf: (name) => query("show", name),
    async unpack(packages, directory) {
      const cwd = mkdtempSync(join(stateDir, "download-"));
      const specs = packages.map((each) => `${each.Package}=${each.Version}`);
      await runTool("apt-get", [...options, "download", "-qq", ...specs], { cwd });
      for (const file of readdirSync(cwd))
        await runTool("dpkg-deb", ["--extract", join(cwd, file), join(directory, file.replace(/_.*/, ""))]);
    },
  };
}

/** Returns the options with which apt uses the index. */
async function updateIndex(
  stateDir: string,
  type: "deb" | "deb-src",
  suite: string,
  architecture: Architecture,
): Promise<string[]> {
  const sources = [`${await urlOf(mirrors.main)} ${suite}`];
  if (suite !== testingSuite) sources.push(`${await urlOf(mirrors.security)} ${suite}-security`);
  const lines = sources.map((source) => `${type} [signed-by=${keyring}] ${source} main\n`);
  replaceFile(join(stateDir, "sources.list"), lines.join(""));
  mkdirSync(join(stateDir, "lists/partial"), { recursive: true });
  const options = Object.entries({
    "Dir::Etc::SourceList": join(stateDir, "sources.list"),
    "Dir::Etc::SourceParts": "-",
    // The host's pins could hide an update.
    "Dir::Etc::Preferences": "-",
    "Dir::Etc::PreferencesParts": "-",
    "Dir::State::Lists": join(stateDir, "lists"),
    "Dir::State::Status": "/dev/null",
    "Dir::Cache": stateDir,
    // Container images disable this cache, and every download would then parse the whole index again.
    "Dir::Cache::pkgcache": "pkgcache.bin",
    "Acquire::GzipIndexes": "false",
    "APT::Architecture": architecture,
    "APT::Architectures": architecture,
    "Acquire::Languages": "none",
  }).map((option) => `-o${option.join("=")}`);
  await runTool("apt-get", [...options, "update", "-qq", "--error-on=any"]);
  return options;
}

/** Prefers the environment, and then the mirror that the host's apt uses. */
async function urlOf({ variable, label, url }: typeof mirrors.main): Promise<string> {
  const args = ["indextargets", "--format", "$(REPO_URI)", "Origin: Debian", `Label: ${label}`];
  return process.env[variable] || (await runTool("apt-get", args)).split("\n")[0] || url;
}

function parseStanza(stanza: string): AptPackage {
  const fields = stanza.matchAll(/^(Package|Version|Source|SHA256|Size|(?:Static-)?Built-Using): (.*)/gm);
  return Object.fromEntries(fields.map(([, name, value]) => [name, value])) as AptPackage;
}
