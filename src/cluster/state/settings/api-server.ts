/**
 * Declares the API server settings of a control-plane node. They use the names of kube-apiserver's flags where those
 * exist.
 */
import { checked, list, oneOf } from "#kube/config-file/shapes.ts";
import { admissionSwitches } from "#kube/contracts/admission-plugins.ts";
import { section, setting } from "./setting.ts";
import * as value from "./values.ts";

/** The schema lists no names, so that a node starts with a name that a later release has stored. */
const admissionPlugins = list({ ...oneOf(...Object.keys(admissionSwitches)), schema: { type: "string" } });

export const apiServerSettings = section("API server", "control-plane", "at restart", {
  "authentication-config": setting(
    "<file>",
    value.path,
    "an AuthenticationConfiguration: JWT issuers, anonymous access",
  ),
  "authentication-token-webhook-config-file": setting(
    "<file>",
    value.path,
    "kubeconfig of a webhook that reviews bearer tokens",
  ),
  "authentication-token-webhook-version": setting(
    "<version>",
    oneOf("v1", "v1beta1"),
    "TokenReview version for the webhook: v1 or v1beta1",
    { default: "v1beta1" },
  ),
  "authentication-token-webhook-cache-ttl": setting(
    "<duration>",
    value.seconds,
    "how long webhook responses are cached",
    { default: 120 },
  ),
  "enable-bootstrap-token-auth": setting(
    "[bool]",
    value.yesOrNo,
    "accept the bootstrap tokens in kube-system",
  ),
  "service-account-extend-token-expiration": setting(
    "[bool]",
    value.yesOrNo,
    "if false, service account tokens in pods expire after an hour instead of a year",
  ),
  "authorization-config": setting(
    "<file>",
    value.path,
    "an AuthorizationConfiguration: Node, RBAC and webhooks",
  ),

  "enable-admission-plugins": setting(
    "<names>",
    admissionPlugins,
    "admission plugins to turn on; only DenyServiceExternalIPs is off by default",
  ),
  "disable-admission-plugins": setting(
    "<names>",
    checked(admissionPlugins, (names) =>
      names.includes("NodeRestriction")
        ? "cannot include NodeRestriction: without it, any node could take over the cluster"
        : undefined,
    ),
    "admission plugins to turn off; their protections are lost",
  ),

  "audit-policy-file": setting("<file>", value.path, "an audit Policy that replaces the default"),
  "audit-log-path": setting(
    "<file>",
    value.pathOrOutput,
    'path of the audit log, or "-" for standard output',
  ),
  "audit-log-maxage": setting("<days>", value.days, "how long rotated audit logs are kept"),
  "audit-log-maxbackup": setting("<count>", value.count, "how many rotated audit logs are kept"),
  "audit-log-maxsize": setting("<megabytes>", value.count, "the size at which the audit log is rotated"),
  "audit-webhook-config-file": setting(
    "<file>",
    value.path,
    "kubeconfig of a webhook that receives audit events",
  ),
  "audit-webhook-mode": setting(
    "<mode>",
    oneOf("batch", "blocking", "blocking-strict"),
    "how audit events are sent: batch, blocking or blocking-strict",
    { default: "batch" },
  ),

  "encryption-provider-config": setting("<file>", value.path, "a custom EncryptionConfiguration"),
  "encryption-key-file": setting(
    "<file>",
    value.path,
    "where to store the key for encryption at rest, outside the data directory",
  ),
});
