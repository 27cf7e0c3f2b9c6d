/** The default audit policy. It records who read or changed Secrets and RBAC objects, but never their content. */
import { serverUser } from "#apiserver/auth/authenticate.ts";
import type { RequestInfo } from "#apiserver/auth/request-info.ts";
import type { HttpUser } from "#lib/base/http.ts";
import { settingsName, settingsNamespace } from "#kube/contracts/settings.ts";
import type { Policy } from "./policy.ts";

const reads = ["get", "list", "watch"];

export const defaultPolicy: Policy = {
  omitStages: ["RequestReceived"],
  rules: [
    // Skip the cluster's routine requests, which would keep an idle node's disk busy.
    { level: "None", users: [serverUser.name] },
    { level: "None", users: ["system:trivet"], verbs: reads },
    { level: "None", userGroups: ["system:nodes"], verbs: reads },
    { level: "Metadata", resources: [{ resources: ["secrets"] }, { group: "rbac.authorization.k8s.io" }] },
    // A backup contains all Secrets.
    { level: "Metadata", nonResourceURLs: ["/trivet/v1/backup"] },
    { level: "Metadata", verbs: ["post", "delete"], nonResourceURLs: ["/trivet/v1/users"] },
    // Record the request that turns this policy off.
    {
      level: "Metadata",
      verbs: ["update", "patch", "delete"],
      namespaces: [settingsNamespace],
      resources: [{ resources: ["configmaps"], resourceNames: [settingsName] }],
    },
  ],
};

/** Whether `history` and the dashboard should name the request's user. Routine writes would crowd out the others. */
export function isAuthoredWrite(
  { isResource, verb, resource, subresource }: RequestInfo,
  user: HttpUser,
): boolean {
  if (!isResource || reads.includes(verb)) return false;
  if (subresource === "status" || resource === "leases" || resource === "events") return false;
  return (
    user.name !== serverUser.name && user.name !== "system:trivet" && !user.groups.includes("system:nodes")
  );
}
