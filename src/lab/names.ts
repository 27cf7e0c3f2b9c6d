/** Maps the names of labs to their directories. It has no side effects. */
import { basename, dirname, join } from "node:path";

export const defaultLabName = "default";
export const defaultLabDir = "/var/lib/trivet-lab";
/** Contains one directory for each lab other than the default one. */
export const namedLabsDir = "/var/lib/trivet-labs";

export function isLabName(name: string): boolean {
  return /^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$/.test(name);
}

/** Throws if the name is invalid. */
export function labDirOf(name: string): string {
  if (!isLabName(name))
    throw new Error(
      `${JSON.stringify(name)} is not a valid lab name: use up to 32 lowercase letters and digits, with hyphens between them`,
    );
  return name === defaultLabName ? defaultLabDir : join(namedLabsDir, name);
}

/** Returns undefined for a lab that a test or benchmark keeps in a directory of its own. */
export function labNameOf(dir: string): string | undefined {
  if (dir === defaultLabDir) return defaultLabName;
  return dirname(dir) === namedLabsDir ? basename(dir) : undefined;
}

/** Returns a command for a hint, such as "lab start --name dev n1". Without the name, it would change another lab. */
export function labCommand(dir: string, verb: string, ...args: string[]): string {
  const name = labNameOf(dir) ?? defaultLabName;
  return ["lab", verb, ...(name === defaultLabName ? [] : ["--name", name]), ...args].join(" ");
}
