/** The smallest valid body for every built-in resource and subresource that accepts a POST. */
import { authorityPem } from "#lib/tls/hand-made.test-support.ts";
import { requestSpec } from "./certificates/api.test-support.ts";
import { validObjects } from "./valid-objects.test-support.ts";

type Json = Record<string, unknown>;

/** `resource` is the name in discovery, such as "pods/eviction". A kind that is not listed needs only a name. */
export function minimalObject(apiVersion: string, kind: string, resource: string): Json & { metadata: Json } {
  const fields = others[`${apiVersion} ${resource}`] ?? others[resource] ?? validObjects[resource]?.object;
  const name = kind.endsWith("Review") ? {} : { name: names[resource] ?? "sample" };
  return { ...fields, apiVersion, kind, metadata: name };
}

const names: Readonly<Record<string, string>> = {
  apiservices: "v1.sample.example.com",
  customresourcedefinitions: "samples.example.com",
  ipaddresses: "192.0.2.1",
};

const workload = validObjects["deployments"]!.object as { spec: { template: Json } };
const { template } = workload.spec;
const binding = { target: { name: "node" } };
const claim = { spec: { devices: { requests: [{ name: "r", exactly: { deviceClassName: "c" } }] } } };
const resourceAttributes = { namespace: "default", verb: "get", resource: "pods" };
const pod = { kind: "Pod", namespace: "default", name: "sample" };

const others: Readonly<Record<string, Json>> = {
  apiservices: {
    spec: { group: "sample.example.com", version: "v1", groupPriorityMinimum: 1, versionPriority: 1 },
  },
  bindings: binding,
  clusterrolebindings: validObjects["rolebindings"]!.object,
  clustertrustbundles: { spec: { trustBundle: authorityPem() } },
  podcertificaterequests: { spec: requestSpec },
  controllerrevisions: { revision: 1, data: { a: "b" } },
  csistoragecapacities: { storageClassName: "c" },
  customresourcedefinitions: {
    spec: {
      group: "example.com",
      scope: "Cluster",
      names: { plural: "samples", kind: "Sample" },
      versions: [
        { name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } },
      ],
    },
  },
  daemonsets: workload,
  storageversionmigrations: { spec: { resource: { resource: "secrets" } } },
  events: { involvedObject: pod },
  "events.k8s.io/v1 events": {
    regarding: pod,
    eventTime: "2020-01-01T00:00:00.000000Z",
    type: "Normal",
    action: "Test",
    reason: "Test",
    reportingController: "example.com/test",
    reportingInstance: "test",
  },
  devicetaintrules: { spec: { taint: { key: "k", effect: "None" } } },
  ingressclasses: { spec: { controller: "example.com/c" } },
  ipaddresses: { spec: { parentRef: { resource: "pods", name: "p" } } },
  localsubjectaccessreviews: { spec: { user: "u", resourceAttributes } },
  mutatingadmissionpolicybindings: { spec: { policyName: "none" } },
  "pods/binding": binding,
  podtemplates: { template },
  prioritylevelconfigurations: { spec: { type: "Limited", limited: { limitResponse: { type: "Reject" } } } },
  replicasets: workload,
  replicationcontrollers: { spec: { template } },
  resourceclaims: claim,
  resourceclaimtemplates: { spec: claim },
  resourceslices: {
    spec: { driver: "d.example.com", nodeName: "n", pool: { name: "p", resourceSliceCount: 1 } },
  },
  selfsubjectaccessreviews: { spec: { resourceAttributes } },
  selfsubjectrulesreviews: { spec: { namespace: "default" } },
  servicecidrs: { spec: { cidrs: ["10.97.0.0/24"] } },
  subjectaccessreviews: { spec: { user: "u", resourceAttributes } },
  tokenreviews: { spec: { token: "t" } },
  validatingadmissionpolicybindings: { spec: { policyName: "none", validationActions: ["Deny"] } },
  volumeattributesclasses: { driverName: "d.example.com", parameters: { a: "b" } },
};
