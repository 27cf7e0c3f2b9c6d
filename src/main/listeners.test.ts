/** Lists every file that opens a listening socket, and who may use that socket. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { sourceFilesWith } from "./source-files.test-support.ts";

/** A listener with credentials names the test that shows who may use it. The others say why they need none. */
const listeners: Record<string, { test: string } | { open: string }> = {
  "addons/registry/auth-proxy.ts": { test: "addons/registry/access.test.ts" },
  "apiserver/server/listener/listener.ts": { test: "main/routes.test.ts" },
  "cluster/membership/founders.ts": { test: "cluster/membership/founders.test.ts" },
  "datastore/etcd/grpc/server.ts": { test: "main/routes.test.ts" },
  "datastore/replica/peers/peer-transport.ts": { test: "main/routes.test.ts" },
  "network/wireguard/exchange-server.ts": { test: "network/wireguard/exchange-server.test.ts" },
  "node/kubelet/stream/server.ts": { test: "node/kubelet/stream/routes.test.ts" },

  "addons/registry/preparation.ts": { open: "tests whether the port is free" },
  "addons/registry/relay.ts": {
    open: "loopback; passes connections to the registry, which authenticates them",
  },
  "apiserver/server/listener/http1-requests.ts": { open: "parses the connections of listener.ts" },
  "datastore/etcd/grpc/plain-http.ts": { open: "parses the connections of grpc/server.ts" },
  "ingress/node/proxy.ts": { open: "tests whether a port is free" },
  "lab/publisher-process.ts": { open: "loopback; passes connections to a lab's nodes" },
  "lab/relay-process.ts": { open: "part of a lab's virtual network, and not of a node" },
  "lib/host/address-fallback.ts": { open: "a client's socket, which only looks up a route" },
  "lib/http/health-server.ts": { open: "read-only; its callers are listed here" },
  "network/dns/exchange.ts": { open: "a client's socket, for one forwarded query" },
  "network/dns/listener.ts": { open: "cluster DNS" },
  "network/liveness/message-socket.ts": { open: "the failure detector's messages between overlay addresses" },
  "network/mdns/socket.ts": { open: "mDNS, bound to a link-local multicast group" },
  "network/proxy/health-checks.ts": { open: "a Service's healthCheckNodePort" },
  "network/proxy/proxy.ts": { open: "the proxy's health, and its metrics on loopback" },
  "node/kubelet/stream/health.ts": { open: "the kubelet's health, on loopback by default" },
  "node/resource-managers/sockets.ts": { open: "Unix sockets, protected by file permissions" },
  "ops/images/push-receiver.ts": {
    open: "loopback, during a load; only for connections of root and of the engine's user",
  },
  "ops/service/pause-notice-process.ts": { open: "only says that the cluster is paused" },
  "ops/service/preflight.ts": { open: "tests whether a port is free" },
  "ops/status/compose-status.ts": { open: "a Unix socket in the data directory" },
  "test-cluster/envtest/etcd-main.ts": {
    open: "loopback and without credentials, like the etcd that envtest starts",
  },
};

test("every listener is declared", () => {
  const opensSocket = /\b(create(Http|Secure)?Server|createSocket|serveWhenFree|new (\w+\.)?Server)\(/;
  assert.deepEqual(sourceFilesWith(opensSocket), Object.keys(listeners).sort());
  for (const each of Object.values(listeners))
    if ("test" in each) assert.ok(existsSync(join(import.meta.dirname, "..", each.test)), each.test);
});
