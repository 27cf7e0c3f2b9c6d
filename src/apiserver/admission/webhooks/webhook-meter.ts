/** Records the calls of admission webhooks, under kube-apiserver's metric names and labels. */
import type { Metrics } from "#lib/base/metrics.ts";

export interface WebhookCall {
  name: string;
  type: "admit" | "validating";
  operation: string;
  /** A call has failed if there was no valid response. It has failed open if its failurePolicy ignored that. */
  outcome: "allowed" | "denied" | "failed" | "failed open";
  code: number;
  seconds: number;
}

const bounds = [0.005, 0.025, 0.1, 0.5, 1, 2.5, 10, 25];

export function webhookMeter(metrics: Metrics): (call: WebhookCall) => void {
  const count = (suffix: string, help: string) =>
    metrics.counter(`apiserver_admission_webhook_${suffix}`, help);
  const requests = count("request_total", "Number of admission webhook calls, by status code.");
  const rejections = count("rejection_count", "Number of requests that a webhook or its failure rejected.");
  const ignored = count("fail_open_count", "Number of failed webhook calls that were ignored.");
  const durations = metrics.histogram(
    "apiserver_admission_webhook_admission_duration_seconds",
    "Latency of each admission webhook, in seconds.",
    bounds,
  );
  return ({ name, type, operation, outcome, code, seconds }) => {
    const isRejected = outcome === "denied" || outcome === "failed";
    const labels = { name, operation, rejected: String(isRejected), type };
    durations(labels).observe(seconds);
    requests({ code: String(code), ...labels }).value++;
    if (outcome === "failed open") ignored({ name, type }).value++;
    if (!isRejected) return;
    const errorType = outcome === "denied" ? "no_error" : "calling_webhook_error";
    rejections({ error_type: errorType, name, operation, rejection_code: String(code), type }).value++;
  };
}
