/**
 * Builds containerd's RuntimeClass handlers: runc, well-known runtimes found on the host, and runtimes configured by
 * the administrator.
 */
import { findExecutable, findExecutableIn } from "#lib/host/paths.ts";

export interface RuntimeSettings {
  /** A runc-compatible binary or, if `type` is set, the shim binary. */
  program?: string;
  /** containerd's `runtime_type`. Defaults to the runc shim. */
  type?: string;
  /** Options passed to the shim. */
  options?: Record<string, string>;
  /** Patterns for the pod annotations that are passed to the runtime. */
  "pod-annotations"?: string[];
}

const runcShim = "io.containerd.runc.v2";
const wasmShims = ["lunatic", "slight", "spin", "wasmedge", "wasmer", "wasmtime", "wws"];

/** The handler names match k3s. `program` is a file name, which `findRuntimes` resolves to a path. */
const wellKnown: Record<string, RuntimeSettings> = {
  crun: { program: "crun" },
  youki: { program: "youki" },
  nvidia: { program: "nvidia-container-runtime" },
  "nvidia-cdi": { program: "nvidia-container-runtime.cdi" },
  "nvidia-legacy": { program: "nvidia-container-runtime.legacy" },
  runsc: { ...shim("runsc", 1), "pod-annotations": ["dev.gvisor.*"] },
  kata: shim("kata", 2),
  ...Object.fromEntries(wasmShims.map((name) => [name, shim(name, 1)])),
};

/** The install directories of the NVIDIA GPU Operator and of Kata's release archive. */
const vendorDirectories = ["/usr/local/nvidia/toolkit", "/opt/kata/bin"];

/** Returns the runtimes that are currently available, by handler name. */
export function findRuntimes(
  configured: Readonly<Record<string, RuntimeSettings>> = {},
): Record<string, RuntimeSettings> {
  const found = Object.entries(wellKnown).flatMap(([handler, runtime]) => {
    const name = runtime.program!;
    const program = findExecutableIn(vendorDirectories, name) ?? findExecutable(name);
    return program === undefined ? [] : [[handler, { ...runtime, program }] as const];
  });
  return { runc: {}, ...Object.fromEntries(found), ...configured };
}

/** Renders the runtimes as TOML tables for containerd's configuration. */
export function runtimeTables(runtimes: Readonly<Record<string, RuntimeSettings>>): string {
  return Object.entries(runtimes)
    .map(([handler, { program, type = runcShim, options = {}, "pod-annotations": annotations }]) => {
      const path = `plugins."io.containerd.grpc.v1.cri".containerd.runtimes.${quote(handler)}`;
      const isLikeRunc = type === runcShim;
      const typed = Object.fromEntries(Object.entries(options).map(([key, text]) => [key, typedValue(text)]));
      return (
        table(path, {
          runtime_type: type,
          runtime_path: isLikeRunc ? undefined : program,
          pod_annotations: annotations,
          // Host devices are meaningless inside a virtual machine.
          privileged_without_host_devices: type.includes(".kata") || undefined,
        }) +
        table(`${path}.options`, {
          ...(isLikeRunc && { SystemdCgroup: false, BinaryName: program }),
          ...typed,
        })
      );
    })
    .join("");
}

function shim(name: string, version: number): RuntimeSettings {
  return { program: `containerd-shim-${name}-v${version}`, type: `io.containerd.${name}.v${version}` };
}

function typedValue(text: string): string | number | boolean {
  if (text === "true" || text === "false") return text === "true";
  return /^(0|[1-9]\d{0,14})$/.test(text) ? Number(text) : text;
}

function table(path: string, values: Record<string, unknown>): string {
  const lines = Object.entries(values)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `  ${quote(key)} = ${quote(value)}\n`);
  return lines.length === 0 ? "" : `[${path}]\n${lines.join("")}\n`;
}

/** These JSON values are valid TOML, except that TOML requires DEL to be escaped. */
function quote(value: unknown): string {
  return JSON.stringify(value).replaceAll("\u007f", "\\u007f");
}
