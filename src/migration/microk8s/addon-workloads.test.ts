import assert from "node:assert/strict";
import { test } from "node:test";
import { workloadCommandOf } from "./addon-workloads.ts";

test("a command for one add-on's workload in this cluster is recognized, if the add-on meets its goal", () => {
  for (const [line, addon] of [
    ["-n kube-system rollout status deploy coredns", "dns"],
    [
      "wait --for condition=Available --namespace=kube-system deployment.apps/metrics-server",
      "metrics-server",
    ],
    ["wait --for=condition=ready pod -l k8s-app=kube-dns -n kube-system --timeout=60s", "dns"],
    ["wait --for=condition=Ready pod --all -n ingress --timeout=5m", "ingress"],
    ["wait --for=condition=Ready pod --all -n shop", undefined],
    ["-n kube-system rollout status ds/calico-node", "ha-cluster"],
    ["-n kube-system rollout restart deployment/coredns", "dns"],
    ["-n kube-system patch deployment coredns --type=json -p []", "dns"],
    ["-n kube-system scale deployment coredns --replicas 2", "dns"],
    ["-n kube-system scale deployment coredns --replicas=0", undefined],
    ["-n ingress patch ds nginx-ingress-microk8s-controller -p {}", undefined],
    ["-n kube-system patch configmap coredns -p {}", undefined],
    ["rollout status deployment/coredns", undefined],
    ["-n kube-system wait --for=delete deployment/coredns", undefined],
    ["-n kube-system rollout status deployment/shop deployment/coredns", undefined],
    ["-n kube-system rollout status deployment/coredns --kubeconfig=other", undefined],
  ] as const)
    assert.equal(workloadCommandOf(line.split(" "))?.addon, addon, line);
});
