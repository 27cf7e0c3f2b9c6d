/** Writes the directory for `KUBEBUILDER_ASSETS`. This file runs on Node.js 22 or later. */
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { shellWord } from "#lib/base/shell.ts";
import { version } from "#lib/base/version.ts";
import { clusterCommand } from "../cluster-process.ts";

export interface AssetOptions {
  /** If set, the controllers and the scheduler run too, with this many simulated nodes. */
  nodes?: number | undefined;
  kubectl?: string | undefined;
}

/**
 * Returns a directory below `parent`, which is named after its content. It therefore never changes under a running
 * test, and Go does not reuse the cached test results of another release.
 */
export function writeAssets(parent: string, options: AssetOptions): string {
  const scripts = scriptsOf(options);
  const name = createHash("sha256").update(JSON.stringify(scripts)).digest("hex").slice(0, 16);
  const directory = join(parent, name);
  if (existsSync(directory)) return directory;
  mkdirSync(parent, { recursive: true });
  const staging = mkdtempSync(`${directory}.`);
  try {
    for (const [file, text] of Object.entries(scripts))
      writeFileSync(join(staging, file), text, { mode: 0o755, flush: true });
    renameSync(staging, directory);
  } catch (error) {
    rmSync(staging, { recursive: true, force: true });
    // Another process may have been faster.
    if (!existsSync(directory)) throw error;
  }
  return directory;
}

function scriptsOf({ nodes, kubectl }: AssetOptions): Record<string, string> {
  const { node, args, env } = clusterCommand();
  const variables = Object.entries(env).map(([name, text]) => `${name}=${shellWord(text)}`);
  const script = (...lines: string[]): string => ["#!/bin/sh", ...lines, ""].join("\n");
  const server = (name: string, ...words: string[]): string =>
    script(
      // envtest searches the help for optional flags before each start, which must not cost a start of Node.js.
      `case $1 in --help | --version) exec echo "Trivet ${version}, as envtest's ${name}" ;; esac`,
      `export TRIVET_PARENT_PID=$PPID ${variables.join(" ")}`,
      `exec ${[node, ...words].map(shellWord).join(" ")} "$@"`,
    );
  return {
    "kube-apiserver": server("kube-apiserver", ...args, "envtest", String(nodes ?? "api-only")),
    etcd: server("etcd", join(import.meta.dirname, "etcd-main.ts")),
    kubectl:
      kubectl === undefined
        ? script(
            `echo 'kubectl is missing: install it, and run "trivet test-cluster --envtest" again' >&2`,
            "exit 127",
          )
        : script(`exec ${shellWord(kubectl)} "$@"`),
  };
}
