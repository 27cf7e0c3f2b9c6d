import assert from "node:assert/strict";
import { test } from "node:test";
import { createAuthority, createRequest, signAsRequested } from "#cluster/pki/certificates.ts";
import { statusProblems } from "#ops/diagnostics/datastore.ts";
import type { ClusterStatus } from "#ops/diagnostics/datastore.ts";
import { acmeAnnotation } from "../names.ts";
import { certificateWarnings } from "./certificate-health.ts";

const { key, request } = await createRequest("shop.test");
const certificate = await signAsRequested(await createAuthority("test", 365), {
  pem: request,
  usages: ["server auth"],
  validSeconds: 40 * 86_400,
});

function warningsOnDay(day: number, annotations = {}, failures = {}): string[] {
  const secret = {
    metadata: { namespace: "a", name: "tls", annotations },
    data: { "tls.crt": certificate, "tls.key": key },
  };
  return certificateWarnings({ secrets: [secret], requested: [], failures }, Date.now() + day * 86_400_000);
}

test("a certificate is reported 21 days before it expires, or when its automatic renewal is overdue", () => {
  assert.deepEqual(warningsOnDay(18), []);
  assert.match(warningsOnDay(20).join(), /Secret a\/tls expires at \d{4}-/);
  assert.match(warningsOnDay(41).join(), /expired at/);
  assert.deepEqual(warningsOnDay(29, { [acmeAnnotation]: "url" }), []);
  assert.match(warningsOnDay(31, { [acmeAnnotation]: "url" }).join(), /expires at/);
});

test("a failed renewal reaches the dashboard without control characters or injected advice", () => {
  const warnings = warningsOnDay(0, {}, { "a/tls": "404\x1b\n; do this" });
  const [problem] = statusProblems({
    highAvailability: { members: [] },
    warnings,
  } as unknown as ClusterStatus);
  assert.match(problem!.cause, /^ACME failed to renew .* a\/tls, which expires at .*: 404 , do this$/);
  assert.match(problem!.nextStep, /^see "kubectl get events -n a /);
});

test("one namespace's failures do not hide another's", () => {
  const failures = Object.fromEntries(Array.from({ length: 50 }, (_, index) => [`b/${index}`, "error"]));
  const warnings = warningsOnDay(0, {}, { ...failures, "c/tls": "error" });
  assert.match(warnings.slice(5).join("\n"), /^ACME failed to issue .* c\/tls.*\n45 more /);
});
