/**
 * Caches the programs with which developers build images. Debian's packages are only unpacked, because installing
 * Docker would start its daemon.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "#lib/host/unpacked-packages.ts";
import { condaEnvironment } from "./conda.ts";

const cache = new URL("../../node_modules/.cache/trivet-tests/image-builders", import.meta.url).pathname;

export const imageBuilderTree = join(cache, "package");

export const tilt = condaEnvironment("tilt-1", ["tilt=0.36.3"]);

export function hasImageBuilders(): boolean {
  return existsSync(imageBuilderTree);
}

export function downloadImageBuilders(): Promise<void> {
  return unpackPackages(cache, ["docker.io", "podman", "buildah", "uidmap"], { withDependencies: true });
}
