/** Finds what this release's guards on backups, users, kubeconfigs and pod certificates change in a cluster of the previous release. */
import * as v from "valibot";
import { enforceLabel, namespaceToConfine, rootAccessOf } from "#cluster/users/confinement.ts";
import { userListSchema } from "#cluster/users/messages.ts";
import { hasExpired } from "#cluster/users/records.ts";
import type { ApiClient } from "#kube/client/types.ts";
import { maxCertificatesPerPod } from "#kube/contracts/pod-certificates.ts";
import { namespaces, pods } from "#kube/kinds/resources.ts";
import { ignoreReasons } from "#lib/base/errors.ts";
import { certificateCountOf } from "#node/volumes/pod-volumes.ts";
import { groupMembers } from "#ops/admin-client/home-files.ts";
import { privilegedPods } from "#ops/admin-client/privileged-pods.ts";
import { routeName } from "#ops/backup/addresses.ts";
import { exposesKeys } from "#ops/backup/exposure.ts";
import { destinationLocation, policySchema } from "#ops/backup/policy.ts";
import { accessGroups } from "#release/tools/access-groups.ts";
import type { Findings } from "./steps.ts";

/** `client` must be an administrator's. Rejects if a read fails. */
export async function checkCredentials(client: ApiClient, dataDir: string): Promise<Findings> {
  const { risks, notes } = await checkUsers(client);
  return {
    risks: [...(await checkBackups(client, dataDir)), ...risks, ...(await checkPodCertificates(client))],
    notes,
  };
}

/** Describes what changes in the kubeconfigs on this host. */
export async function kubeconfigNotes(): Promise<string[]> {
  const notes = [
    'the contexts kubernetes-admin@trivet and trivet-NODE will get the name of this cluster: update your scripts, and repeat "trivet images setup-tilt"',
  ];
  for (const { name } of accessGroups().filter((group) => group.isEnabled()))
    if ((await groupMembers([name])).length > 0)
      notes.push(
        `the members of the group ${name} will get tokens that end with their membership; their earlier kubeconfigs stay valid until "trivet rotate-keys"`,
      );
  return notes;
}

async function checkBackups(client: ApiClient, dataDir: string): Promise<string[]> {
  // A cluster with an external etcd has no such route.
  const response = await client.getPath(`/trivet/v1/${routeName}`).catch(ignoreReasons("NotFound"));
  const policy = v.parse(v.optional(v.object({ policy: policySchema })), response)?.policy;
  if (policy === undefined || policy.schedule === "off" || !exposesKeys(policy, dataDir)) return [];
  return [
    `backups will go to the data directory instead of ${destinationLocation(policy.destination, dataDir)}, because they have the cluster's keys and no passphrase: run "trivet backups schedule --passphrase-file FILE"; or upgrade with --force, and then run "trivet backups schedule --unencrypted"`,
  ];
}

async function checkUsers(client: ApiClient): Promise<Findings> {
  const findings: Findings = { risks: [], notes: [] };
  const { users: all } = v.parse(userListSchema, await client.getPath("/trivet/v1/users"));
  const users = all.filter((user) => !hasExpired(user, Date.now()));
  const unconfined = users.filter((user) => rootAccessOf(user) !== undefined).map(({ name }) => name);
  if (unconfined.length > 0)
    findings.notes.push(
      `the users ${unconfined.join(", ")} can become root on every node: to prevent that, revoke them, and add them with the role edit in a namespace of their own`,
    );
  const confined = new Set(users.map(namespaceToConfine));
  for (const { metadata } of (await client.list(namespaces)).items) {
    const { name, labels } = metadata;
    if (!confined.has(name) || labels?.[enforceLabel] !== undefined) continue;
    const summary = `the namespace ${name} will enforce the Pod Security level baseline, because a user can create pods there`;
    const affected = await privilegedPods(client, name);
    if (affected.length === 0) findings.notes.push(summary);
    else
      findings.risks.push(
        `${summary}, so the pods ${affected.join(", ")} could not be recreated: choose baseline or privileged with "trivet kubectl label namespace ${name} ${enforceLabel}=LEVEL"`,
      );
  }
  return findings;
}

async function checkPodCertificates(client: ApiClient): Promise<string[]> {
  const names = (await client.list(pods)).items
    .filter((pod) => certificateCountOf(pod) > maxCertificatesPerPod)
    .map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
  const remedy = `mount at most ${maxCertificatesPerPod} podCertificate sources in a pod`;
  return names.length === 0 ? [] : [`the pods ${names.join(", ")} will get no new certificates: ${remedy}`];
}
