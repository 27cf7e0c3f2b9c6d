/**
 * Lists the expected validation errors for the remaining kinds, such as Ingress, VolumeAttachment, PodDisruptionBudget
 * and CertificateSigningRequest.
 */
import { type ValidationCase, casesFromRows } from "./validation.test-support.ts";

const inline = "spec.source.inlineVolumeSpec";
const label =
  "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";
const subdomain =
  "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
const reason =
  "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric characters or '_,:', and must end with an alphanumeric character or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName',  or 'ReasonA,ReasonB',  or 'ReasonA:ReasonB', regex used for validation is '[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?')";
const toleration = { key: "a", operator: "Exists", effect: "NoExecute" };
const now = "2024-05-01T10:00:00Z";
const groupSubjects = { subjects: [{ kind: "Group", group: { name: "g" } }] };

export const otherValidationCases: readonly ValidationCase[] = casesFromRows(
  [
    [
      "ingresses",
      { spec: { rules: [{ http: { paths: [{ path: "a", backend: {} }] } }] } },
      "spec.rules[0].http.paths[0].pathType: Required value: pathType must be specified",
    ],
    [
      "ingresses",
      { spec: { defaultBackend: { service: null, resource: { apiGroup: "a", kind: "K/s", name: "" } } } },
      "spec.defaultBackend.resource.kind: Invalid value: \"K/s\": may not contain '/'",
      "spec.defaultBackend.resource.name: Required value",
    ],
    [
      "volumeattachments",
      {
        spec: {
          source: {
            persistentVolumeName: null,
            inlineVolumeSpec: {
              accessModes: ["ReadWriteOnce"],
              capacity: { storage: "1Gi" },
              nfs: { server: "s", path: "/p" },
              persistentVolumeReclaimPolicy: "Delete",
              storageClassName: "c",
              volumeMode: "Block",
            },
          },
        },
      },
      `${inline}.capacity: Forbidden: may not be specified in the context of inline volumes`,
      `${inline}.csi: Required value: has to be specified in the context of inline volumes`,
      `${inline}.persistentVolumeReclaimPolicy: Forbidden: may only be Retain in the context of inline volumes`,
      `${inline}.storageClassName: Forbidden: may not be specified in the context of inline volumes`,
      `${inline}.volumeMode: Forbidden: may not specify volumeMode other than Filesystem in the context of inline volumes`,
    ],
    [
      "storageclasses",
      { parameters: Object.fromEntries(Array.from({ length: 513 }, (_, index) => [`p${index}`, ""])) },
      "parameters: Too long: may not be more than 512 bytes",
    ],
    [
      "certificatesigningrequests",
      { spec: { signerName: "kubernetes.io/legacy-unknown" } },
      'spec.signerName: Invalid value: "kubernetes.io/legacy-unknown": the legacy signerName is not allowed via this API version',
    ],
    [
      "certificatesigningrequests",
      { spec: { signerName: "Local/x" } },
      `spec.signerName: Invalid value: "Local": validating label "Local": ${label}`,
      'spec.signerName: Invalid value: "Local": should be a domain with at least two segments separated by dots',
    ],
    [
      "runtimeclasses",
      { scheduling: { tolerations: [toleration, { ...toleration, tolerationSeconds: 5 }] } },
      'scheduling.tolerations[1]: Duplicate value: {"Key":"a","Operator":"Exists","Value":"","Effect":"NoExecute","TolerationSeconds":5}',
    ],
    [
      "endpointslices",
      { addressType: "FQDN", endpoints: [{ addresses: ["a.example.com.", "a", ""] }] },
      'endpoints[0].addresses[1]: Invalid value: "a": should be a domain with at least two segments separated by dots',
      "endpoints[0].addresses[2]: Required value",
    ],
    [
      "validatingadmissionpolicies",
      {
        spec: {
          paramKind: { apiVersion: "A/", kind: "K" },
          variables: [{ name: "if", expression: "1" }],
          validations: [{ expression: "true", message: "a\n", messageExpression: " " }],
        },
      },
      `spec.paramKind.apiVersion: Invalid value: "A": ${subdomain}`,
      'spec.paramKind.apiVersion: Invalid value: "A/": version must be specified',
      'spec.variables[0].name: Invalid value: "if": must be a valid CEL identifier',
      'spec.validations[0].messageExpression: Invalid value: " ": must be non-empty if specified',
    ],
    [
      "flowschemas",
      {
        spec: {
          rules: [{ ...groupSubjects, nonResourceRules: [{ verbs: ["get"], nonResourceURLs: ["/a*"] }] }],
        },
      },
      'spec.rules[0].nonResourceRules[0].nonResourceURLs[0]: Invalid value: "/a*": wildcard can only do suffix matching',
    ],
  ],
  [
    [
      "priorityclasses",
      { preemptionPolicy: "Never" },
      'preemptionPolicy: Invalid value: "Never": field is immutable',
    ],
    [
      "poddisruptionbudgets/status",
      {
        status: {
          conditions: [
            { type: "A", status: "True", lastTransitionTime: now, reason: "R" },
            { type: "A", status: "Yes", lastTransitionTime: now, reason: "1" },
          ],
          currentHealthy: -1,
        },
      },
      'status.conditions[1].type: Duplicate value: "A"',
      'status.conditions[1].status: Unsupported value: "Yes": supported values: "False", "True", "Unknown"',
      `status.conditions[1].reason: Invalid value: "1": ${reason}`,
      "status.currentHealthy: Invalid value: -1: must be greater than or equal to 0",
    ],
    [
      "deployments",
      { spec: { template: { spec: { volumes: [{ name: "v", image: {} }] } } } },
      "spec.template.spec.volumes[0].image.reference: Required value",
    ],
    [
      "volumeattachments/status",
      { status: { attachError: { message: "m".repeat(1025) } } },
      "status.attachError.message: Too long: may not be more than 1024 bytes",
    ],
    [
      "flowschemas/status",
      { status: { conditions: [{ type: "", status: "True" }] } },
      "status.conditions[0].type: Required value",
    ],
  ],
);
