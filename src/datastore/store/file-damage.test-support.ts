/**
 * Generates and inflicts the ways in which a disk can corrupt a file: a flipped bit, zeros, a truncation or its loss. A
 * file can also be valid but wrong.
 */

import {
  closeSync,
  cpSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";

export type FileDamage = { file: string } & (
  | { kind: "flip"; at: number; bit: number }
  | { kind: "zero"; at: number; length: number }
  | { kind: "truncate"; at: number }
  | { kind: "delete" }
);

interface Random {
  integer(bound: number): number;
}

const pageBytes = 4096;

/** Picks a file below the directory and a region of it. Small files and page headers get more than their share. */
export function chooseDamage(directory: string, random: Random): FileDamage {
  const pick = <T>(items: readonly T[]): T => items[random.integer(items.length)]!;
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" }).toSorted();
  const sizeOf = (name: string) => statSync(join(directory, name));
  const files = names.filter((name) => sizeOf(name).isFile() && sizeOf(name).size > 0);
  const kind = pick([
    "flip",
    "flip",
    "flip",
    "flip",
    "flip",
    "zero",
    "zero",
    "zero",
    "truncate",
    "delete",
  ] as const);
  if (kind === "delete") return { kind, file: pick(names) };
  const file = pick([...files, ...files.flatMap((name) => (name === "state.db" ? [name, name, name] : []))]);
  const at = chooseOffset(readFileSync(join(directory, file)), random);
  if (kind === "flip") return { kind, file, at, bit: random.integer(8) };
  const unit = pick([1, 512, pageBytes]);
  const start = at - (at % unit);
  return kind === "truncate"
    ? { kind, file, at: start }
    : { kind, file, at: start, length: pick([unit, unit, 1 << 30]) };
}

/** Changes the file in place, so that a process that has it open sees the damage. */
export function inflictDamage(directory: string, damage: FileDamage): void {
  const path = join(directory, damage.file);
  if (damage.kind === "delete") rmSync(path, { recursive: true });
  else if (damage.kind === "truncate") truncateSync(path, damage.at);
  else {
    const rest = readFileSync(path).subarray(damage.at);
    const bytes =
      damage.kind === "flip"
        ? Buffer.of(rest[0]! ^ (1 << damage.bit))
        : rest.subarray(0, damage.length).fill(0);
    const descriptor = openSync(path, "r+");
    writeSync(descriptor, bytes, 0, bytes.length, damage.at);
    closeSync(descriptor);
  }
}

/** Replaces a file, a subdirectory or the whole directory with its version in `source`, and returns its name. */
export function replaceWithCopy(directory: string, source: string, random: Random): string {
  const names = readdirSync(source, { recursive: true, encoding: "utf8" }).toSorted();
  const choices = [".", ".", "replica.json", "replica.json", "state.db", "log", ...names];
  const name = choices[random.integer(choices.length)]!;
  rmSync(join(directory, name), { recursive: true, force: true });
  cpSync(join(source, name), join(directory, name), { recursive: true });
  return name;
}

/** Prefers bytes that are in use: the start of a page, the end of the data, and bytes other than zero. */
function chooseOffset(bytes: Buffer, random: Random): number {
  // A log segment has a trailer after its unused space.
  const end = bytes.subarray(0, -8).findLastIndex(Boolean) + 1 || bytes.length;
  const style = random.integer(8);
  if (style === 0) return Math.max(0, end - 1 - random.integer(600));
  if (style === 1) return random.integer(Math.min(end, 128));
  const page = random.integer(Math.ceil(end / pageBytes)) * pageBytes;
  let at = page + random.integer(style < 4 ? 12 : pageBytes);
  for (let attempt = 0; style >= 4 && attempt < 20 && !bytes[at]; attempt++)
    at = page + random.integer(pageBytes);
  return Math.min(at, bytes.length - 1);
}
