/**
 * Connects iSCSI disks with the host's open-iscsi. All LUNs of a target share its sessions, which close after the last
 * LUN.
 */
import type { ISCSIPersistentVolumeSource as Source } from "#kube/kinds/types/core-v1.d.ts";
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { iscsiVolumeName } from "#kube/kinds/core/attachable-volumes.ts";
import { ProcessError, describeExit } from "#lib/host/subprocess.ts";
import { sha256 } from "../layout.ts";
import type { VolumeLayout } from "../layout.ts";
import { readRecords } from "../records.ts";
import { wrapToolError, ignoringStatus, runTool } from "../tools.ts";
import type { Transport } from "./disk-plugin.ts";
import { ScsiDisks } from "./scsi.ts";

const name = "kubernetes.io/iscsi";
/** Exit statuses of iscsiadm. */
const [sessionExists, nothingFound] = [15, 21];

export function iscsi(layout: VolumeLayout, disks = new ScsiDisks()): Transport<Source> {
  /** Serializes logins and logouts for each target. */
  const targetLocks = new KeyedMutex();
  /** The unique names of disconnected disks whose records may not have been updated yet. */
  const disconnected = new Set<string>();
  const pathsOf = (source: Source) => {
    // udev omits the brackets around an IPv6 address.
    const suffixes = portalsOf(source).map(
      (portal) => `ip-${portal.replaceAll(/[[\]]/g, "")}-iscsi-${source.iqn}-lun-${source.lun}`,
    );
    return disks.findByLink("by-path", (link) =>
      suffixes.some((suffix) => `-${link}`.endsWith(`-${suffix}`)),
    );
  };
  return {
    name,
    sourceOf: ({ inline, persistent }) => persistent?.volume.spec.iscsi ?? inline?.iscsi,
    uniqueName: iscsiVolumeName,
    async connect(source, request) {
      const secret = source.secretRef ? await request.secret(source.secretRef) : {};
      validateInputs(source, secret);
      const settings = await iscsiadm("iface", "-I", source.iscsiInterface || "default", "-o", "show");
      await request.begin();
      disconnected.delete(iscsiVolumeName(source));
      await targetLocks.runExclusive(source.iqn, () => logIn(source, settings, secret));
      if (!(await disks.waitForDisk(() => pathsOf(source), portalsOf(source).length > 1)))
        throw new Error(
          "failed to get any path for iscsi disk, last err seen:\nCould not attach disk: Timeout after 10s",
        );
    },
    find: async (source) => disks.device(await pathsOf(source)),
    disconnect: (source) =>
      targetLocks.runExclusive(source.iqn, async () => {
        await disks.remove(await pathsOf(source));
        const recorded = await recordedDisks(layout);
        for (const each of disconnected) if (!recorded.has(each)) disconnected.delete(each);
        for (const each of disconnected.add(iscsiVolumeName(source))) recorded.delete(each);
        await logOut(source, [...recorded.values()]);
      }),
  };
}

/** Prevents injection: iscsiadm uses some of these values as file names, and writes all of them to line-based files. */
function validateInputs(source: Source, secret: Record<string, string>): void {
  const { iqn, iscsiInterface = "", initiatorName = "" } = source;
  const invalid = [...portalsOf(source), iqn, iscsiInterface, initiatorName].find((each) =>
    /^[-.]|[/\s\p{Cc}]/u.test(each),
  );
  if (invalid !== undefined)
    throw new Error(`iscsi: ${JSON.stringify(invalid)} is not a valid name or address`);
  for (const [key, value] of Object.entries(secret))
    if (key.includes(".auth.") && /\p{Cc}/u.test(value.trimEnd()))
      throw new Error(`iscsi: the secret's key "${key}" has a line break or a control character`);
}

function iscsiadm(mode: string, ...args: string[]): Promise<string> {
  return runTool("iscsiadm", ["-m", mode, ...args]);
}

function portalsOf({ targetPortal, portals = [] }: Source): string[] {
  return [
    ...new Set(
      [targetPortal, ...portals].map((portal) => (/:\d+$/.test(portal) ? portal : `${portal}:3260`)),
    ),
  ];
}

/** A custom initiator name needs its own iSCSI interface. */
function interfaceOf({ iscsiInterface, initiatorName, iqn }: Source): string {
  const base = iscsiInterface || "default";
  return initiatorName ? `trivet-${sha256(`${base} ${initiatorName} ${iqn}`).slice(0, 16)}` : base;
}

/** Succeeds if the login works on at least one portal. `settings` describes the interface that the volume names. */
async function logIn(source: Source, settings: string, secret: Record<string, string>): Promise<void> {
  if (source.initiatorName)
    await cloneInterface(source, settings).catch(wrapToolError("iscsi: failed to clone iface"));
  const failures: string[] = [];
  for (const portal of portalsOf(source))
    await logInAt(portal, source, secret).catch((error: unknown) => void failures.push(errorMessage(error)));
  if (failures.length === portalsOf(source).length)
    throw new Error(`failed to get any path for iscsi disk, last err seen:\n${failures.at(-1)}`);
}

/** An interface that has a session is already configured, and cannot be changed. */
async function cloneInterface(source: Source, settings: string): Promise<void> {
  const iface = interfaceOf(source);
  await iscsiadm("iface", "-I", iface, "-o", "new").catch(ignoringStatus(sessionExists));
  const base = Array.from(
    settings.matchAll(/^(iface\.\S+) = (?!<empty>)(.+)$/gm),
    ([, key = "", value = ""]) => [key, value],
  );
  const { "iface.iscsi_ifacename": _, ...copied } = Object.fromEntries(base) as Record<string, string>;
  for (const [key, value] of Object.entries({ ...copied, "iface.initiatorname": source.initiatorName! }))
    await iscsiadm("iface", "-I", iface, "-o", "update", "-n", key, "-v", value).catch(
      ignoringStatus(sessionExists),
    );
}

async function logInAt(portal: string, source: Source, secret: Record<string, string>): Promise<void> {
  const discovery = ["discoverydb", "-t", "sendtargets", "-p", portal, "-I", interfaceOf(source)] as const;
  const node = ["node", "-p", portal, "-T", source.iqn, "-I", interfaceOf(source)] as const;
  const set = ([mode, ...args]: typeof node | typeof discovery, key: string, value: string) =>
    // Omit iscsiadm's output from the error, because it may contain a password.
    iscsiadm(mode, ...args, "-o", "update", "-n", key, "-v", value).catch((error: unknown) => {
      const reason = error instanceof ProcessError ? describeExit(error.result) : errorMessage(error);
      throw new Error(`iscsi: failed to update ${mode} key "${key}": ${reason}`);
    });
  const authenticate = async (record: typeof node | typeof discovery, prefix: string) => {
    await set(record, `${prefix}.authmethod`, "CHAP");
    for (const key of ["username", "password", "username_in", "password_in"].map(
      (each) => `${prefix}.${each}`,
    ))
      if (secret[key]) await set(record, key, secret[key]);
  };
  await iscsiadm(...discovery, "-o", "new").catch(wrapToolError("iscsi: failed to update discoverydb"));
  if (source.chapAuthDiscovery) await authenticate(discovery, "discovery.sendtargets.auth");
  // Only add new records, so that the records of other sessions are not changed.
  await iscsiadm(...discovery, "-o", "new", "--discover").catch(
    wrapToolError(`iscsi: failed to sendtargets to portal ${portal}`),
  );
  if (source.chapAuthSession) await authenticate(node, "node.session.auth");
  // Otherwise the host would log in at its next boot, when another node may be using the disk.
  await set(node, "node.startup", "manual");
  await iscsiadm(...node, "--login")
    .catch(ignoringStatus(sessionExists))
    .catch(wrapToolError("iscsi: failed to attach disk"));
  await iscsiadm(...node, "--rescan").catch(wrapToolError("iscsi: failed to rescan session"));
}

async function logOut(source: Source, others: readonly Source[]): Promise<void> {
  const iface = interfaceOf(source);
  const sharing = others.filter((each) => each.iqn === source.iqn && interfaceOf(each) === iface);
  const ignoreMissing = (work: Promise<string>) =>
    work.catch(ignoringStatus(nothingFound)).catch(wrapToolError("iscsi: failed to detach disk"));
  for (const portal of new Set(portalsOf(source)).difference(new Set(sharing.flatMap(portalsOf))))
    for (const action of [["--logout"], ["-o", "delete"]])
      await ignoreMissing(iscsiadm("node", "-p", portal, "-T", source.iqn, "-I", iface, ...action));
  if (source.initiatorName && sharing.length === 0)
    await ignoreMissing(iscsiadm("iface", "-I", iface, "-o", "delete"));
}

/** Returns the disks that may be connected, by unique name. */
async function recordedDisks(layout: VolumeLayout): Promise<Map<string, Source>> {
  const records = (await readRecords(layout.records)).filter(
    ({ plugin, mayBeStaged }) => plugin === name && mayBeStaged,
  );
  return new Map(
    records.map(({ uniqueName, handle }) => [uniqueName, (handle as { source: Source }).source]),
  );
}
