/** Declares the settings that `trivet up` stores in node-settings.json, and that `readNodeSettings` returns. */
import { list, map, matching, oneOf, orText, record } from "#kube/config-file/shapes.ts";
import { apiServerSettings } from "./api-server.ts";
import { labels, taints } from "./labels-and-taints.ts";
import { section, setting } from "./setting.ts";
import * as value from "./values.ts";

const handler = matching(
  "a DNS label, as the handler of a RuntimeClass",
  /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/,
);

const runtimeFields = record({
  program: { shape: value.path, description: "a runc-compatible binary, or the shim binary if type is set" },
  type: {
    shape: matching("a name such as io.containerd.runsc.v1", /^[\w-]+(\.[\w-]+)+$/),
    description: "containerd's name for the shim (default io.containerd.runc.v2)",
  },
  options: { shape: map(matching("a word", /^\w+$/), value.text, ""), description: "options for the shim" },
  "pod-annotations": {
    shape: list(value.text),
    description: "pod annotations to pass to the runtime, such as dev.gvisor.*",
  },
});

const runtime = orText(runtimeFields, (program) => ({ program }));
const runtimes = map(handler, runtime, {});

export const nodeSettings = {
  ...section("Node", "kubelet", "immediately", {
    labels: setting("<labels>", labels, "labels of this node: KEY=VALUE", { default: {} }),
    taints: setting("<taints>", taints, "taints of this node: KEY=VALUE:EFFECT", { default: [] }),
  }),
  ...section("Node", "kubelet", "at restart", {
    "second-address": setting(
      "<ip>",
      value.nodeAddress,
      "with dual stack, the node's address in the second family (default: from the same interface)",
    ),
    runtimes: setting("<runtimes>", runtimes, "container runtimes for RuntimeClasses: HANDLER=BINARY"),
    "kubelet-config": setting(
      "<file>",
      value.path,
      "a KubeletConfiguration: reservations, eviction, shutdown, static pods",
    ),
    "image-dir": setting(
      "<directory>",
      value.path,
      "import the image archives in this directory, at start and when they change",
    ),
    "host-layout": setting(
      "<layout>",
      oneOf("standard", "private"),
      '"standard" provides the host paths of a kubeadm node, and "private" does not (default: as in the cluster; standard in a new one)',
      { isKept: true },
    ),
  }),
  ...section("Node", "control-plane", "at restart", {
    "manifest-dir": setting(
      "<directory>",
      value.path,
      "apply the manifests in this directory, at start and when they change",
    ),
  }),
  ...section("Networking", "node", "at restart", {
    mtu: setting(
      "<bytes>",
      value.mtu,
      "MTU of the network between the nodes, if lower than that of the node's interface",
    ),
    "wireguard-endpoint": setting(
      "<ip>",
      value.ipAddress,
      "this node's public address for WireGuard, if it differs from the node's address",
    ),
  }),
  ...section("Networking", "kubelet", "at restart", {
    "localhost-node-ports": setting("[bool]", value.yesOrNo, "also serve NodePorts on 127.0.0.1"),
    "localhost-registry-push": setting(
      "[bool]",
      value.yesOrNo,
      "let every program on the registry's node push to localhost:32000 without a login",
    ),
  }),
  ...section("API server", "control-plane", "immediately", {
    "tls-sans": setting(
      "<names>",
      list(value.certificateName),
      "additional DNS names and addresses for the API server's certificate",
      { default: [] },
    ),
  }),
  ...apiServerSettings,
};
