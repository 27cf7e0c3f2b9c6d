/** Before a downgrade or a rollback, finds the objects that use what the target release does not understand. */
import type { Client } from "#kube/client/types.ts";
import { describeSkewedApi, isSkewedKind, skewedApis, skewedApisIn } from "#kube/contracts/skewed-apis.ts";
import type { SkewedApi } from "#kube/contracts/skewed-apis.ts";
import { hasReason } from "#lib/base/errors.ts";
import { releaseSupports } from "#lib/base/old-releases.ts";
import { abbreviate } from "./plan.ts";
import type { Plan } from "./plan.ts";

const pageSize = 500;

/** With `node`, checks only that node's pods, which a worker may list. Rejects if a list fails. */
export async function checkSkewedObjects(
  client: Client,
  version: string,
  node?: string,
): Promise<Pick<Plan, "risks" | "notes">> {
  const users = new Map<SkewedApi, string[]>();
  const resources = new Map(skewedApis.map((api) => [api.plural, api]));
  for (const resource of releaseSupports(version, "kubernetes137") ? [] : resources.values()) {
    if (node !== undefined && resource.plural !== "pods") continue;
    // The cluster deletes these requests itself, and their pods are reported.
    if (resource.plural === "podcertificaterequests") continue;
    const selection = node === undefined ? {} : { fieldSelector: `spec.nodeName=${node}` };
    for (let token: string | undefined = ""; token !== undefined;) {
      const page: Awaited<ReturnType<Client["list"]>> | undefined = await client
        .list(resource, { ...selection, limit: pageSize, ...(token && { continue: token }) })
        .catch((error: unknown) => {
          // In a mixed cluster, the server may be one that does not know the kind.
          if (hasReason(error, "NotFound") && isSkewedKind(resource)) return undefined;
          throw error;
        });
      for (const object of page?.items ?? []) {
        const name = [resource.plural, object.metadata.namespace, object.metadata.name]
          .filter(Boolean)
          .join("/");
        for (const api of skewedApisIn(resource, object)) users.getOrInsert(api, []).push(name);
      }
      token = page?.continue || undefined;
    }
  }
  const findings: Pick<Plan, "risks" | "notes"> = { risks: [], notes: [] };
  for (const [api, names] of users) {
    const use = `${describeSkewedApi(api)}, which is used by ${abbreviate(names)}`;
    if (api.isOptional) findings.notes.push(`by default, ${version} does not allow ${use}`);
    else
      findings.risks.push(`${version} does not support ${use}: change or delete them first, or use --force`);
  }
  return findings;
}
