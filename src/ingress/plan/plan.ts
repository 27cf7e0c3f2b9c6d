/** The pure core: from the cluster's objects to the proxies' table, and to all that users are told. */
import type { KubeObject } from "#kinds/object.ts";
import { Addresses } from "./addresses.ts";
import { BackendPolicies } from "./backend-tls.ts";
import { Backends } from "./backends.ts";
import { serveChallenges } from "./challenges.ts";
import { Draft } from "./draft.ts";
import type { CertificateWish, Warning } from "./draft.ts";
import { judgeGateways, reportGateway } from "./gateways.ts";
import { ourIngresses } from "./ingress-classes.ts";
import { claimHostnames, serveIngresses } from "./ingresses.ts";
import type { Table } from "./model.ts";
import { serviceOf } from "./own-address.ts";
import { attachRoutes } from "./routes.ts";
import { serviceObjects } from "./service.ts";
import type { Report } from "./status.ts";
import { keyOf } from "./view.ts";
import type { View } from "./view.ts";

export interface Plan {
  table: Table;
  reports: Report[];
  /** Beside those that stand in the reports' conditions. */
  warnings: Warning[];
  wishes: CertificateWish[];
  /** The Services that lead to the proxies, and their EndpointSlices. */
  objects: KubeObject[];
  /** Services that their Gateways no longer need. */
  leftovers: KubeObject[];
  /** Of nodes and of limits, a line each. */
  troubles: string[];
}

export function plan(view: View, { hasProxies = true } = {}): Plan {
  const draft = new Draft(view);
  const addresses = new Addresses(view, hasProxies ? view.list("Node") : []);
  const policies = new BackendPolicies(draft);
  const backends = new Backends(draft, policies);
  const ingresses = ourIngresses(draft);
  claimHostnames(draft, ingresses);
  const gateways = judgeGateways(draft, addresses);
  attachRoutes(draft, backends, gateways);
  serveIngresses(draft, backends, addresses, ingresses);
  for (const gateway of gateways.values()) reportGateway(draft, gateway, addresses);
  policies.report();
  const wishes = serveChallenges(draft);
  const { reports, warnings } = draft;
  const owns = [...gateways.values()].flatMap(({ own }) => own ?? []);
  const objects = serviceObjects(draft, addresses, owns);
  const leftovers = view
    .list("Gateway")
    .filter((each) => !(hasProxies && gateways.get(keyOf(each))?.own))
    .flatMap((each) => serviceOf(view, each) ?? []);
  const table = draft.table();
  return {
    table,
    reports,
    warnings,
    wishes,
    objects,
    leftovers,
    troubles: [...addresses.troubles, ...draft.troubles],
  };
}
