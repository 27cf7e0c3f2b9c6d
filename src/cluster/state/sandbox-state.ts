/**
 * Tells local commands that the running node has not yet started its test sandbox, or has failed to. The Node object
 * cannot do that, because its status may be left over from an earlier process. There is no record on a healthy node.
 */
import { mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import * as v from "valibot";
import { tryParseJson } from "#lib/base/validate.ts";
import { readIfExists } from "#lib/host/files.ts";
import { nodePaths } from "./paths.ts";

export interface SandboxState {
  /** Absent while the test is pending. */
  problem?: string;
}

const schema = v.object({ pid: v.number(), problem: v.exactOptional(v.string()) });

/** Ignores the record of any process other than `pid`. */
export function readSandboxState(dataDir: string, pid: number | undefined): SandboxState | undefined {
  const state = tryParseJson(schema, readIfExists(pathIn(dataDir)) ?? "");
  return state?.pid === pid ? state : undefined;
}

/** The record is not flushed, because it expires with this process. */
export function writeSandboxState(dataDir: string, state: SandboxState | undefined): void {
  const path = pathIn(dataDir);
  if (state === undefined) return rmSync(path, { force: true });
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(`${path}.new`, JSON.stringify({ pid: process.pid, ...state }));
  renameSync(`${path}.new`, path);
}

function pathIn(dataDir: string): string {
  return join(nodePaths(dataDir).agent, "sandbox-probe.json");
}
