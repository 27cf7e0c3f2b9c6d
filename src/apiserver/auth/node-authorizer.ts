/**
 * The Node authorizer. A kubelet can read the objects related to its node, and otherwise has the role system:node
 * (k8s.io/kubernetes, plugin/pkg/auth/authorizer/node). NodeRestriction limits its writes.
 */
import { catalogueName, catalogueNamespace } from "#kube/contracts/shared-images.ts";
import { qualifiedResourceName } from "#lib/base/status.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import {
  addonsName,
  customDnsName,
  dnsSettingsName,
  settingsName,
  settingsNamespace,
} from "#kube/contracts/settings.ts";
import { nodeNameOf, trivetNodesGroup } from "#kube/contracts/node-identity.ts";
import { allow, noOpinion } from "./authorizer.ts";
import type { Attributes, Decision, LocalAuthorizer } from "./authorizer.ts";
import { defaultClusterRoles } from "./default-roles.ts";
import { NodeRelations } from "./node-relations.ts";
import { ruleAllows } from "./rbac.ts";
import { expandRule } from "./rule-notation.ts";
import { selectedValue } from "./selectors.ts";

const kubeletRules = defaultClusterRoles.find(({ name }) => name === "system:node")!.rules.map(expandRule);

/**
 * Additional access that Trivet nodes need for the overlay network, Services, network policies, their own DNS
 * EndpointSlice, shared images, and the add-on and cluster settings.
 */
const trivetRules = [
  ["get,list,watch | core | namespaces,nodes,pods"],
  ["get,list,watch | discovery.k8s.io | endpointslices"],
  ["get,list,watch | networking.k8s.io | ingressclasses,networkpolicies,servicecidrs"],
  ["create,patch | discovery.k8s.io | endpointslices", "kube-system"],
  [`get,list,watch | core | configmaps | ${catalogueName}`, catalogueNamespace],
  [`get,list,watch | core | configmaps | ${dnsSettingsName},${customDnsName}`, settingsNamespace],
  [`get | core | configmaps | ${addonsName}`, settingsNamespace],
  [`get,list,watch | core | configmaps | ${settingsName}`, settingsNamespace],
].map(([text = "", namespace]) => ({ rule: expandRule(text), namespace }));

const reads = ["get", "list", "watch"];
const updates = ["update", "patch"];

export class NodeAuthorizer implements LocalAuthorizer {
  readonly #relations: NodeRelations;

  constructor(registry: ResourceRegistry) {
    this.#relations = new NodeRelations(registry);
  }

  authorize(attributes: Attributes): Decision {
    const { user } = attributes;
    const node = nodeNameOf(user);
    if (node === undefined) return noOpinion;
    if (node === "") return notAllowed(`unknown node for user ${JSON.stringify(user.name)}`);
    if (user.groups.includes(trivetNodesGroup) && matchesTrivetRules(attributes)) return allow;
    const decision = attributes.isResource ? this.#authorizeObject(node, attributes) : undefined;
    return decision ?? (kubeletRules.some((rule) => ruleAllows(rule, attributes)) ? allow : noOpinion);
  }

  /** Returns undefined if access does not depend on the specific object. */
  #authorizeObject(node: string, attributes: Attributes): Decision | undefined {
    const { verb, subresource, namespace, name } = attributes;
    switch (qualifiedResourceName(attributes)) {
      case "secrets":
      case "configmaps":
        if (!reads.includes(verb)) return notAllowed("can only read resources of this type");
        if (subresource !== "") return notAllowed("cannot read subresource");
        if (namespace === "") return notAllowed("can only read namespaced object of this type");
        return this.#authorizeRelated(node, attributes);
      case "persistentvolumeclaims":
        if (subresource !== "status") return this.#authorizeGet(node, attributes);
        return updates.includes(verb)
          ? this.#authorizeRelated(node, attributes)
          : notAllowed("can only get/update/patch this type");
      case "persistentvolumes":
      case "resourceclaims.resource.k8s.io":
      case "volumeattachments.storage.k8s.io":
        return this.#authorizeGet(node, attributes);
      case "serviceaccounts":
        if (verb === "get" && subresource === "") return this.#authorizeRelated(node, attributes);
        if (verb !== "create" || name === "")
          return notAllowed("can only create tokens for individual service accounts");
        if (subresource !== "token") return notAllowed("can only create token subresource of serviceaccount");
        return this.#authorizeRelated(node, attributes);
      case "leases.coordination.k8s.io":
        return authorizeByNodeName(
          node,
          attributes,
          "node lease",
          namespace !== "kube-node-lease" &&
            'can only access leases in the "kube-node-lease" system namespace',
        );
      case "csinodes.storage.k8s.io":
        return authorizeByNodeName(
          node,
          attributes,
          "CSINode",
          subresource !== "" && "cannot authorize CSINode subresources",
        );
      case "resourceslices.resource.k8s.io":
        return this.#authorizeResourceSlice(node, attributes);
      case "podcertificaterequests.certificates.k8s.io":
        return this.#authorizePodCertificateRequest(node, attributes);
      case "nodes":
        if (subresource !== "" || !reads.includes(verb) || name === node) return undefined;
        return notAllowed(
          `node '${node}' cannot read ${name ? `'${name}'` : "all nodes"}, only its own Node object`,
        );
      case "pods":
        if (subresource !== "" || !reads.includes(verb)) return undefined;
        if (verb !== "get" && selectsNode(node, attributes)) return allow;
        if (verb === "get" || name !== "") return this.#authorizeRelated(node, attributes);
        return notAllowed("can only list/watch pods with spec.nodeName field selector");
      default:
        return undefined;
    }
  }

  #authorizeResourceSlice(node: string, attributes: Attributes): Decision {
    const { verb, subresource } = attributes;
    if (subresource !== "") return notAllowed("cannot authorize ResourceSlice subresources");
    if (verb === "create") return allow;
    if (["get", "delete", ...updates].includes(verb)) return this.#authorizeRelated(node, attributes);
    if (!["list", "watch", "deletecollection"].includes(verb))
      return notAllowed(
        "only the following verbs are allowed for a ResourceSlice: get, watch, list, create, update, patch, delete, deletecollection",
      );
    return selectsNode(node, attributes)
      ? allow
      : notAllowed("can only list/watch/deletecollection resourceslices with nodeName field selector");
  }

  #authorizePodCertificateRequest(node: string, attributes: Attributes): Decision {
    const { verb, subresource } = attributes;
    if (subresource !== "")
      return notAllowed("nodes may not access the status subresource of PodCertificateRequests");
    if (verb === "create") return allow;
    if (verb === "get") return this.#authorizeRelated(node, attributes);
    if (!reads.includes(verb)) return notAllowed(`nodes may not ${verb} podcertificaterequests`);
    return selectsNode(node, attributes)
      ? allow
      : notAllowed("can only list/watch podcertificaterequests with nodeName field selector");
  }

  #authorizeGet(node: string, attributes: Attributes): Decision {
    if (attributes.verb !== "get") return notAllowed("can only get individual resources of this type");
    return attributes.subresource === ""
      ? this.#authorizeRelated(node, attributes)
      : notAllowed("cannot get subresource");
  }

  #authorizeRelated(node: string, attributes: Attributes): Decision {
    if (attributes.name === "") return notAllowed("No Object name found");
    return this.#relations.has(node, attributes)
      ? allow
      : notAllowed(`no relationship found between node '${node}' and this object`);
  }
}

function matchesTrivetRules(attributes: Attributes): boolean {
  return trivetRules.some(
    ({ rule, namespace = attributes.namespace }) =>
      namespace === attributes.namespace && ruleAllows(rule, attributes),
  );
}

/**
 * Allows access to the object that is named after the node. A create has its name in the body, so admission checks it.
 */
function authorizeByNodeName(
  node: string,
  { verb, name }: Attributes,
  kind: string,
  denyReason: string | false,
): Decision {
  if (!["get", "create", "delete", ...updates].includes(verb))
    return notAllowed(`can only get, create, update, patch, or delete a ${kind}`);
  if (denyReason) return notAllowed(denyReason);
  return verb === "create" || name === node
    ? allow
    : notAllowed(`can only access ${kind} with the same name as the requesting node`);
}

function selectsNode(node: string, { selectors }: Attributes): boolean {
  return selectedValue(selectors, "spec.nodeName") === node;
}

/** This is not an explicit denial: RBAC can still allow the request. */
function notAllowed(reason: string): Decision {
  return { allowed: false, reason };
}
