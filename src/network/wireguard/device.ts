/**
 * Manages the WireGuard device. It uses the kernel module, or else wireguard-go, which outlives this process. `wg`
 * configures both.
 */
import { existsSync, rmSync } from "node:fs";

import { FatalError, errorMessage } from "#lib/base/errors.ts";
import { findExecutable, findWireguardGo } from "#lib/host/paths.ts";
import { hostRunner } from "#network/kernel/tools.ts";
import { ProcessError, isNotInstalled } from "#lib/host/subprocess.ts";
import type { DevicePeer } from "./peers.ts";
import { tunnel } from "./tunnel.ts";

export interface DeviceState {
  publicKey: string;
  isSetUp: boolean;
  peers: DevicePeer[];
}

/** Returns the Debian packages that must be installed. Throws a FatalError if the host cannot run WireGuard at all. */
export async function missingPackages(): Promise<string[]> {
  const tools = findExecutable("wg") === undefined ? ["wireguard-tools"] : [];
  if ((await deviceExists()) || (await addKernelDevice(`${tunnel.device}-test`, { keep: false })))
    return tools;
  if (!existsSync("/dev/net/tun"))
    throw new FatalError(
      "unsupported",
      "the cluster uses WireGuard, but this host has neither the wireguard kernel module nor /dev/net/tun for wireguard-go",
    );
  return findWireguardGo() === undefined ? [...tools, "wireguard-go"] : tools;
}

/** Creates the device first if it is missing. */
export async function readDevice(): Promise<DeviceState> {
  const dump = () => hostRunner(findExecutable("wg") ?? "wg", ["show", tunnel.device, "dump"]);
  return parseDump(
    await dump().catch((error: unknown) => {
      // After a timeout or a failed fork, the device may well exist, and recreating it would interrupt all tunnels.
      if (!hasExited(error) && !isNotInstalled(error)) throw error;
      return createDevice().then(() =>
        dump().catch((cause: unknown) => {
          // The output begins with the private key, but a ProcessError does not print it.
          throw new Error(`failed to run "wg show ${tunnel.device} dump": ${errorMessage(cause)}`, { cause });
        }),
      );
    }),
  );
}

export async function setDevice(settings: readonly string[]): Promise<void> {
  if (settings.length > 0)
    await hostRunner(findExecutable("wg") ?? "wg", ["set", tunnel.device, ...settings]);
}

/** wireguard-go exits when its device is deleted. */
export async function removeDevice(): Promise<void> {
  if (await deviceExists()) await hostRunner("ip", ["link", "del", "dev", tunnel.device]);
}

function parseDump(text: string): DeviceState {
  const [interfaceRow = [], ...rows] = text
    .trimEnd()
    .split("\n")
    .map((line) => line.split("\t"));
  const [, publicKey = "", port, mark] = interfaceRow;
  const peers = rows.map(([key, , endpoint, allowed, handshakeAt, received, sent]) => ({
    publicKey: key!,
    endpoint: endpoint === "(none)" ? undefined : endpoint,
    allowed: allowed === "(none)" ? [] : allowed!.split(","),
    handshakeAt: Number(handshakeAt),
    receivedBytes: Number(received),
    sentBytes: Number(sent),
  }));
  return { publicKey, isSetUp: Number(port) === tunnel.port && mark === tunnel.mark, peers };
}

async function createDevice(): Promise<void> {
  const missing = await missingPackages();
  if (missing.length > 0)
    throw new FatalError(
      "unsupported",
      `the cluster uses WireGuard, but this host is missing ${missing.join(" and ")}; run "trivet up" to install the missing packages`,
    );
  await removeDevice();
  if (await addKernelDevice(tunnel.device, { keep: true })) return;
  // A wireguard-go that was killed leaves its socket behind.
  rmSync(`/var/run/wireguard/${tunnel.device}.sock`, { force: true });
  // wireguard-go daemonizes itself. With logging disabled, it does not keep this process's pipes open.
  await hostRunner("setsid", [findWireguardGo()!, tunnel.device], {
    env: { LOG_LEVEL: "silent" },
  });
}

/** Returns false if the kernel does not support WireGuard. */
async function addKernelDevice(name: string, { keep }: { keep: boolean }): Promise<boolean> {
  if (!(await ipSucceeds("link", "add", "name", name, "type", "wireguard"))) return false;
  if (!keep) await hostRunner("ip", ["link", "del", "dev", name]);
  return true;
}

function deviceExists(): Promise<boolean> {
  return ipSucceeds("link", "show", "dev", tunnel.device);
}

function ipSucceeds(...args: string[]): Promise<boolean> {
  return hostRunner("ip", args).then(
    () => true,
    (error: unknown) => {
      if (hasExited(error) || isNotInstalled(error)) return false;
      throw error;
    },
  );
}

/** Whether the tool ran and reported the failure itself. */
function hasExited(error: unknown): boolean {
  return error instanceof ProcessError && error.result.exitCode !== undefined;
}
