/**
 * Adds routes that answer ACME HTTP-01 challenges to the ingress routing table being built (`Draft`), for the hostnames
 * that request a certificate. The response consists of the token and the account's thumbprint (RFC 8555, section 8.1),
 * so every node can respond without knowing about the order.
 */
import { dnsSubdomainErrors } from "#kube/kinds/names.ts";
import { httpPort } from "../names.ts";
import type { DesiredCertificate, Draft } from "./draft.ts";
import { challengePath } from "./patterns.ts";
import { namespaceOf, Problem } from "./view.ts";

/** Returns one desired certificate per Secret, if challenges can validate all of its hostnames. */
export function serveChallenges(draft: Draft): DesiredCertificate[] {
  const bySecret = Map.groupBy(
    draft.desiredCertificates,
    ({ owner, secretName }) => `${namespaceOf(owner)}/${secretName}`,
  );
  const desired = [...bySecret.values()].flatMap((group) => {
    const hostnames = [...new Set(group.flatMap((each) => each.hostnames))].sort();
    const { owner, secretName } = group[0]!;
    if (dnsSubdomainErrors(secretName).length > 0) {
      draft.warn(owner, new Problem("AcmeFailed", "the name of the certificate's Secret is not valid"));
      return [];
    }
    // The proxies can pass a challenge for any hostname, so a namespace could otherwise obtain a key for another's
    // host.
    if (!hostnames.every((each) => draft.checkTlsOwnership(owner, each))) return [];
    if (hostnames.length > 0 && !hostnames.some((each) => each.includes("*")))
      return [{ owner, secretName, hostnames }];
    draft.warn(
      owner,
      new Problem(
        "AcmeFailed",
        `the certificate for Secret ${secretName} needs at least one hostname, and wildcards are not supported`,
      ),
    );
    return [];
  });
  const thumbprint = desired.length > 0 ? draft.view.acmeThumbprint() : undefined;
  if (thumbprint === undefined) return desired;
  const ports = [...draft.ports.values()].filter(
    ({ port, shownAs: clientPort = port }) => clientPort === httpPort,
  );
  for (const hostname of new Set(desired.flatMap((each) => each.hostnames)))
    for (const { port } of ports)
      draft.addCandidate(port, hostname, {
        path: { type: "prefix", value: challengePath },
        rule: { targets: [{ weight: 1, filters: [{ type: "acmeChallenge", thumbprint }] }] },
      });
  return desired;
}
