/** Bootstraps a new node: creates a cluster, or joins one with a one-time or a pre-shared token. */
import { setTimeout as delay } from "node:timers/promises";
import { joinHostPort } from "#lib/base/host-port.ts";
import type { NewNode } from "#cluster/membership/join.ts";
import { createCluster, joinVerifiedCluster } from "#cluster/membership/join.ts";
import { inPrimaryFamily } from "#cluster/state/ranges.ts";
import { joinBySharedToken, previewSharedJoin } from "#cluster/membership/shared-join.ts";
import type { JoinUrl } from "#cluster/membership/chosen-token.ts";
import type { NodeRole } from "#cluster/state/token.ts";
import { readToken } from "#ops/config/input-files.ts";
import { defaultTimeoutSeconds, settings as declared } from "#ops/config/settings.ts";
import type { SettingsInput } from "#ops/config/sources.ts";
import { familiesIn, familyOf } from "#kube/kinds/ip-families.ts";
import { readHostNetwork, withoutPodNetworks } from "#network/overlay/host-networks.ts";
import { rangeWarnings } from "./host-ranges.ts";
import { describeRanges, newClusterSettings } from "./new-cluster.ts";
import { newNode } from "./settings-input.ts";
import type { SetupContext } from "./group.ts";
import { mtuProblem } from "./groups/mtu.ts";
import { joinAddress } from "./join-address.ts";

export interface Bootstrap {
  node: NewNode;
  role: NodeRole;
  /** A joining node learns this setting only from the join response. */
  cni?: string | undefined;
  /** The API servers to join. Empty if the node creates a cluster. */
  endpoints: readonly string[];
  /** What the user should know about a new cluster's address ranges. */
  notes?: string[];
  /** Rejects if another machine has an address that the new cluster would take. */
  checkAddresses?(): Promise<void>;
  /** Makes the checks of `create` that need the cluster, and changes nothing. */
  preview?(): Promise<void>;
  /** Writes the node's keys and identity. */
  create(report: (detail: string) => void): Promise<unknown>;
}

/** Changes nothing. Throws if the settings conflict. */
export function planBootstrap(
  input: SettingsInput,
  setup: SetupContext & { isSourceRunning?: boolean },
  joinToken?: JoinUrl,
): Bootstrap {
  const { all, originOf } = input;
  const { role = declared.role.default, join = [] } = all;
  const { version } = setup.context;
  const node = newNode(setup.dataDir, all);
  const joiner: NewNode = {
    ...node,
    warn: setup.warn,
    addressTowards: (endpoint) => joinAddress(node, endpoint),
  };
  if (joinToken !== undefined)
    return {
      node,
      role,
      endpoints: [joinToken.endpoint],
      create: async () => joinVerifiedCluster(joiner, await joinToken.verify(), role, version),
    };
  if (join.length === 0) {
    if (role !== "control-plane")
      throw new Error(
        `${originOf("role")} is ${role}, which cannot create a cluster: list a control-plane node in "join"`,
      );
    const initial = { podFailover: all["pod-failover"] };
    const host = setup.isSourceRunning === true ? withoutPodNetworks(readHostNetwork()) : readHostNetwork();
    const settings = newClusterSettings(all, node.address, host);
    const firstNode = inPrimaryFamily(node, settings);
    const second = all["second-address"];
    if (second !== undefined && familyOf(second) !== familiesIn(settings.serviceCidr)[1])
      throw new Error(
        `${originOf("second-address")} is ${second}, but ${familyOf(second)} is not the second entry of ip-families`,
      );
    const problem = mtuProblem(all.mtu, settings);
    if (problem !== undefined) throw new Error(`${originOf("mtu")} is invalid: ${problem}`);
    const checkAddresses = async (): Promise<void> => {
      const { "api-address": address = "off" } = all;
      if (address !== "off")
        await (await import("./addresses/api-address.ts")).validateApiAddress(address, settings);
    };
    return {
      node: firstNode,
      role,
      cni: settings.cni,
      endpoints: [],
      notes:
        setup.isSourceRunning === true
          ? []
          : [
              ...describeRanges(all, settings, host),
              ...rangeWarnings({ role, address: firstNode.address, settings }),
            ],
      checkAddresses,
      create: () => createCluster(firstNode, settings, initial),
    };
  }
  const endpoints = join.filter(
    (each) =>
      ![node.address, node.otherAddress, node.name].some(
        (host) => host !== undefined && each === joinHostPort(host, node.ports.api),
      ),
  );
  if (endpoints.length === 0)
    throw new Error(`${originOf("join")} lists only this host: omit "join" on the first node of a cluster`);
  const file = (role === "worker" && all["worker-token-file"]) || all["token-file"];
  if (file === undefined)
    throw new Error(`${originOf("join")} needs token-file, with the cluster's pre-shared token`);
  const token = readToken(file, setup.warn);
  const seconds = all.timeout ?? defaultTimeoutSeconds.join;
  const joining = { node: joiner, role, version, token, endpoints };
  return {
    node,
    role,
    endpoints,
    preview: () =>
      previewSharedJoin(joining, (reason) =>
        setup.warn(`the join is not checked, and would be retried for up to ${seconds} s: ${reason}`),
      ),
    create: (report) => joinBySharedToken({ ...joining, pause: createRetryDelay(seconds, report) }),
  };
}

export async function bootstrapNode(bootstrap: Bootstrap, { context, dataDir }: SetupContext): Promise<void> {
  const { node, role, endpoints } = bootstrap;
  const [title, outcome] =
    endpoints.length === 0
      ? ["keys and identity", `created in ${dataDir}`]
      : [`joining the cluster at ${endpoints.join(", ")}`, `admitted as ${role} "${node.name}"`];
  await context.progress.step(title, async (report) => {
    await bootstrap.create(report);
    return outcome;
  });
}

/** Waits up to a second between join attempts, with jitter so that hosts that booted together do not retry together. */
export function createRetryDelay(
  seconds: number,
  report: (detail: string) => void,
): (reason: string) => Promise<void> {
  const deadlineMs = performance.now() + seconds * 1000;
  const reported = new Set<string>();
  return async (reason) => {
    if (performance.now() > deadlineMs) throw new Error(`failed to join within ${seconds} s: ${reason}`);
    if (!reported.has(reason)) report(`retrying for up to ${seconds} s: ${reason}`);
    reported.add(reason);
    await delay(500 + Math.random() * 500);
  };
}
