/**
 * ValidatingAdmissionPolicies about one ConfigMap. A case is the expression of a validation, or in braces the
 * policy's spec as YAML. Noted is why the policy is refused, or what it says of the ConfigMap.
 */
import { parse } from "yaml";
import type { JsonClient } from "#api/server.test-suite.ts";
import { until } from "#base/until.test-suite.ts";
import { causesOf, newName, note } from "./asking.ts";
import type { Case } from "./asking.ts";

const apiVersion = "admissionregistration.k8s.io/v1";
const policies = `/apis/${apiVersion}/validatingadmissionpolicies`;
const bindings = `/apis/${apiVersion}/validatingadmissionpolicybindings`;

export async function judgePolicies(send: JsonClient, cases: readonly Case[]): Promise<void> {
  const bound = new Map<string, Case>();
  const tryOut = (policy: string) =>
    send("POST", "/api/v1/namespaces/default/configmaps?dryRun=All", {
      metadata: { name: "a", labels: { policy }, finalizers: ["example.com/a"], generation: 3 },
      data: { text: "text", namespace: "n", "a-b": "c", long: "a".repeat(9_000) },
      immutable: true,
    });
  try {
    // Once the last is in force, all are.
    for (const each of [...cases, { asked: "false", said: [] }]) {
      const name = newName();
      if (await bind(send, name, each)) bound.set(name, each);
    }
    await until(
      async () => (await tryOut([...bound.keys()].at(-1) ?? "")).status !== 201,
      "the policies to be in force",
    );
    for (const [name, each] of bound) {
      const { status, body } = await tryOut(name);
      note(
        each,
        status === 201 ? "admitted" : `${status} ${body.message.replace(/^.*? denied request: /, "")}`,
      );
    }
  } finally {
    for (const name of bound.keys())
      for (const path of [bindings, policies]) await send("DELETE", `${path}/${name}`);
  }
}

async function bind(send: JsonClient, name: string, each: Case): Promise<boolean> {
  const given = each.asked.startsWith("{")
    ? parse(each.asked)
    : { validations: [{ expression: each.asked }] };
  const matchConstraints = {
    resourceRules: [
      { apiGroups: [""], apiVersions: ["v1"], operations: ["CREATE"], resources: ["configmaps"] },
    ],
    objectSelector: { matchLabels: { policy: name } },
  };
  const spec = { matchConstraints, validations: [{ expression: "false" }], ...given };
  const refusals = causesOf(
    await send("POST", policies, { apiVersion, kind: "ValidatingAdmissionPolicy", metadata: { name }, spec }),
  );
  for (const { field, message } of refusals) note(each, `${field}: ${message}`);
  if (refusals.length > 0) return false;
  const paramRef = spec.paramKind && { name: "default", parameterNotFoundAction: "Deny" };
  await send("POST", bindings, {
    apiVersion,
    kind: "ValidatingAdmissionPolicyBinding",
    metadata: { name },
    spec: { policyName: name, validationActions: ["Deny"], paramRef },
  });
  return true;
}
