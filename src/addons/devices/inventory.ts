/** Asks the nodes for their devices, in the process of a command. */
import { waitingFor } from "#addons/readiness/check.ts";
import type { Cluster, Finding } from "#addons/readiness/check.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { deviceReportSchema } from "#kube/contracts/device-report.ts";
import type { ReportedDevice } from "#kube/contracts/device-report.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { StatusError } from "#lib/base/errors.ts";
import { validate } from "#lib/base/validate.ts";
import { isReadyTrivetNode } from "#ops/status/trivet-nodes.ts";

export interface NodeDevice extends ReportedDevice {
  node: string;
}

export interface DeviceInventory {
  devices: NodeDevice[];
  /** The nodes whose devices are unknown. */
  unchecked: { node: string; reason: string }[];
}

export async function takeInventory(client: ApiClient, nodes: readonly Node[]): Promise<DeviceInventory> {
  const responses = await Promise.all(nodes.map((node) => devicesOf(client, node)));
  const inventory: DeviceInventory = { devices: [], unchecked: [] };
  for (const [index, response] of responses.entries()) {
    const node = nodes[index]!.metadata.name;
    if (typeof response === "string") inventory.unchecked.push({ node, reason: response });
    else inventory.devices.push(...response.map((device) => ({ ...device, node })));
  }
  return inventory;
}

export async function checkDevices({ client, nodes }: Cluster): Promise<Finding[]> {
  const { unchecked } = await takeInventory(client, nodes);
  return unchecked.flatMap(({ node }) => waitingFor("the list of devices from", [node]));
}

/** Returns the reason if the node cannot list its devices. */
async function devicesOf(client: ApiClient, node: Node): Promise<ReportedDevice[] | string> {
  const { name } = node.metadata;
  if (!isReadyTrivetNode(node)) return "it is not a Ready Trivet node";
  try {
    const report = await client.getPath(`/api/v1/nodes/${name}/proxy/devices`);
    return validate(deviceReportSchema, report, `the devices of node ${name}`).devices;
  } catch (error) {
    if (error instanceof StatusError) return error.message;
    throw error;
  }
}
