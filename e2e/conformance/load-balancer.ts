/** Gives a lab what upstream's load balancer tests assume of a cloud. */
import { must } from "../harness/harness.ts";
import type { TestLab } from "../harness/lab.ts";
import { trivet } from "./cluster.ts";

const pool = "10.66.0.192/27";
/** The tests take any client address in the nodes' /16 for a masqueraded one. */
const clientAddress = "198.51.100.1";

export async function prepareLoadBalancer(lab: TestLab): Promise<void> {
  await trivet("enable", "loadbalancer", pool);
  const [, device = ""] = / dev (\S+)/.exec(await must("ip", ["route", "get", lab.nodes[0]!.address]))!;
  await must("ip", ["address", "add", clientAddress, "dev", device]);
  await must("ip", ["route", "add", pool, "dev", device, "src", clientAddress]);
  // The tests derive that /16 from a node without this label.
  await lab.kubectl.ok(["label", "node", "n3", "node-role.kubernetes.io/control-plane-"]);
}
