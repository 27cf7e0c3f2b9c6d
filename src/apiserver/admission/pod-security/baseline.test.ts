import assert from "node:assert/strict";
import { test } from "node:test";
import { baselineChecks } from "./baseline.ts";
import { podViewOf } from "./pod-view.ts";

test("the standards up to v1.18 check the seccomp annotations of the pod and its containers", () => {
  const pod = "seccomp.security.alpha.kubernetes.io/pod";
  const container = "container.seccomp.security.alpha.kubernetes.io/";
  const details = (minor: number, annotations: Record<string, string>): string[] =>
    baselineChecks
      .filter(({ sinceMinor }) => sinceMinor <= minor)
      .flatMap(
        (check) =>
          check.find(podViewOf({ annotations }, { containers: [{ name: "c" }] }), minor)?.detail ?? [],
      );
  const unconfined = { [pod]: "unconfined", [`${container}c`]: "unconfined" };
  assert.deepEqual(details(18, unconfined), [
    `forbidden annotations ${container}c="unconfined", ${pod}="unconfined"`,
  ]);
  assert.deepEqual(details(19, unconfined), []);
  assert.deepEqual(details(18, { [pod]: "docker/default", [`${container}absent`]: "unconfined" }), []);
});

test("a sysctl is safe only from the version of the standards that added it", () => {
  const sysctls = ["net.ipv4.tcp_notsent_lowat", "net.ipv4.tcp_slow_start_after_idle"].map((name) => ({
    name,
    value: "1",
  }));
  const pod = podViewOf({}, { containers: [], securityContext: { sysctls } });
  const reasons = (minor: number) => baselineChecks.flatMap((check) => check.find(pod, minor)?.reason ?? []);
  assert.deepEqual([reasons(36), reasons(37)], [["forbidden sysctls"], []]);
});
