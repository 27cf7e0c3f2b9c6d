/** Derives the .deb's dependencies from the declared host programs. */
import { hostPackages } from "#lib/host/programs.ts";
import type { HostPackage } from "#lib/host/programs.ts";

/** Base packages are left out, as Debian Policy asks for essential ones. */
export const debRelations = {
  DEPENDS: relationsOf((each) => ["required", "default"].includes(each.need) && !isBundled(each)),
  RECOMMENDS: relationsOf(({ need }) => need === "apparmor"),
  // Older nodes use the host's containerd, and "apt autoremove" spares a package that another one suggests.
  SUGGESTS: relationsOf(isBundled),
};

function isBundled({ debian: [name] }: HostPackage): boolean {
  return name === "containerd" || name === "runc";
}

function relationsOf(isIncluded: (declared: HostPackage) => boolean): string {
  const relations = hostPackages
    .filter(isIncluded)
    .map(({ debian, oldest }) =>
      debian.map((name) => (oldest ? `${name} (>= ${oldest})` : name)).join(" | "),
    );
  return [...new Set(relations)].join(", ");
}
