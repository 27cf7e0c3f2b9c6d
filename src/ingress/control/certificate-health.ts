/** Turns expiring certificates and failing ACME orders into warnings for `trivet status` and the dashboard, and into metrics. */
import { gauge } from "#lib/base/exposition.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import { acmeAnnotation } from "../names.ts";
import { keyOf } from "../plan/view.ts";
import type { Objects } from "../plan/view.ts";
import { keyPairOf } from "./certificates.ts";

export interface CertificateState {
  /** The TLS Secrets that Ingresses and Gateways use. */
  secrets: Objects["Secret"][];
  /** The Secrets that ACME is requested for, as "namespace/name". */
  requested: string[];
  /** The last ACME error, by Secret. */
  failures: Record<string, string>;
}

const expiryWarningMs = 21 * 86_400_000;
/** The per-namespace limit prevents one namespace from displacing the warnings of others. */
const maxWarnings = { perNamespace: 5, total: 20 };

/** Returns warnings of the form "what is wrong; what to do", with the earliest expiry first. */
export function certificateWarnings({ secrets, failures }: CertificateState, nowMs: number): string[] {
  const expiries = expiriesOf(secrets);
  const expiring = [...expiries]
    .filter(([key, { warnFromMs }]) => nowMs >= warnFromMs || key in failures)
    .map(([key]) => key);
  const keys = [...new Set([...expiring, ...Object.keys(failures)])];
  const listed = [...Map.groupBy(keys, (key) => labelsOf(key).namespace).values()]
    .flatMap((group) => group.slice(0, maxWarnings.perNamespace))
    .slice(0, maxWarnings.total);
  const warnings = listed.map((key) => warningOf(key, expiries.get(key)?.notAfterMs, failures[key], nowMs));
  if (keys.length > listed.length)
    warnings.push(
      `${keys.length - listed.length} more ingress certificates are expiring or failing; see the metrics trivet_ingress_*`,
    );
  return warnings;
}

export function certificateMetrics({ secrets, requested, failures }: CertificateState): MetricFamily[] {
  return [
    gauge(
      "trivet_ingress_certificate_expiration_timestamp_seconds",
      "When the certificate of an Ingress or Gateway expires.",
      [...expiriesOf(secrets)].map(([key, { notAfterMs }]) => ({
        labels: labelsOf(key),
        value: notAfterMs / 1000,
      })),
    ),
    gauge(
      "trivet_ingress_acme_failing",
      "1 if the last attempt to issue or renew the certificate failed.",
      requested.map((key) => ({ labels: labelsOf(key), value: Number(key in failures) })),
    ),
  ];
}

function warningOf(
  key: string,
  notAfterMs: number | undefined,
  failure: string | undefined,
  nowMs: number,
): string {
  const subject = `the certificate in Secret ${key}`;
  const expiry =
    notAfterMs === undefined
      ? undefined
      : `${notAfterMs <= nowMs ? "expired" : "expires"} at ${new Date(notAfterMs).toISOString().replace(".000", "")}`;
  if (failure === undefined) return `${subject} ${expiry}; renew the certificate`;
  // Sanitize the error, because the ACME server quotes responses from hosts that tenants choose.
  const cause = failure.replaceAll(/\p{C}+/gu, " ").replaceAll(";", ",");
  const action = expiry === undefined ? `issue ${subject}` : `renew ${subject}, which ${expiry}`;
  return `ACME failed to ${action}: ${cause}; see "kubectl get events -n ${labelsOf(key).namespace} --field-selector reason=AcmeFailed"`;
}

/** Returns the expiry times by Secret key, the earliest first. */
function expiriesOf(secrets: Objects["Secret"][]): Map<string, { notAfterMs: number; warnFromMs: number }> {
  const entries = secrets.flatMap((secret) => {
    const pair = keyPairOf(secret);
    if (typeof pair === "string") return [];
    const { notBeforeMs, notAfterMs } = pair;
    const { annotations = {} } = secret.metadata;
    // Trivet and cert-manager both renew with a third of the lifetime left, which can be only hours.
    const isAutoRenewed = acmeAnnotation in annotations || "cert-manager.io/certificate-name" in annotations;
    const warnFromMs =
      notAfterMs - Math.min(expiryWarningMs, isAutoRenewed ? (notAfterMs - notBeforeMs) / 4 : Infinity);
    return [[keyOf(secret), { notAfterMs, warnFromMs }] as const];
  });
  return new Map(entries.sort(([, a], [, b]) => a.notAfterMs - b.notAfterMs));
}

function labelsOf(key: string): { namespace: string; secret: string } {
  const [namespace = "", secret = ""] = key.split("/");
  return { namespace, secret };
}
