/**
 * Enforces NetworkPolicies on this node. Pods and Namespaces are watched cluster-wide only after the first policy
 * appears, so a cluster without policies has no overhead. Only the pod fields that policies use are cached.
 */
import type { Clock, Logger } from "#lib/base/ports.ts";
import { createInformer } from "#kube/client/informer.ts";
import type { IndexedInformer } from "#kube/client/informer.ts";
import { objectKey } from "#kube/client/object-store.ts";
import { BurstTrigger } from "#lib/async/burst-trigger.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { Client, Informer } from "#kube/client/types.ts";
import { servingPorts } from "#kube/kinds/core/host-ports.ts";
import { type IpFamily, ipFamilies, nthAddressInCidr } from "#kube/kinds/ip-families.ts";
import { attemptAll, nft } from "#network/kernel/tools.ts";
import type { Runner } from "#network/kernel/tools.ts";
import { networkConditions } from "#kube/contracts/conditions.ts";
import * as resources from "#kube/kinds/resources.ts";
import { AliasWatch } from "./alias-watch.ts";
import { compileIPv6Ban, compilePolicies, policyTable, selects } from "./compile-policies.ts";
import type { PolicyNode } from "./compile-policies.ts";
import type { DnsAccess } from "./dns-access.ts";
import { activeAddressesOf, checkDnsClient } from "./dns-clients.ts";
import { hasTable, isolateAddresses } from "./isolated-addresses.ts";
import { PolicyRecord } from "./policy-record.ts";
import { compileOverlay } from "#network/overlay/compile-overlay.ts";
import { type populatedTableHandle, listTables } from "#network/kernel/nftables.ts";
import { oldestFirst } from "#network/state/objects.ts";
import type { Namespace, NetworkPolicy, Node, Pod } from "#network/state/objects.ts";
import { ProblemReporter } from "#network/state/problem-reporter.ts";
import { Quarantine, summarizeNftError } from "#network/nftables/quarantine.ts";
import { renderRuleset } from "#network/nftables/ruleset.ts";
import { RulesetApplier, removeTable } from "#network/nftables/ruleset-applier.ts";
import { labelKeysOf } from "./pod-view.ts";
import type { RemotePods } from "./pod-view.ts";
import { SandboxAddresses } from "./sandbox-addresses.ts";
import { kernelHasIPv6 } from "#network/kernel/sysctls.ts";
import { resolvesWithin } from "#lib/async/wait.ts";

export interface PoliciesOptions {
  client: Client;
  node: Omit<PolicyNode, "family"> & { nodeIP: string; families: readonly IpFamily[]; clusterCidr: string };
  nodes: Informer<Node>;
  /** The directory of policy-record.ts. */
  recordDir: string;
  dnsAccess?: DnsAccess | undefined;
  clock: Clock;
  logger: Logger;
  run: Runner;
  readHandle?: typeof populatedTableHandle;
}

/** The timeout is short, because the pod cannot be stopped while it waits. The kubelet retries. */
const protectTimeoutMs = 5_000;
/** A restart should not interrupt what the aliases allow, but no policy may go unenforced because they are unknown. */
const aliasTimeoutMs = 2_000;

export class PolicyController {
  readonly #options: PoliciesOptions;
  readonly #tables: { family: IpFamily; applier: RulesetApplier; quarantine: Quarantine }[];
  readonly #policies: Informer<NetworkPolicy>;
  readonly #reporter: ProblemReporter;
  readonly #reconciler: Reconciler;
  readonly #burst: BurstTrigger;
  readonly #changed = new Set<string>();
  readonly #sandboxes: SandboxAddresses;
  readonly #record: PolicyRecord;
  /** The addresses of the static pods that are isolated because the policies are unknown. */
  readonly #heldIPs = new Set<string>();
  #rejected: ReadonlyMap<string, string> = new Map();
  readonly #trigger = () => this.#reconciler.trigger();
  /** Undefined until the first policy is seen. */
  #informers:
    | { pods: IndexedInformer<Pod>; namespaces: Informer<Namespace>; aliases: AliasWatch }
    | undefined;
  #aliasWait: Promise<unknown> | undefined;
  /** Settled by the next sync that reads the pods. */
  #nextSync: PromiseWithResolvers<void> | undefined;

  constructor(options: PoliciesOptions) {
    const { client, clock, logger, node, run } = options;
    this.#options = options;
    this.#tables = ipFamilies
      .filter((family) => node.families.includes(family) || (family === "IPv6" && kernelHasIPv6()))
      .map((family) => ({
        family,
        applier: new RulesetApplier(run, logger, options.readHandle),
        quarantine: new Quarantine(run, clock),
      }));
    this.#record = new PolicyRecord(options.recordDir, logger);
    this.#sandboxes = new SandboxAddresses(this.#record.staticPods());
    this.#policies = createInformer({ client, clock, logger, resource: resources.networkPolicies });
    const kind = { apiVersion: "networking.k8s.io/v1", kind: "NetworkPolicy", informer: this.#policies };
    this.#reporter = new ProblemReporter(networkConditions.policies, kind, options);
    const loop = { name: "syncing NetworkPolicies", clock, logger, coalesceMs: 20, resyncMs: 30_000 };
    this.#reconciler = new Reconciler(loop, () => this.#sync());
    this.#burst = new BurstTrigger(clock, this.#trigger);
    this.#policies.onChange((policy, old) => {
      const key = objectKey((policy ?? old)!);
      this.#changed.add(key);
      this.#informers ??= this.#watchPeers();
      this.#burst.trigger(key);
    });
    this.#policies.whenSynced().then(this.#trigger, () => {});
  }

  get hasPolicies(): boolean {
    return this.#policies.list().length > 0;
  }

  /**
   * Call it for each new sandbox in the pod network. Resolves when the pod's containers may start: no policy selects
   * the pod, or its rules are applied. A static pod must run without the API. While the policies are unknown, it
   * therefore starts in isolation, unless its namespace had no policy when they were last known.
   */
  async protect(pod: Pod, { ips, isStatic }: { ips: readonly string[]; isStatic: boolean }): Promise<void> {
    const { clock, logger, dnsAccess } = this.#options;
    const areKnown =
      this.#policies.synced || (await resolvesWithin(this.#policies.whenSynced(), protectTimeoutMs, clock));
    this.#sandboxes.release(ips);
    if (isStatic || (areKnown && this.#informers !== undefined)) this.#sandboxes.add(trimPod(pod), ips);
    this.#record.setStaticPods(this.#sandboxes.staticPods());
    if (!areKnown && !isStatic) throw protectionError("the node has not yet read them from the API server");
    if (areKnown && this.#informers === undefined) return;
    this.#trigger();
    dnsAccess?.forgetKernelState();
    const { namespace } = pod.metadata;
    const needsRules = areKnown
      ? this.#policies.list(namespace).some((policy) => selects(policy, pod))
      : this.#record.mayHavePolicies(namespace);
    if (!needsRules) return;
    if (ips.length === 0) throw protectionError("the sandbox has no IP address");
    if (!areKnown) {
      logger.warn("isolating a static pod until NetworkPolicies are known", { pod: objectKey(pod) });
      for (const ip of ips) this.#heldIPs.add(ip);
    }
    this.#nextSync ??= Promise.withResolvers();
    if (!(await resolvesWithin(this.#nextSync.promise, protectTimeoutMs, clock)))
      throw protectionError("timed out waiting for the rules");
    dnsAccess?.forgetKernelState();
  }

  /** Writes the rules again if another process has removed them. */
  repair(): void {
    const isHeldLost =
      this.#heldIPs.size > 0 &&
      !this.#options.node.families.every((family) => hasTable(this.#options, family));
    if (isHeldLost || this.#tables.some(({ applier }) => applier.isLost())) this.#trigger();
  }

  async close(): Promise<void> {
    this.#policies.stop();
    this.#informers?.pods.stop();
    this.#informers?.namespaces.stop();
    this.#informers?.aliases.stop();
    this.#burst.cancel();
    await this.#reconciler.close();
    await this.#reporter.close();
  }

  #watchPeers() {
    const { client, clock, logger, node } = this.#options;
    const common = { client, clock, logger };
    const indexes = {
      label: labelKeysOf,
      address: activeAddressesOf,
      local: ({ spec }: Pod) => (spec?.nodeName === node.name ? [node.name] : []),
    };
    const pods = createInformer<Pod>({ ...common, resource: resources.pods, transform: trimPod, indexes });
    const namespaces = createInformer<Namespace>({ ...common, resource: resources.namespaces });
    pods.onChange((pod, old) => {
      if (old !== undefined && old.metadata.uid !== pod?.metadata.uid) this.#sandboxes.remove(old);
      if (JSON.stringify(pod && policyFields(pod)) !== JSON.stringify(old && policyFields(old)))
        this.#burst.trigger(objectKey((pod ?? old)!));
    });
    namespaces.onChange((namespace, old) => this.#burst.trigger(objectKey((namespace ?? old)!)));
    // This rejects only if the informers are stopped first.
    Promise.all([pods.whenSynced(), namespaces.whenSynced()]).then(this.#trigger, () => {});
    return { pods, namespaces, aliases: new AliasWatch(this.#options, this.#trigger) };
  }

  async #sync(): Promise<void> {
    const { node, run, clock, dnsAccess } = this.#options;
    if (!this.#policies.synced) return this.#isolateHeld();
    this.#record.setNamespaces(this.#policies.list().map(({ metadata }) => metadata.namespace));
    this.#record.setStaticPods(this.#sandboxes.staticPods());
    if (this.#informers === undefined) {
      dnsAccess?.follow(() => true);
      this.#heldIPs.clear();
      this.#nextSync?.resolve();
      this.#nextSync = undefined;
      // The last policy may have been deleted while this node was down.
      const policyTables = ipFamilies.map(policyTable);
      for (const { table } of listTables()) if (policyTables.includes(table)) await removeTable(run, table);
      return this.#reporter.applied(new Map());
    }
    const { pods, namespaces, aliases } = this.#informers;
    if (!pods.synced || !namespaces.synced) return;
    dnsAccess?.follow((address) => this.#checkDnsClient(address));
    await (this.#aliasWait ??= resolvesWithin(aliases.whenSynced(), aliasTimeoutMs, clock));
    const aliasTargets = aliases.targets();
    for (const key of this.#changed) for (const { quarantine } of this.#tables) quarantine.release(key);
    this.#changed.clear();
    const localPods = this.#sandboxes.merge(pods.byIndex("local", node.name));
    const objects = [this.#policies.list(), localPods, namespaces.list()] as const;
    const hasUnusedAddress = this.#sandboxes.unusedAddressTest();
    const remotePods: RemotePods = {
      namespaces: objects[2].map(({ metadata }) => metadata.name),
      list: (namespace, key) => (key === undefined ? pods.list(namespace) : pods.byIndex("label", key)),
      includes: (pod) => pod.spec?.nodeName !== node.name && hasUnusedAddress(pod),
    };
    const waiters = this.#nextSync;
    this.#nextSync = undefined;
    const rejected = new Map<string, string>();
    const writes = this.#tables.map(({ family, ...table }) => async () => {
      if (!node.families.includes(family)) await table.applier.apply(compileIPv6Ban(objects[0].length > 0));
      else
        for (const each of await applyPolicies(table, objects, { ...node, family, aliasTargets, remotePods }))
          rejected.set(...each);
    });
    await attemptAll(writes).catch((error: unknown) => {
      waiters?.reject(protectionError(`nftables rejected the rules: ${summarizeNftError(error)}`));
      this.#reporter.failed(error);
    });
    waiters?.resolve();
    this.#heldIPs.clear();
    this.#rejected = rejected;
    this.#reporter.applied(rejected);
  }

  async #isolateHeld(): Promise<void> {
    const { node, run } = this.#options;
    if (this.#heldIPs.size === 0) return;
    const [waiters, ips] = [this.#nextSync, [...this.#heldIPs]];
    this.#nextSync = undefined;
    try {
      for (const { family } of this.#tables)
        if (node.families.includes(family)) await isolateAddresses(this.#options, { ...node, family }, ips);
        else await nft(run, renderRuleset(compileIPv6Ban(true)));
    } catch (error) {
      waiters?.reject(protectionError(`nftables rejected the rules: ${summarizeNftError(error)}`));
      throw error;
    }
    waiters?.resolve();
  }

  #checkDnsClient(client: string): boolean | undefined {
    const { node, nodes } = this.#options;
    const { pods, namespaces } = this.#informers!;
    return checkDnsClient(client, {
      policies: (namespace) => this.#policies.list(namespace),
      rejected: this.#rejected,
      podsAt: (address) =>
        this.#sandboxes.merge([...pods.byIndex("local", node.name), ...pods.byIndex("address", address)]),
      isNodeAddress(address) {
        const { blocks = [], peers = [] } = compileOverlay(nodes.list(), node) ?? {};
        return (
          blocks[0]?.gatewayIP === address ||
          [...blocks, ...peers].some(({ tunnelIP }) => tunnelIP === address)
        );
      },
      dns: {
        addresses: [...node.ownServiceIPs, nthAddressInCidr(node.clusterCidr, 1)],
        namespaceLabels: namespaces.get("kube-system")?.metadata.labels,
      },
    });
  }
}

/** Resolves with the policies that fail closed. */
export function applyPolicies(
  { applier, quarantine }: { applier: RulesetApplier; quarantine: Quarantine },
  objects: readonly [readonly NetworkPolicy[], readonly Pod[], readonly Namespace[]],
  node: PolicyNode,
): Promise<Map<string, string>> {
  return quarantine.apply({
    async apply(quarantined) {
      const ruleset = compilePolicies(...objects, node, (key) => quarantined.get(key));
      await applier.apply(ruleset);
      return ruleset.rejected;
    },
    keys: () => objects[0].toSorted(oldestFirst).map(objectKey),
    compile(keys) {
      const included = new Set(keys);
      return compilePolicies(...objects, node, (key) => (included.has(key) ? undefined : "not checked"));
    },
  });
}

function protectionError(cause: string): Error {
  return new Error(`failed to apply NetworkPolicies: ${cause}`);
}

function policyFields({ metadata, spec, status }: Pod): unknown[] {
  return [metadata.labels, spec?.nodeName, status?.phase, status?.podIP, status?.podIPs];
}

function trimPod({ metadata, spec, status }: Pod): Pod {
  const { name, namespace, uid, resourceVersion, labels } = metadata;
  return {
    metadata: { name, namespace, uid, resourceVersion, labels },
    spec: {
      nodeName: spec?.nodeName,
      hostNetwork: spec?.hostNetwork,
      // A policy's port name may refer to any container, so one stands for all.
      containers: [{ name: "", ports: spec && servingPorts(spec) }],
    },
    status: { phase: status?.phase, podIP: status?.podIP, podIPs: status?.podIPs },
  } as Pod;
}
