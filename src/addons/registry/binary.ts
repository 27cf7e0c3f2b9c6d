/**
 * Finds the binary of CNCF Distribution, the server behind the built-in image registry, or extracts it from the
 * operating system's package.
 */
import { existsSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { findExecutable } from "#lib/host/paths.ts";
import { unpackPackages } from "#lib/host/unpacked-packages.ts";
import { requireFreeSpace } from "./free-space.ts";

export const binaryName = "docker-registry";

/** The host's binary is preferred, because it receives security updates. */
export function findRegistryBinary(dir: string): string | undefined {
  const unpacked = join(dir, "package/usr/bin", binaryName);
  return findExecutable(binaryName) ?? (existsSync(unpacked) ? unpacked : undefined);
}

/** Returns the binary's path. Calls for the same directory must not overlap. */
export async function downloadRegistryBinary(dir: string, stop?: AbortSignal): Promise<string> {
  await rm(join(dir, "download"), { recursive: true, force: true });
  requireFreeSpace(dir);
  await unpackPackages(dir, [binaryName], { stop }).catch((cause: Error) => {
    throw new Error(
      `failed to download ${binaryName}: ${cause.message}; connect the node to its package mirror, or copy runtime/bin/${binaryName} of Trivet's archive to /usr/local/bin/${binaryName}`,
      { cause },
    );
  });
  return join(dir, "package/usr/bin", binaryName);
}
