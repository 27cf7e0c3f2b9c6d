/** Translates MetalLB's pools into Trivet's pool, and lets each LoadBalancer Service keep its address. */
import * as v from "valibot";
import { errorMessage } from "#lib/base/errors.ts";
import { validate } from "#lib/base/validate.ts";
import { readYaml } from "#kube/config-file/yaml-text.ts";
import { requestedIpsAnnotation } from "#kube/contracts/load-balancing.ts";
import { parseIp } from "#kube/kinds/ip.ts";
import { parseRanges, rangeContains } from "#kube/kinds/ip-ranges.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import type { Service } from "#kube/kinds/types/core-v1.d.ts";
import type { Draft } from "./draft.ts";
import { dataOf } from "./inventory.ts";
import type { Copy } from "./plan.ts";

const pool = v.looseObject({ addresses: v.array(v.string()) });
/** MetalLB read a ConfigMap before version 0.13. */
const legacyConfig = v.object({ "address-pools": v.array(pool) });
const bgpProblem = [
  "Trivet announces addresses with ARP and NDP, not with BGP.",
  'To keep BGP, run "trivet disable loadbalancer" afterwards, and install MetalLB.',
] as const;

export function translateLoadBalancers(draft: Draft): void {
  const { source } = draft;
  const legacy = source.get("ConfigMap", "metallb-system", "config") ?? [];
  for (const object of [
    source.list("IPAddressPool.metallb.io"),
    source.list("AddressPool.metallb.io"),
    legacy,
  ].flat())
    try {
      addPools(draft, object);
    } catch (error) {
      draft.report(
        [object],
        `The pool cannot be translated: ${errorMessage(error)}.`,
        'Run "trivet enable loadbalancer FIRST-LAST".',
      );
    }
  draft.report(source.list("BGPPeer.metallb.io"), ...bgpProblem);
  draft.report(
    source.list("Node").filter(({ metadata }) => metadata.labels?.["svccontroller.k3s.cattle.io/enablelb"]),
    "The labels of these nodes limit where ServiceLB opens ports, but Trivet's load balancer and ingress use every node.",
    "Label nodes that must not serve with node.kubernetes.io/exclude-from-external-load-balancers, and block their ports 80 and 443.",
  );
  for (const copy of draft.copies("Service")) keepAddress(draft, copy);
}

function addPools(draft: Draft, object: KubeObject): void {
  const { settings } = draft.plan;
  const pools =
    object.kind === "ConfigMap"
      ? validate(legacyConfig, readYaml(dataOf(object)["config"] ?? "", "config").value, "config")[
          "address-pools"
        ]
      : [validate(pool, object["spec"], "spec")];
  const ranges = pools.flatMap(({ addresses }) => addresses).map((range) => range.replaceAll(/\s/g, ""));
  for (const range of ranges) parseRanges(range);
  settings.loadBalancerPool = [...new Set([...settings.loadBalancerPool, ...ranges])];
  draft.enable("loadbalancer");
  if (pools.some((each) => each["protocol"] === "bgp")) draft.report([object], ...bgpProblem);
  if (
    pools.some(
      (each) => each["autoAssign"] === false || each["auto-assign"] === "false" || each["serviceAllocation"],
    )
  )
    draft.report(
      [object],
      "Trivet has one pool, so any new Service can get an address of these restricted pools.",
      "Set spec.loadBalancerIP in new Services.",
    );
}

function keepAddress(draft: Draft, { object, past, notes }: Copy): void {
  const {
    spec,
    metadata: { annotations = {} },
  } = object as Service;
  if (spec?.type !== "LoadBalancer") return;
  if (spec.loadBalancerClass?.includes("metallb")) {
    notes.push(`loses the loadBalancerClass ${spec.loadBalancerClass}`);
    delete spec.loadBalancerClass;
  }
  if (spec.loadBalancerClass !== undefined) return;
  draft.enable("loadbalancer");
  const addresses = poolAddressesOf(draft, past as Service);
  if (spec.loadBalancerIP && draft.plan.settings.loadBalancerPool.length === 0)
    draft.report(
      [object],
      "These Services stay pending unless their loadBalancerIP belongs to a Trivet node or to Trivet's pool.",
      'Remove the field, or run "trivet enable loadbalancer FIRST-LAST".',
    );
  const requestsAddress =
    spec.loadBalancerIP || Object.keys(annotations).some((key) => key.endsWith("/loadBalancerIPs"));
  if (addresses.length === 0 || requestsAddress) return;
  annotations[requestedIpsAnnotation] = addresses.join();
  notes.push(`requests its present address, ${addresses.join(" and ")}`);
}

export function poolAddressesOf(draft: Draft, { status }: Service): string[] {
  const ranges = draft.plan.settings.loadBalancerPool.flatMap(parseRanges);
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip = "" }) => {
    const parsed = parseIp(ip);
    return parsed && ranges.some((range) => rangeContains(range, parsed)) ? ip : [];
  });
}
