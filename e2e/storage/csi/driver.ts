/**
 * Implements a CSI driver and its registrar on directories and loop devices. The driver keeps no volume state in
 * memory, so it can be restarted at any time. It records the node's violations of the CSI specification. To run it as a
 * process: `node driver.ts OPTIONS_AS_JSON`.
 */
import { existsSync } from "node:fs";
import { mkdir, rm, rmdir, statfs, truncate, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { serveOnSocket, serveRegistrar } from "#node/plugin-registry/plugin-server.test-support.ts";
import { nodeService } from "#node/volumes/csi/driver.ts";
import { isMounted, readMountTable } from "#node/volumes/mounts.ts";
import { must } from "../../harness/harness.ts";

export interface DriverOptions {
  name: string;
  kubeletDir: string;
  /** Contains a directory for each volume, or an image for a block volume or a volume with an fsType. */
  storeDir: string;
  /** Default: staging, statistics and expansion. */
  capabilities?: string[];
  info?: { maxVolumesPerNode?: number; accessibleTopology?: { segments: Record<string, string> } };
}

export interface Request {
  volumeId: string;
  stagingTargetPath: string;
  targetPath: string;
  volumePath: string;
  readonly: boolean;
  volumeCapability: { block?: object; mount?: { fsType: string; mountFlags: string[] } };
  volumeContext: Record<string, string>;
  secrets: Record<string, string>;
  capacityRange: { requiredBytes: number };
}

/** Replaces the handler of a call. `proceed` runs the original handler. */
export type Fault = (request: Request, proceed: () => Promise<unknown>) => unknown;

export interface TestDriver {
  /** The volume calls in order of arrival, except for NodeGetVolumeStats. */
  calls: { method: string; request: Request }[];
  /** The injected faults, keyed by method name. */
  faults: Map<string, Fault>;
  violations: string[];
  /** Stops the driver and keeps its mounts. Calls in progress fail. */
  close(): Promise<void>;
}

export const imageBytes = 8 << 20;
const aborted = 10;

export async function startDriver(options: DriverOptions): Promise<TestDriver> {
  const {
    name,
    kubeletDir,
    capabilities = ["STAGE_UNSTAGE_VOLUME", "GET_VOLUME_STATS", "EXPAND_VOLUME"],
  } = options;
  const driver: Omit<TestDriver, "close"> = { calls: [], faults: new Map(), violations: [] };
  const busy = new Set<string>();
  const started: Promise<unknown>[] = [];
  const watched = Object.entries(operations(options, driver.violations)).map(([method, operate]) => {
    const serve = async (request: Request) => {
      driver.calls.push({ method, request });
      if (busy.has(request.volumeId)) {
        driver.violations.push(`${method} while ${request.volumeId} is being worked on`);
        throw rpcError(aborted, "an operation is pending");
      }
      busy.add(request.volumeId);
      const proceed = () => {
        const result = operate(request);
        started.push(result);
        return result;
      };
      try {
        return await (driver.faults.get(method) ?? proceed)(request, proceed);
      } finally {
        busy.delete(request.volumeId);
      }
    };
    return [method, serve] as const;
  });
  const endpoint = join(kubeletDir, "plugins", name, "csi.sock");
  const registry = join(kubeletDir, "plugins_registry");
  for (const directory of [dirname(endpoint), registry, options.storeDir])
    await mkdir(directory, { recursive: true });
  const server = await serveOnSocket(endpoint, nodeService, {
    ...Object.fromEntries(watched),
    NodeGetCapabilities: () => ({ capabilities: capabilities.map((type) => ({ rpc: { type } })) }),
    NodeGetInfo: () => ({ nodeId: `id-of-${name}`, ...options.info }),
    async NodeGetVolumeStats({ volumePath }: Request) {
      const { bsize, blocks, bfree } = await statfs(volumePath);
      return { usage: [{ unit: "BYTES", total: blocks * bsize, used: (blocks - bfree) * bsize }] };
    },
  });
  const plugin = { type: "CSIPlugin", name, endpoint, supportedVersions: ["1.0.0"] };
  const registrar = await serveRegistrar(join(registry, `${name}-reg.sock`), plugin);
  const close = async () => {
    await server.close();
    await registrar.close();
    // An unstage that is still running would race with the test's cleanup for the loop device.
    await Promise.allSettled(started);
  };
  return { ...driver, close };
}

/** Creates a gRPC error for a fault to throw. */
export function rpcError(code: number, message: string): Error {
  return Object.assign(new Error(message), { code });
}

function operations(
  { storeDir }: DriverOptions,
  violations: string[],
): Record<string, (request: Request) => Promise<unknown>> {
  const image = ({ volumeId }: Request) => join(storeDir, `${volumeId}.img`);
  const loopOf = async (request: Request) =>
    existsSync(image(request)) ? (await must("losetup", ["-nO", "NAME", "-j", image(request)])).trim() : "";
  const directory = async ({ volumeId }: Request) => {
    await mkdir(join(storeDir, volumeId), { recursive: true });
    return join(storeDir, volumeId);
  };
  const unmount = async (path: string) => (await isMounted(path)) && must("umount", [path]);
  return {
    async NodeStageVolume(request) {
      const {
        stagingTargetPath: path,
        volumeCapability: { block, mount },
      } = request;
      if (!existsSync(path)) violations.push(`${path} does not exist`);
      if (await isMounted(path)) return;
      if (!block && !mount?.fsType) {
        await must("mount", ["--bind", await directory(request), path]);
        return;
      }
      if (!existsSync(image(request))) {
        await must("truncate", ["-s", String(imageBytes), `${image(request)}.new`]);
        if (mount) await must(`mkfs.${mount.fsType}`, [`${image(request)}.new`]);
        await must("mv", [`${image(request)}.new`, image(request)]);
      }
      const loop =
        (await loopOf(request)) || (await must("losetup", ["--find", "--show", image(request)])).trim();
      if (!mount) return;
      await must("mount", ["-o", ["defaults", ...mount.mountFlags].join(), loop, path]);
      // The kernel defers the detach until the last unmount, so the device is freed however the test ends.
      await must("losetup", ["--detach", loop]);
    },
    async NodePublishVolume(request) {
      const {
        stagingTargetPath: staged,
        targetPath: path,
        volumeCapability: { block },
      } = request;
      if (!existsSync(dirname(path))) violations.push(`the parent of ${path} does not exist`);
      const source = block ? await loopOf(request) : staged || (await directory(request));
      if (block ? source === "" : staged !== "" && !(await isMounted(staged)))
        violations.push(`${request.volumeId} is not staged`);
      if (await isMounted(path)) return;
      await (block ? writeFile(path, "") : mkdir(path, { recursive: true }));
      await must("mount", ["-o", request.readonly ? "bind,ro" : "bind", source, path]);
    },
    async NodeUnpublishVolume({ targetPath }) {
      await unmount(targetPath);
      await rmdir(targetPath).catch(() => rm(targetPath, { force: true }));
    },
    async NodeUnstageVolume(request) {
      const { volumeId, stagingTargetPath } = request;
      if ((await readMountTable()).some(({ point }) => point.endsWith(`/${volumeId}/mount`)))
        violations.push(`${volumeId} is still published`);
      if ((await unmount(stagingTargetPath)) !== false) return;
      const loop = await loopOf(request);
      if (loop) await must("losetup", ["--detach", loop]);
    },
    /** Expands only the device. Expanding a mounted file system needs a capability that test hosts do not have. */
    async NodeExpandVolume(request) {
      const loop = await loopOf(request);
      if (!loop) return;
      await truncate(image(request), request.capacityRange.requiredBytes);
      await must("losetup", ["--set-capacity", loop]);
    },
  };
}

if (import.meta.main) {
  const driver = await startDriver(JSON.parse(process.argv[2] ?? "") as DriverOptions);
  process.once("SIGTERM", () => {
    for (const violation of driver.violations) console.log(`violation: ${violation}`);
    void driver.close().then(() => process.exit(driver.violations.length));
  });
}
