/** Reports how network policies, authorization and tokens change, and prepares token Secrets. */
import { defaultSettings } from "#cluster/state/defaults.ts";
import { subnetContains } from "#kube/kinds/ip-ranges.ts";
import type { Node, Pod } from "#kube/kinds/types/core-v1.d.ts";
import type { IPBlock, NetworkPolicy } from "#kube/kinds/types/networking-v1.d.ts";
import type { RoleBinding } from "#kube/kinds/types/rbac-v1.d.ts";
import { typeOf } from "#ops/undo/plan/identity.ts";
import { accountOfToken, prepareSecret } from "#ops/undo/plan/special-kinds.ts";
import type { Draft } from "./draft.ts";
import { bindingTypes, dataOf } from "./inventory.ts";
import { defaultRoleNames } from "./selection.ts";

export function checkAccess(draft: Draft, enforcesRbac: boolean): void {
  checkNetworkPolicies(draft);
  if (!enforcesRbac) checkRbac(draft);
  for (const copy of draft.copies("Secret").filter(({ object }) => accountOfToken(object) !== undefined)) {
    prepareSecret({ ...copy, notes: [] });
    delete dataOf(copy.object)["ca.crt"];
    draft.report(
      [copy.object],
      "These Secrets get new ServiceAccount tokens. Trivet does not accept the old ones.",
      "Give the new token and CA certificate to clients outside the cluster, such as CI jobs.",
    );
  }
}

function checkNetworkPolicies(draft: Draft): void {
  draft.reportLostProtection(
    draft.source.objects.filter((each) =>
      /NetworkPolicy\.((crd\.)?projectcalico\.org|cilium\.io|policy\.networking\.k8s\.io)$/.test(
        typeOf(each),
      ),
    ),
    "Trivet does not enforce these policies, so THE TRAFFIC THAT THEY BLOCK WILL BE ALLOWED.",
    "Before you migrate, rewrite them as NetworkPolicies of networking.k8s.io.",
  );
  draft.reportLostProtection(
    [
      ...draft.source
        .list<{ spec?: { private?: boolean; acls?: unknown[] } }>("Subnet.kubeovn.io")
        .filter(({ spec }) => spec?.private || spec?.acls?.length),
      ...draft.source.list("SecurityGroup.kubeovn.io"),
    ],
    "Trivet does not enforce the isolation of Kube-OVN, so THE TRAFFIC THAT IT BLOCKS WILL BE ALLOWED.",
    "Before you migrate, add NetworkPolicies with the same effect.",
  );
  const oldAddresses = draft.source
    .list<Pod>("Pod")
    .flatMap(({ spec, status }) => (spec?.hostNetwork ? [] : (status?.podIP ?? [])));
  const [newAddress = ""] = (
    draft.target.list<Node>("Node")[0]?.spec?.podCIDR ?? defaultSettings.clusterCidr
  ).split("/");
  const isOldPodRange = (cidr: string): boolean =>
    !subnetContains(cidr, newAddress) && oldAddresses.some((each) => subnetContains(cidr, each));
  const policiesWith = (rangesOf: (block: IPBlock) => string[]) =>
    draft
      .objects<NetworkPolicy>("NetworkPolicy.networking.k8s.io")
      .filter(({ spec }) =>
        [
          ...(spec?.ingress ?? []).flatMap(({ from = [] }) => from),
          ...(spec?.egress ?? []).flatMap(({ to = [] }) => to),
        ]
          .flatMap(({ ipBlock }) => (ipBlock ? rangesOf(ipBlock) : []))
          .some(isOldPodRange),
      );
  const cause = "These NetworkPolicies contain the addresses of the source's pods, which change.";
  const excluding = policiesWith(({ except = [] }) =>
    except.some((each) => subnetContains(each, newAddress)) ? [] : except,
  );
  draft.report(
    policiesWith(({ cidr }) => [cidr]),
    cause,
    "Use pod selectors, or add Trivet's pod range.",
  );
  draft.reportLostProtection(excluding, cause, 'Add Trivet\'s pod range to "except".');
}

/** The API does not show which requests a workload makes, so this finds those that could make none. */
function checkRbac(draft: Draft): void {
  const { effective = [], dangling = [] } = Object.groupBy(
    bindingTypes.flatMap((type) => draft.objects<RoleBinding>(type)),
    (binding) =>
      defaultRoleNames.test(binding.roleRef.name) || draft.copyOf(draft.source.roleOf(binding))
        ? "effective"
        : "dangling",
  );
  draft.report(dangling, "These bindings refer to a role that Trivet will not have.", "Create the role.");
  const bound = new Set(
    effective.flatMap(({ subjects = [], metadata }) =>
      subjects.map(({ kind, name, namespace = metadata.namespace }) =>
        kind === "ServiceAccount" ? `system:serviceaccount:${namespace}:${name}` : name,
      ),
    ),
  );
  draft.report(
    draft.workloadsWhere(({ object, spec }) => {
      const { namespace } = object.metadata;
      const name = draft.source.tokenAccountOf(namespace, spec);
      const identities = [
        `system:serviceaccount:${namespace}:${name}`,
        `system:serviceaccounts:${namespace}`,
        "system:serviceaccounts",
      ];
      return name !== undefined && !identities.some((each) => bound.has(each));
    }),
    "The source allows every API request, but Trivet enforces RBAC, and no role is bound to these workloads.",
    'If a workload calls the Kubernetes API, run "kubectl create rolebinding NAME -n NAMESPACE --clusterrole ROLE --serviceaccount NAMESPACE:ACCOUNT".',
  );
}
