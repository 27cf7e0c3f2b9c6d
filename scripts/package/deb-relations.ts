/** Derives the .deb's dependencies from the declared host programs. */
import { hostPackages } from "#lib/host/programs.ts";
import type { HostPackage } from "#lib/host/programs.ts";

/** Base packages are left out, as Debian Policy asks for essential ones. */
export const debRelations = {
  DEPENDS: relationsOf("required", "default"),
  RECOMMENDS: relationsOf("apparmor"),
};

function relationsOf(...needs: HostPackage["need"][]): string {
  const relations = hostPackages
    .filter(({ need }) => needs.includes(need))
    .map(({ debian, oldest }) =>
      debian.map((name) => (oldest ? `${name} (>= ${oldest})` : name)).join(" | "),
    );
  return [...new Set(relations)].join(", ");
}
