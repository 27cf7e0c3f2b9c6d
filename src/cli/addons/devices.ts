/** Implements `trivet devices`, which lists the nodes' devices and prints HostDevices for them. */
import { stringify } from "yaml";
import { declarationOf, nameFor } from "#addons/devices/declarations.ts";
import { takeInventory } from "#addons/devices/inventory.ts";
import type { DeviceInventory, NodeDevice } from "#addons/devices/inventory.ts";
import { isAddonEnabled } from "#addons/manager/state.ts";
import { hostDevicePrefix, hostDevices } from "#kube/kinds/node/host-device.ts";
import { nodes } from "#kube/kinds/resources.ts";
import { withCluster } from "#ops/admin-client/node-access.ts";
import type { CommandContext } from "../shared/context.ts";
import { json, printable, table } from "../shared/output.ts";

interface Flags {
  dataDir: string;
  format: "pretty" | "json";
  node?: string;
  name?: string;
}

interface ClusterDevices extends DeviceInventory {
  /** The names of the HostDevices. */
  declared: string[];
}

export async function devicesCommand(
  context: CommandContext,
  path: string | undefined,
  flags: Flags,
): Promise<void> {
  if (path === undefined && flags.name !== undefined)
    throw new Error('--name needs the path of a device, as in "trivet devices /dev/ttyUSB0 --name zigbee"');
  const cluster = await readCluster(flags);
  const isOnNode = ({ node }: { node: string }): boolean => flags.node === undefined || node === flags.node;
  const [devices, unchecked] = [cluster.devices.filter(isOnNode), cluster.unchecked.filter(isOnNode)];
  if (path !== undefined) {
    const device = findOne({ devices, unchecked }, path);
    const name = flags.name ?? device.declaration ?? nameFor(device, new Set(cluster.declared));
    const declaration = declarationOf(device, cluster.devices, name);
    return context.print(flags.format === "json" ? json(declaration) : printable(yamlLines(declaration)));
  }
  if (flags.format === "json") return context.print(json({ devices, unchecked }));
  const unused = cluster.declared.filter(
    (name) => !cluster.devices.some((each) => each.declaration === name),
  );
  context.print(
    printable([
      ...(devices.length === 0 ? ["no devices found"] : deviceTable(devices)),
      ...unchecked.map(describeUnchecked),
      ...unused.map(
        (name) => `HostDevice ${name} offers no device: none matches, or an older HostDevice has it`,
      ),
      ...proposals(devices, cluster),
    ]),
  );
}

function readCluster({ dataDir, node }: Flags): Promise<ClusterDevices> {
  return withCluster("devices", dataDir, async (client) => {
    if (!(await isAddonEnabled(client, "devices")))
      throw new Error('the devices add-on is disabled: run "trivet enable devices"');
    const { items } = await client.list(nodes);
    if (node !== undefined && !items.some(({ metadata }) => metadata.name === node))
      throw new Error(`node "${node}" does not exist: "kubectl get nodes" lists the nodes`);
    const declared = (await client.list(hostDevices)).items.map(({ metadata }) => metadata.name);
    return { ...(await takeInventory(client, items)), declared };
  });
}

function findOne({ devices, unchecked }: DeviceInventory, path: string): NodeDevice {
  const [device, ...others] = devices.filter((each) => each.path === path);
  if (device === undefined) {
    const hints = ['"trivet devices" lists the paths', ...unchecked.map(describeUnchecked)];
    throw new Error(`found no device at ${path}: ${printable([hints.join("; ")])}`);
  }
  if (others.length > 0) throw new Error(`several nodes have ${path}: choose one with --node`);
  return device;
}

function deviceTable(devices: readonly NodeDevice[]): string[] {
  const rows = devices.map(({ node, path, usb, description, declaration, pods, problem }) => [
    node,
    path,
    usb ? [usb.vendor, usb.product, usb.serial].filter(Boolean).join(":") : "-",
    description ?? "-",
    declaration === undefined ? "-" : hostDevicePrefix + declaration,
    [pods.join(","), problem && `(${problem})`].filter(Boolean).join(" ") || "-",
  ]);
  return table(["NODE", "PATH", "USB", "DESCRIPTION", "RESOURCE", "USED BY"], rows).split("\n");
}

/** Only USB serial devices get a declaration unasked, because a host has many others that no pod needs. */
function proposals(devices: readonly NodeDevice[], cluster: ClusterDevices): string[] {
  const undeclared = devices.filter((each) => each.declaration === undefined && each.problem === undefined);
  if (undeclared.length === 0) return [];
  const taken = new Set(cluster.declared);
  const serial = undeclared.filter(({ usb }) => usb?.subsystem === "tty");
  const declarations = serial.flatMap((device) => {
    const name = nameFor(device, taken);
    taken.add(name);
    return [
      "",
      `# ${device.path} on ${device.node}`,
      ...yamlLines(declarationOf(device, cluster.devices, name)),
    ];
  });
  return [...declarations, "", "To declare a device: trivet devices PATH --name NAME | kubectl apply -f -"];
}

/** kubectl reads YAML 1.1, in which more strings need quotes. */
function yamlLines(object: object): string[] {
  return stringify(object, { defaultStringType: "QUOTE_DOUBLE", defaultKeyType: "PLAIN", lineWidth: 0 })
    .trimEnd()
    .split("\n");
}

function describeUnchecked({ node, reason }: DeviceInventory["unchecked"][number]): string {
  return `the devices of node ${node} are unknown: ${reason}`;
}
