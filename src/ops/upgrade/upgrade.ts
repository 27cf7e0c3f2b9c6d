/**
 * Runs an upgrade: takes the locks, checks the plan, stages the release and runs its checks, backs up, restarts the nodes,
 * and finalizes. A run may be interrupted at any point, and the next run resumes it.
 */
import { randomUUID } from "node:crypto";
import { createReadStream, statSync } from "node:fs";
import * as v from "valibot";
import { systemClock } from "#lib/async/system-clock.ts";
import { explainTooOld, isTooOld } from "#lib/base/old-releases.ts";
import { version as ownVersion } from "#lib/base/version.ts";
import { StatusError, toError } from "#lib/base/errors.ts";
import { validate } from "#lib/base/validate.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { readManifest } from "#release/manifest.ts";
import { ReleaseStore } from "#release/release-store.ts";
import { readInstalledKeys } from "#release/signature.ts";
import { ownTree } from "#release/tree.ts";
import { takeLocalBackup } from "#ops/backup/take.ts";
import { routeName, stateSecret } from "#ops/backup/addresses.ts";
import { policySchema } from "#ops/backup/policy.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { secrets } from "#kube/kinds/resources.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { requireNotPaused } from "#ops/service/pause-mark.ts";
import { emptyClusterView, openClusterView } from "./cluster-view.ts";
import { readLocalReleases } from "./local-node.ts";
import { localSteps } from "./local-steps.ts";
import { UpgradeLock } from "./lock.ts";
import type { NodesState } from "./lock.ts";
import { describeRisks, planUpgrade } from "./plan.ts";
import type { Plan } from "./plan.ts";
import { recoveryMs } from "./polling.ts";
import { acquireLock } from "./process-lock.ts";
import { rollOut } from "./rollout.ts";
import type { Rollout } from "./rollout.ts";
import { resolveRelease, releaseFromTarget } from "./source.ts";
import type { ResolvedRelease } from "./source.ts";
import { inspectNodes } from "./inspect-nodes.ts";
import type { InspectedNode } from "./inspect-nodes.ts";
import type { Findings } from "./steps.ts";
import { withNodeApiClient } from "./node-api-client.ts";

interface UpgradeOptions extends Pick<Rollout, "timeoutMs" | "isForced" | "step"> {
  launcher: string;
  dataDir: string;
  isCluster: boolean;
  isDryRun: boolean;
  allowsUnsigned: boolean;
  /** Shows the findings of the new release that do not block the upgrade. */
  report: (findings: Findings) => void;
}

export interface CheckedPlan extends Plan, Pick<Rollout, "unreachable"> {
  version: string;
  /** The local node is first. */
  nodes: InspectedNode[];
  /**
   * The plan's errors, and its risks unless the upgrade is forced. A plan with blockers must not be applied.
   */
  blockers: string[];
}

export type UpgradeResult =
  | { outcome: "upgraded" | "up-to-date" }
  | { outcome: "not-staged"; cause: Error }
  /** `remaining` names the nodes that still run the new version. */
  | { outcome: "rolled-back"; cause: Error; remaining: string[] };

/** Call `resolve`, `check` and `apply` in this order, and `close` in any case. */
export class Upgrade {
  readonly #options: UpgradeOptions;
  readonly #identity: NodeIdentity;
  #view = emptyClusterView;
  #lock: UpgradeLock | undefined;
  #state: NodesState = "untouched";

  constructor(options: UpgradeOptions) {
    this.#options = options;
    const { name, role } = (this.#identity = requireNode(options.dataDir));
    requireNotPaused(options.dataDir);
    if (options.isCluster && role !== "control-plane")
      throw new Error(`${name} is a ${role}: run "trivet upgrade --cluster" on a control-plane node`);
  }

  get state(): NodesState {
    return this.#state;
  }

  /** Takes the node's lock and finds the release. `requested` is a file, a version or "latest", and defaults to this release. */
  async resolve(requested: string | undefined, source: string | undefined): Promise<ResolvedRelease> {
    const releases = new ReleaseStore(this.#options.dataDir);
    await acquireLock(releases, "command");
    if (requested !== undefined)
      return resolveRelease(requested, {
        source: source ?? readManifest(ownTree)?.source,
        downloads: releases.directory,
        currentVersion: ownVersion,
        keys: readInstalledKeys(),
        requiresSignature: !this.#options.allowsUnsigned,
      });
    const { releaseFacts } = await import("./release-facts.ts");
    return releaseFromTarget({ manifest: { version: ownVersion, ...releaseFacts() } });
  }

  /**
   * Takes the cluster's lock before inspecting nodes, so that another upgrade's restarts are not mistaken for failures.
   */
  async check(resolved: ResolvedRelease): Promise<CheckedPlan> {
    const { launcher, dataDir, isCluster, isDryRun, isForced, timeoutMs } = this.#options;
    const { version } = resolved;
    const { running } = readLocalReleases(launcher, dataDir);
    // This comes first, because the files of such a node may not be readable before they are migrated.
    if (isTooOld(running.version)) throw new Error(explainTooOld(this.#identity.name, running.version));
    const local = localSteps(launcher, dataDir, isCluster);
    const { name, notReadyReason } = await local.inspect();
    if (notReadyReason === undefined) this.#view = await openClusterView(dataDir, this.#identity);
    else if (!isForced || isCluster)
      throw new Error(
        `${name} is not Ready (${notReadyReason}): fix the node first, or upgrade only this node with --force`,
      );
    const { admin } = this.#view;
    if (admin) this.#lock = new UpgradeLock(admin.client, systemClock, { version, node: name, isCluster });
    const unfinished = await (isDryRun ? this.#lock?.check() : this.#lock?.acquire());
    const others = admin && isCluster ? await admin.otherNodes() : [];
    const inspectTimeoutMs = unfinished === undefined ? 0 : Math.min(timeoutMs, recoveryMs);
    const inputs = await inspectNodes(this.#view, [local, ...others], resolved, inspectTimeoutMs);
    const plan = planUpgrade(inputs);
    const own = inputs.nodes.find(({ facts }) => facts.name === name && plan.moves.includes(facts));
    if (isDryRun && own !== undefined && plan.errors.length === 0) {
      const { risks, notes } = await this.#stageTemporarily(own);
      plan.risks.push(...risks);
      plan.notes.push(...notes);
    }
    const blockers = [...plan.errors, ...(isForced ? [] : plan.risks)];
    return { ...plan, version, nodes: inputs.nodes, unreachable: inputs.unreachable, blockers };
  }

  /** Rejects if the upgrade can be neither completed nor rolled back. */
  async apply({ version, nodes, unreachable, moves }: CheckedPlan): Promise<UpgradeResult> {
    const upgraded = () => nodes.map(({ facts }) => facts).filter((facts) => facts.version === version);
    const isResumed = upgraded().some(({ previous }) => previous !== undefined);
    this.#state = "unfinished";
    try {
      await this.#stageAndCheck(nodes.filter(({ facts }) => moves.includes(facts)));
      if (moves.length > 0 && !isResumed) await this.#backUp();
    } catch (error) {
      // Finishing would delete the releases that the nodes of the earlier run need for a rollback.
      if (isResumed) throw error;
      await this.#finish(nodes);
      return { outcome: "not-staged", cause: toError(error) };
    }
    const cause = await rollOut({
      ...this.#options,
      nodes,
      unreachable,
      clock: systemClock,
      newId: randomUUID,
      health: () => this.#view.health(),
      confirmLock: async () => this.#lock?.confirm(),
    });
    await this.#finish(nodes);
    if (cause) return { outcome: "rolled-back", cause, remaining: upgraded().map(({ name }) => name) };
    return { outcome: moves.length > 0 || isResumed ? "upgraded" : "up-to-date" };
  }

  /** Never rejects: a lock that cannot be released expires. */
  async unlock(): Promise<void> {
    await this.#lock?.release(this.#state).catch(() => undefined);
  }

  async close(): Promise<void> {
    await this.unlock();
    await this.#view.close?.();
  }

  async #backUp(): Promise<void> {
    const { dataDir } = this.#options;
    if (this.#view.admin === undefined) return;
    await this.#options.step("backup", async () => {
      if (this.#identity.settings.datastore !== undefined) return "none: the datastore is an external etcd";
      const passphrase = await withNodeApiClient(dataDir, this.#identity, ({ client }) =>
        scheduledPassphrase(client),
      );
      const { path } = await takeLocalBackup(dataDir, "before-upgrade", { passphrase });
      return passphrase === undefined ? `${path} with the cluster's keys, unencrypted` : path;
    });
  }

  /** Rejects if the new release finds a risk on any node, unless the upgrade is forced. */
  async #stageAndCheck(nodes: InspectedNode[]): Promise<void> {
    const found: Findings[] = [];
    for (const node of nodes) found.push(await this.#stage(node));
    // All control-plane nodes report the same objects.
    const risks = [...new Set(found.flatMap((each) => each.risks))];
    const notes = [...new Set(found.flatMap((each) => each.notes))];
    const { isForced, report } = this.#options;
    report({ risks: isForced ? risks : [], notes });
    if (risks.length > 0 && !isForced) throw new Error(describeRisks(risks));
  }

  async #stageTemporarily(local: InspectedNode): Promise<Findings> {
    const releases = new ReleaseStore(this.#options.dataDir);
    const before = releases.names();
    return this.#stage(local).finally(() => releases.keepOnly(before));
  }

  async #stage({
    facts,
    steps,
    release,
    target: { package: packageInfo },
  }: InspectedNode): Promise<Findings> {
    let findings!: Findings;
    await this.#options.step(`${facts.name}: staging ${release.version}`, async () => {
      findings = await steps.stage(
        release,
        packageInfo && {
          sizeBytes: statSync(packageInfo.file).size,
          read: () => createReadStream(packageInfo.file),
        },
      );
      return "done";
    });
    return findings;
  }

  async #finish([local, ...others]: InspectedNode[]): Promise<void> {
    await this.#options.step("finishing", async () => {
      // The local node is last, because finishing may remove the files that this process runs from.
      await Promise.all(others.map(({ steps }) => steps.finish()));
      await local?.steps.finish();
      await this.#lock?.release("settled");
      return "done";
    });
    this.#state = "settled";
  }
}

/** Returns the passphrase of scheduled backups, if there is one. */
async function scheduledPassphrase(client: ApiClient): Promise<string | undefined> {
  try {
    // Without a policy, the request would make the node load its backup controller.
    await client.get(secrets, stateSecret.namespace, stateSecret.name);
    const response = await client.getPath(`/trivet/v1/${routeName}`);
    return validate(v.object({ policy: policySchema }), response, "the backup policy").policy.passphrase;
  } catch (error) {
    if (error instanceof StatusError && error.code === 404) return undefined;
    throw error;
  }
}
