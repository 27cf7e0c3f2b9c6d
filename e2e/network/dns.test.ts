/** Compares the outcomes of lookups through Trivet's DNS server and through CoreDNS. `npm run bench dns` has the times. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { decode, encode } from "dns-packet";

import { needs } from "#lib/testing/needs.test-support.ts";
import { readCustomConfig } from "#network/dns/custom/server-blocks.ts";
import type { MessageHandler } from "#network/dns/listener.ts";
import { findExecutable } from "#ops/service/preflight.ts";
import { clients, cliTools } from "../../scripts/test-programs/clients.ts";
import { must, run, skipUnlessRoot, waitFor } from "../harness/harness.ts";
import { resolverFor, startCoreDns, startTrivet, startUpstreams } from "./dns/servers.ts";
import { healthy, scenarios } from "./dns/upstreams.ts";

const skip =
  skipUnlessRoot ||
  (!(clients.isInstalled && cliTools.isInstalled) && needs.condaForge) ||
  (!findExecutable("musl-gcc") && needs.debianPackages);

const clientNames = ["glibc", "musl", "Go"];

test("glibc, musl and Go resolve names despite imperfect upstreams", { skip, concurrency: 3 }, async (t) => {
  await using resources = new AsyncDisposableStack();
  const lookUp = await prepareClients(resources);
  const successfulClients = async (server: string): Promise<string[]> => {
    const addresses = await lookUp(`nameserver ${server}\nsearch .`, (client) => `${client}.example`);
    return clientNames.filter((_, index) => addresses[index]!.startsWith("127.9.0."));
  };

  const subtests = Object.entries(scenarios).map(([name, upstreams]) =>
    t.test(name, async (subtest) => {
      await using stack = new AsyncDisposableStack();
      const servers: string[] = [];
      for (const start of [startTrivet, startCoreDns])
        servers.push(await start(stack, await startUpstreams(stack, upstreams())));
      const [trivet, coreDns] = await Promise.all(servers.map(successfulClients));
      assert.deepEqual(trivet, clientNames);
      // In the other scenarios CoreDNS may fail, often depending on its random choice of a server.
      if (name === "healthy" || name === "truncates") assert.deepEqual(coreDns, trivet);
      subtest.diagnostic(`clients that succeed with CoreDNS: ${coreDns!.join(", ") || "none"}`);
    }),
  );
  await Promise.all(subtests);
});

test("glibc, musl and Go follow aliases and wildcards with a pod's search path", { skip }, async () => {
  await using stack = new AsyncDisposableStack();
  const lookUp = await prepareClients(stack);
  const server = await startTrivet(stack, await startUpstreams(stack, [healthy]), undefined, {
    hosts: "127.9.0.50 *.apps.example *.local\n127.9.0.51 admin.apps.example",
    aliases: JSON.stringify({
      "login.apps.example": "web.shop.svc.cluster.local",
      "*.shop.example": "login.apps.example",
      "*.cdn.example": "origin.cdn.example",
      "loop.example": "a.loop.example",
      "*.loop.example": "loop.example",
    }),
  });
  const resolvConf = `nameserver ${server}\nsearch shop.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5`;
  const [service, upstream, none] = ["127.9.0.100", "127.9.0.1", ""];
  const expected = {
    web: service,
    "login.apps.example": service,
    "eu.cart.shop.example": service,
    "a.b.APPS.example": "127.9.0.50",
    "admin.apps.example": "127.9.0.51",
    "apps.example": upstream,
    "images.cdn.example": upstream,
    "loop.example": none,
  };
  await waitFor(
    "the settings",
    async () => String(await resolverFor(server).resolve4("a.local")) === "127.9.0.50",
  );
  for (const [name, address] of Object.entries(expected))
    assert.deepEqual(await lookUp(resolvConf, () => name), [address, address, address], name);
});

test("coredns-custom gives the same answers as in CoreDNS", { skip }, async () => {
  await using stack = new AsyncDisposableStack();
  const [main = "", corporate = ""] = await startUpstreams(stack, [echoName("main"), echoName("corporate")]);
  const custom = {
    "rewrites.override": String.raw`
      rewrite name login.example sso.example
      rewrite continue name exact first.example login.example
      rewrite name suffix .old.example .new.example answer auto
      rewrite name prefix dev staging answer auto
      rewrite name substring blue.test green.test answer auto
      rewrite stop {
        name regex (.*)-(eu|us)\.shop\.example {2}.{1}.example
        answer name (eu|us)\.(.*)\.example {2}-{1}.shop.example
      }`,
    "templates.override": String.raw`
      template IN A apps.example {
        match "^ip-(?P<last>\d+)\.apps\.example\.$"
        answer "{{ .Name }} 60 IN A 192.0.2.{{ .Group.last }}"
        fallthrough
      }
      template IN A wild.example {
        answer "{{.Name}} 60 IN A 192.0.2.1"
      }
      template IN TXT wild.example {
        match ^(\w+)[.]wild
        answer "{{ .Name }} 60 IN TXT \"{{ index .Match 1 }} in {{ .Zone }}\""
        fallthrough
      }
      template IN SRV wild.example {
        answer "{{ .Name }} 60 IN SRV 1 2 389 ldap.example."
      }
      template IN A www.example {
        answer "{{ .Name }} 60 IN CNAME a.wild.example"
      }
      template ANY ANY ads.example {
        rcode NXDOMAIN
      }`,
    "corp.server": `corp.example:53, lan {
      errors
      forward . ${corporate} {
        except secret.corp.example
        force_tcp
      }
      hosts {
        192.0.2.7 git.corp.example # comment
        2001:db8::7 git.corp.example
        fallthrough
      }
      rewrite name wiki.corp.example pages.example
    }`,
    "home.server": "home.example {\n hosts {\n 192.0.2.8 nas.home.example\n }\n}",
  };
  assert.deepEqual(readCustomConfig(custom, "cluster.local").problems, []);
  const names =
    `other.example login.example LOGIN.example a.login.example first.example a.old.example old.example
    dev.example device.example a.blue.test cart-eu.shop.example ip-9.apps.example a.apps.example wild.example
    a.wild.example a.b.wild.example www.example a.ads.example git.corp.example a.corp.example notcorp.example
    a.secret.corp.example wiki.corp.example printer.lan nas.home.example a.home.example`.split(/\s+/);
  const answersOf = async (server: string): Promise<string[]> => {
    const lines: string[] = [];
    for (const name of names)
      for (const type of ["A", "AAAA", "TXT", "SRV"]) {
        const result = await resolverFor(server)
          .resolve(name, type)
          .catch(({ code }: NodeJS.ErrnoException) => code);
        lines.push(`${name} ${type} ${JSON.stringify(result)}`);
      }
    return lines;
  };
  const answers = await answersOf(await startTrivet(stack, [main], custom));
  assert.ok(answers.includes('wiki.corp.example TXT [["corporate pages.example"]]'));
  assert.deepEqual(answers, await answersOf(await startCoreDns(stack, [main], custom)));
});

/** Returns a function that resolves to each client's first address for a name, or an empty string if it has none. */
async function prepareClients(stack: AsyncDisposableStack) {
  const { path: directory } = stack.use(mkdtempDisposableSync(join(tmpdir(), "trivet-dns-")));
  const musl = join(directory, "lookup");
  await must("musl-gcc", ["-static", "-o", musl, join(import.meta.dirname, "dns/lookup.c")]);
  // kubectl is the Go client. It prints this response, which is the address that it has connected to.
  const mirror = stack.use(createServer(({ socket }, response) => response.end(socket.localAddress)));
  await once(mirror.listen(0, "0.0.0.0"), "listening");
  const { port } = mirror.address() as AddressInfo;
  const kubectl = ["env", "-i", "GODEBUG=netdns=go", cliTools.path("kubectl"), "get", "--raw", "/"];
  return async (resolvConf: string, nameFor: (client: string) => string): Promise<string[]> => {
    const path = join(directory, randomUUID());
    writeFileSync(path, `${resolvConf}\noptions attempts:1\n`);
    const launcher = ["--mount", "sh", "-ec", 'mount --bind "$0" /etc/resolv.conf; exec "$@"', path];
    const commands = [
      ["getent", "ahosts", nameFor("glibc")],
      [musl, nameFor("musl")],
      [...kubectl, "--server", `http://${nameFor("go")}:${port}`],
    ];
    const outcomes = await Promise.all(commands.map((each) => run("unshare", [...launcher, ...each])));
    return outcomes.map(({ stdout }) => stdout.split(/\s/)[0]!);
  };
}

/** The TXT record shows which server has received which name. */
function echoName(server: string): MessageHandler {
  return (query, ...rest) => {
    const { id, questions = [] } = decode(query);
    const { name, type } = questions[0]!;
    if (type !== "TXT") return healthy(query, ...rest);
    return encode({ id, type: "response", questions, answers: [{ type, name, data: `${server} ${name}` }] });
  };
}
