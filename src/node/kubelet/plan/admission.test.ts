import assert from "node:assert/strict";
import { test } from "node:test";
import type { Container, Node, Pod, PodSpec } from "../types.ts";
import { requestsOf, checkAdmission } from "./admission.ts";
import type { NodeState } from "./admission.ts";
import { container, podOf } from "./pod-fixture.test-support.ts";
import { victimsFor } from "./preemption.ts";
import { containerSecurity } from "./security.ts";
import { fileSource, sourceAnnotation } from "./static-pod.ts";
import { normalizeSysctlName, forbiddenSysctl } from "./sysctls.ts";

function nodeStateOf(pods: Pod[], node: Partial<Node> = {}): NodeState {
  const status = { allocatable: { cpu: "1", memory: "1Gi", pods: "3" } };
  return {
    node: { metadata: { uid: "1", name: "a" }, status, ...node },
    hasAppArmor: true,
    pressures: [],
    admitted: pods.map(requestsOf),
  };
}

function podWith(overrides: Partial<Container>, spec: Partial<PodSpec> = {}, uid = "u"): Pod {
  return podOf({ containers: [container("main", overrides)], ...spec }, { uid });
}

const cpu = (amount: string) => ({ resources: { requests: { cpu: amount } } });
const port = (overrides = {}) => ({ ports: [{ containerPort: 80, hostPort: 80, ...overrides }] });

test("admits pods up to the last millicore, counting overhead", () => {
  const host = nodeStateOf([podWith(cpu("600m"))]);
  assert.equal(checkAdmission(podWith(cpu("400m")), host), undefined);
  assert.deepEqual(checkAdmission(podWith(cpu("400m"), { overhead: { cpu: "1m" } }), host), {
    reason: "OutOfcpu",
    message: "Node didn't have enough resource: cpu, requested: 401, used: 600, capacity: 1000",
  });
});

test("a pod without requests is rejected only by the pod limit", () => {
  const large = podWith(cpu("2"));
  assert.equal(checkAdmission(podOf({}), nodeStateOf([large, large])), undefined);
  assert.equal(checkAdmission(podOf({}), nodeStateOf([large, large, large]))?.reason, "OutOfpods");
});

test("host ports collide by number, protocol and address", () => {
  const host = nodeStateOf([podWith(port({ hostIP: "192.0.2.1" }))]);
  const reasons = [{}, { hostIP: "192.0.2.2" }, { protocol: "UDP" }].map(
    (each) => checkAdmission(podWith(port(each)), host)?.reason,
  );
  assert.deepEqual(reasons, ["NodePorts", undefined, undefined]);
});

test("only NoExecute taints reject a pod, and never a static pod", () => {
  const tainted = (effect: string) => nodeStateOf([], { spec: { taints: [{ key: "a", effect }] } });
  assert.equal(checkAdmission(podOf({}), tainted("NoSchedule")), undefined);
  assert.equal(checkAdmission(podOf({}), tainted("NoExecute"))?.reason, "TaintToleration");
  const fromFile = podOf({}, { annotations: { [sourceAnnotation]: fileSource } });
  assert.equal(checkAdmission(fromFile, tainted("NoExecute")), undefined);
  assert.equal(
    checkAdmission(podOf({ tolerations: [{ operator: "Exists" }] }), tainted("NoExecute")),
    undefined,
  );
});

test("a critical pod preempts as few pods as necessary, and none for a host port", () => {
  const all = { cpu: "500m", memory: "1Mi" };
  const guaranteed = podWith({ resources: { requests: all, limits: all }, ...port() }, {}, "guaranteed");
  const host = nodeStateOf([
    podWith(cpu("500m"), {}, "burstable"),
    guaranteed,
    podWith({}, {}, "best-effort"),
  ]);
  const victims = (overrides: Partial<Container>, priority = 2e9) =>
    victimsFor(podWith(overrides, { priority }), host)?.map(({ uid }) => uid);
  assert.deepEqual(victims({}), ["best-effort"]);
  assert.deepEqual(victims(cpu("500m")), ["burstable"]);
  assert.deepEqual([victims(cpu("2")), victims(port()), victims({}, 1e9)], [undefined, undefined, undefined]);
});

test("a static pod preempts other pods and is never preempted", () => {
  const annotations = { "kubernetes.io/config.source": "file" };
  const fromFile = podOf({ containers: [container("main", cpu("1"))] }, { uid: "static", annotations });
  assert.equal(victimsFor(fromFile, nodeStateOf([podWith(cpu("1"))]))?.length, 1);
  assert.equal(
    victimsFor(podWith(cpu("1"), { priority: 2_000_001_000 }), nodeStateOf([fromFile])),
    undefined,
  );
});

test("only sysctls in the pod's own namespaces can be allowed", () => {
  const check = (name: string, allowed: string, spec: Partial<PodSpec> = {}) =>
    forbiddenSysctl(podOf({ ...spec, securityContext: { sysctls: [{ name, value: "1" }] } }).spec, allowed);
  assert.equal(check("net.core.somaxconn", "kernel.sem, net/core/*"), undefined);
  assert.equal(
    check("net.core.somaxconn", "net.core"),
    'forbidden sysctl: "net.core.somaxconn" not allowlisted',
  );
  for (const name of ["notsent_lowat", "slow_start_after_idle"])
    assert.equal(check(`net.ipv4.tcp_${name}`, ""), undefined);
  assert.match(check("vm.swappiness", "*") ?? "", /not allowlisted/);
  assert.match(check("kernel.sem", "*", { hostIPC: true }) ?? "", /with host IPC enabled/);
  assert.match(check("net.ipv4.tcp_syncookies", "", { hostNetwork: true }) ?? "", /with host Net enabled/);
  assert.equal(normalizeSysctlName("net/ipv4/conf/eth0.1/rp_filter"), "net.ipv4.conf.eth0/1.rp_filter");
});

const annotated = (value: string) => ({
  annotations: { "container.apparmor.security.beta.kubernetes.io/main": value },
});

test("AppArmor: the container's field overrides the annotation, which overrides the pod's field", () => {
  const named = (localhostProfile: string) => ({
    securityContext: { appArmorProfile: { type: "Localhost", localhostProfile } },
  });
  const profileOf = (pod: Pod, own = {}) =>
    containerSecurity(pod, container("main", own), { uid: 0, username: "" }).apparmor;
  const both = podOf(named("pod"), annotated("localhost/annotation"));
  assert.deepEqual(profileOf(both, named("own")), { profileType: "Localhost", localhostRef: "own" });
  assert.equal(profileOf(both)?.localhostRef, "annotation");
  assert.equal(profileOf(podOf(named("pod")))?.localhostRef, "pod");
  assert.deepEqual(profileOf(podOf({}, annotated("runtime/default"))), { profileType: "RuntimeDefault" });
  assert.equal(profileOf(podOf({})), undefined);
});

test("AppArmor: rejects a profile that cannot be applied", () => {
  const reason = (value: string, hasAppArmor: boolean) =>
    checkAdmission(podOf({}, annotated(value)), { ...nodeStateOf([]), hasAppArmor })?.reason;
  assert.deepEqual([reason("localhost/a", true), reason("unconfined", false)], [undefined, undefined]);
  assert.deepEqual([reason("localhost/a", false), reason("localhost/", true)], ["AppArmor", "AppArmor"]);
});
