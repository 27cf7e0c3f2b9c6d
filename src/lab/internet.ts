/**
 * Connects a lab to the machine's networks, for `lab up --internet`. slirp4netns is attached to the lab's switch as a
 * router and a name server, and opens ordinary sockets on the machine. The lab thus needs no forwarding, NAT or
 * firewall rule there, and works with Docker's firewall, a VPN, or a resolver on loopback.
 */
import { errorMessage } from "#lib/base/errors.ts";
import { execute, run } from "#lib/host/subprocess.ts";
import { isDaemonRunning, readyFd, startDaemon, stopDaemon } from "./daemons.ts";
import { gatewayOf, labRange } from "./layout.ts";
import type { LabState } from "./state.ts";
import { machineBridge, switchNamespace } from "./switch.ts";

const port = "internet";

/** Other labs, and the addresses that are valid only on the machine or on its own link. */
const unreachable = [labRange, "0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3"];

/** Does nothing for a lab without internet access. The switch must exist. Idempotent. */
export async function connectInternet(lab: LabState): Promise<void> {
  const gateway = gatewayOf(lab);
  if (gateway === undefined) return;
  const namespace = switchNamespace(lab);
  const { stdout } = await execute("ip", ["-n", namespace, "link", "show", "dev", port]);
  if (isDaemonRunning(lab, "internet") && stdout.includes(" master ")) return;
  const path = `/run/netns/${namespace}`;
  await run("nsenter", [`--net=${path}`, "nft", "-f", "-"], { input: compileFilter(gateway.subnet) });
  const flags = [`--cidr=${gateway.subnet}`, "--disable-host-loopback", `--ready-fd=${readyFd}`];
  await startDaemon(lab, "internet", ["slirp4netns", ...flags, "--netns-type=path", path, port]).catch(
    (cause: unknown) => {
      throw new Error(`failed to connect the lab to the internet: ${errorMessage(cause)}`, { cause });
    },
  );
  await run("ip", ["-n", namespace, "link", "set", "dev", port, "master", machineBridge(lab), "up"]);
}

export function disconnectInternet(lab: LabState): Promise<void> {
  return stopDaemon(lab, "internet");
}

function compileFilter(subnet: string): string {
  return `add table bridge internet
delete table bridge internet
table bridge internet {
  chain forward {
    type filter hook forward priority 0; policy accept;
    oifname "${port}" ip daddr ${subnet} accept
    oifname "${port}" ip daddr { ${unreachable.join(", ")} } drop
  }
}
`;
}
