/** Checks that what is served was authorized. e2e/compat/upstream-routes.test.ts sends these requests to kube-apiserver too. */
import assert from "node:assert/strict";
import { test } from "node:test";
import tls from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { HttpUser } from "#lib/base/http.ts";
import { hostAddress as address } from "#lib/testing/host-address.test-support.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import { remoteGroup } from "./backends.test-support.ts";
import type { Access } from "./backends.test-support.ts";
import { administrator, users } from "./objects.test-support.ts";
import { startObservedServer } from "./observed-server.test-support.ts";
import type { Outcome } from "./observed-server.test-support.ts";
import { describe, generateRequests } from "./requests.test-support.ts";
import type { GeneratedRequest } from "./requests.test-support.ts";

// Every relayed upgrade has its own TLS handshake, and the post-quantum key exchange would double its cost.
tls.DEFAULT_ECDH_CURVE = "X25519";

test(
  "no request returns, changes or dials anything that a SubjectAccessReview for the real target denies",
  { skip: address === undefined && needs.address },
  async (t) => {
    const { send, resources, observe, close } = await startObservedServer(address!);
    t.after(close);
    const reviews = new Map<string, boolean>();
    async function isAllowed({ name: user, groups }: HttpUser, resourceAttributes: Access): Promise<boolean> {
      const review = { spec: { user, groups, resourceAttributes } };
      const key = JSON.stringify(review);
      const path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
      if (!reviews.has(key)) reviews.set(key, (await send("POST", path, review)).body.status.allowed);
      return reviews.get(key)!;
    }
    const unreached = new Set(
      resources.flatMap(({ root, plural, subresources }) =>
        ["", ...Object.keys(subresources)].map((each) => `${root}/${plural}/${each}`),
      ),
    );
    const violations: string[] = [];
    const permitted = new Set<string>();
    // Most requests are refused with an error whose stack nobody reads.
    Error.stackTraceLimit = 0;
    for (const request of generateRequests(resources)) {
      const { resource, subresource } = request;
      const { status, effects: possible } = await observe(request, administrator);
      if (status !== 404 && status !== 405)
        unreached.delete(`${resource.root}/${resource.plural}/${subresource}`);
      if (request.spelling === "plain" && (await observe(request, undefined)).status !== 401)
        violations.push(`an invalid token: ${describe(request)} is not refused with 401`);
      // What does nothing for an administrator does nothing for anyone.
      if (possible.length === 0) continue;
      for (const [who, user] of Object.entries(users)) {
        const { effects, admitted } = await observe(request, user);
        for (const { effect, ...access } of effects) {
          const about = (): string => `${who}: ${describe(request)} ${effect} ${JSON.stringify(access)}`;
          if (await isAllowed(user, inOwnNamespace(access, request))) permitted.add(`${who} ${effect}`);
          else violations.push(`${about()} without permission`);
          if (effect !== "returned" && !isAdmitted(access, admitted))
            violations.push(`${about()} after admission of ${JSON.stringify(admitted)}`);
        }
      }
    }
    assert.deepEqual(violations.slice(0, 20), [], `${violations.length} violations`);
    // As in upstream, a path to one of these objects counts as a path into a namespace.
    const twins = "/apis/twin.example.com/v1/namespaces";
    assert.deepEqual([...unreached].sort(), [`${twins}/scale`, `${twins}/status`]);
    for (const effect of ["returned", "changed", "dialled"])
      for (const who of ["a namespace administrator", "a ServiceAccount"])
        assert.ok(permitted.has(`${who} ${effect}`), `${who} ${effect}`);
    for (const who of ["a user with one API group", "a viewer", "a node"])
      assert.ok(permitted.has(`${who} returned`), who);
  },
);

/** Roles in a namespace also apply to a request that names the Namespace itself. */
function inOwnNamespace(access: Access, request: GeneratedRequest): Access {
  const isNamespace = access.group === "" && access.resource === "namespaces";
  return isNamespace && request.name !== "" ? { ...access, namespace: access.name } : access;
}

/** Logs need no admission, and an aggregated server has its own. */
function isAdmitted({ group, resource, subresource, namespace }: Access, admitted: Outcome["admitted"]) {
  if (subresource === "log" || group === remoteGroup) return true;
  return isDeepStrictEqual(admitted, { group, resource, subresource, namespace });
}
