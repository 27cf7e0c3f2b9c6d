/** Runs Trivet's DNS server, CoreDNS and their upstream servers on port 53 of a test host's loopback addresses. */
import { Resolver } from "node:dns/promises";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { TestApi } from "#apiserver/server/test-api.test-support.ts";
import { customDnsName, dnsSettingsName } from "#kube/contracts/settings.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import { listen } from "#network/dns/listener.ts";
import type { MessageHandler } from "#network/dns/listener.ts";
import { startDns } from "#network/dns/start.ts";
import { clients } from "../../../scripts/test-programs/clients.ts";
import { startProgram } from "../../../scripts/test-programs/conda.ts";
import { waitFor } from "../../harness/harness.ts";

/** `custom` is the data of coredns-custom. Returns the server's address. */
type Start = (
  stack: AsyncDisposableStack,
  upstreams: string[],
  custom?: Record<string, string>,
) => Promise<string>;

const readiness = { "ready.server": "ready.test {\n hosts {\n 127.8.0.1 ready.test\n }\n}" };
let addressCount = 0;

/** `settings` is the data of kube-dns. The Service `web` in the namespace `shop` has the address 127.9.0.100. */
export async function startTrivet(
  stack: AsyncDisposableStack,
  upstreams: string[],
  custom?: Record<string, string>,
  settings: Record<string, string> = {},
): Promise<string> {
  const [api, address] = [new TestApi(), nextAddress()];
  api.put("services", {
    metadata: { namespace: "shop", name: "web" },
    spec: { clusterIP: "127.9.0.100" },
  });
  const maps = {
    [dnsSettingsName]: settings,
    [customDnsName]: { ...custom, ...readiness },
  };
  for (const [name, data] of Object.entries(maps))
    api.put("configmaps", {
      metadata: { namespace: "kube-system", name },
      data,
    });
  const server = startDns({
    client: api.client,
    nodeName: "n1",
    clusterDomain: "cluster.local",
    dnsServiceIP: "10.43.0.10",
    upstreams,
    avoids: () => false,
    clock: systemClock,
    logger: { debug() {}, info() {}, warn() {}, error: console.error },
  });
  stack.defer(() => server.close());
  stack.adopt(await listen(address, 53, server.handle), (listener) => listener.close());
  return whenReady(address);
}

/** The cache, the forwarding options and the imports are those of k3s. */
export const startCoreDns: Start = (stack, upstreams, custom) => {
  const { path } = stack.use(mkdtempDisposableSync(join(tmpdir(), "trivet-coredns-")));
  const address = nextAddress();
  const Corefile = `. {\n cache 30\n import *.override\n forward . ${upstreams.join(" ")}\n}\nimport *.server\n`;
  for (const [name, text] of Object.entries({ Corefile, ...custom, ...readiness }))
    writeFileSync(
      join(path, name),
      name.endsWith(".override") ? text : text.replace("{", `{\n bind ${address}`),
    );
  const server = startProgram(clients.path("coredns"), path, { conf: join(path, "Corefile") });
  stack.defer(() => server.close());
  return whenReady(address);
};

export async function startUpstreams(
  stack: AsyncDisposableStack,
  handlers: (MessageHandler | undefined)[],
): Promise<string[]> {
  const addresses = handlers.map(nextAddress);
  for (const [index, handler] of handlers.entries())
    if (handler) stack.adopt(await listen(addresses[index]!, 53, handler), (each) => each.close());
  return addresses;
}

/** Returns a client that, like a pod's, waits five seconds for a response. */
export function resolverFor(address: string): Resolver {
  const resolver = new Resolver({ timeout: 5000, tries: 1 });
  resolver.setServers([address]);
  return resolver;
}

function nextAddress(): string {
  return `127.53.0.${++addressCount}`;
}

async function whenReady(address: string): Promise<string> {
  await waitFor(
    `the DNS server on ${address}`,
    async () => String(await resolverFor(address).resolve4("ready.test")) === "127.8.0.1",
  );
  return address;
}
