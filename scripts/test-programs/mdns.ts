/** Caches Debian's Avahi and systemd-resolved for tests. They are only unpacked, because installing would start them. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "#lib/host/unpacked-packages.ts";

const cache = new URL("../../node_modules/.cache/trivet-tests/mdns", import.meta.url).pathname;
const tree = join(cache, "package");
const libraries = join(tree, `usr/lib/${process.arch === "x64" ? "x86_64" : "aarch64"}-linux-gnu`);

export const mdnsPrograms = {
  avahi: join(tree, "usr/sbin/avahi-daemon"),
  /** Debian 12 has it below /lib, and later releases below /usr/lib. */
  resolved: () =>
    ["lib", "usr/lib"].map((each) => join(tree, each, "systemd/systemd-resolved")).find(existsSync)!,
  libraryPath: `${libraries}:${libraries}/systemd`,
};

export function hasMdnsPrograms(): boolean {
  return existsSync(mdnsPrograms.avahi);
}

export function downloadMdnsPrograms(): Promise<void> {
  return unpackPackages(cache, ["avahi-daemon", "systemd-resolved"], { withDependencies: true });
}
