/** An apt of the build's own, for any Debian release and architecture. It checks Debian's signature, and needs no root. */
import { mkdirSync, mkdtempSync, readdirSync } from "node:fs";
import { join } from "node:path";
import type { Architecture } from "#release/manifest.ts";
import type { Build } from "./build.ts";
import { runTool } from "./cache.ts";
import { put } from "./files.ts";

/** The fields of a package's paragraph in the index. */
export type Offer = Record<"Package" | "Version" | "SHA256" | "Size", string> & Record<string, string>;

export interface Apt {
  offers: readonly Offer[];
  /** Unpacks each into DIRECTORY/NAME. */
  unpack(offers: readonly Offer[], directory: string): Promise<void>;
}

const keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
const opened = new Map<string, Promise<Apt>>();

export function openApt(
  build: Pick<Build, "workDir">,
  suite: string,
  architecture: Architecture,
): Promise<Apt> {
  const home = join(build.workDir, `apt-${suite}-${architecture}`);
  const apt = opened.get(home) ?? readIndex(home, suite, architecture);
  opened.set(home, apt);
  return apt;
}

async function readIndex(home: string, suite: string, architecture: Architecture): Promise<Apt> {
  put(join(home, "sources.list"), `deb [signed-by=${keyring}] ${await mirror()} ${suite} main\n`);
  mkdirSync(join(home, "lists/partial"), { recursive: true });
  const options = Object.entries({
    "Dir::Etc::SourceList": join(home, "sources.list"),
    "Dir::Etc::SourceParts": "-",
    "Dir::State::Lists": join(home, "lists"),
    "Dir::State::Status": "/dev/null",
    "Dir::Cache": home,
    // Container images switch it off, and each download would then read the whole index again.
    "Dir::Cache::pkgcache": "pkgcache.bin",
    "Acquire::GzipIndexes": "false",
    "APT::Architecture": architecture,
    "APT::Architectures": architecture,
    "Acquire::Languages": "none",
  }).map((option) => `-o${option.join("=")}`);
  await runTool("apt-get", [...options, "update", "-qq", "--error-on=any"]);
  return {
    offers: (await runTool("apt-cache", [...options, "dumpavail"])).trim().split("\n\n").map(parseOffer),
    async unpack(offers, directory) {
      const cwd = mkdtempSync(join(home, "download-"));
      const wanted = offers.map((each) => `${each.Package}=${each.Version}`);
      await runTool("apt-get", [...options, "download", "-qq", ...wanted], { cwd });
      for (const file of readdirSync(cwd))
        await runTool("dpkg-deb", ["--extract", join(cwd, file), join(directory, file.replace(/_.*/, ""))]);
    },
  };
}

/** DEBIAN_MIRROR, else the one that this machine's apt uses. */
async function mirror(): Promise<string> {
  const ask = ["indextargets", "--format", "$(REPO_URI)", "Origin: Debian", "Label: Debian"];
  const known = process.env["DEBIAN_MIRROR"] || (await runTool("apt-get", ask)).split("\n")[0];
  return known || "http://deb.debian.org/debian";
}

function parseOffer(paragraph: string): Offer {
  const fields = paragraph.matchAll(/^(Package|Version|Source|SHA256|Size|(?:Static-)?Built-Using): (.*)/gm);
  return Object.fromEntries(fields.map(([, name, value]) => [name, value])) as Offer;
}
