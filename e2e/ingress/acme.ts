/**
 * Tests certificate issuance against an ACME server, Debian's pebble.
 *
 * `../ingress.test.ts` runs these cases. Its fixture, `stage`, has an API server, Trivet's ingress controller and a
 * real nginx proxy. The Services v1, v2 and v3 are echo servers.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { get } from "node:https";
import { dirname, join } from "node:path";
import dns from "dns-packet";
import { formatExposition } from "#lib/base/exposition.ts";
import { until } from "#lib/testing/until.test-support.ts";
import { issueCertificate } from "#cluster/pki/certificates.ts";
import { acmeAnnotation, ingressKey } from "#ingress/names.ts";
import { ingressPrograms } from "../../scripts/test-programs/ingress.ts";
import { expectResponses } from "./clients.ts";
import { ingress } from "./ingresses.ts";
import type { Scenarios } from "./scenarios.ts";
import { addresses, named } from "./stage.ts";
import type { Stage } from "./stage.ts";

export const acmeScenarios: Scenarios = {
  async "ACME certificates are issued, and renewed when a third of their lifetime remains"(stage) {
    const stop = await startPebble(stage);
    try {
      const data = {
        "acme-directory": "https://127.0.0.1:14000/dir",
        "acme-ca": stage.authority.certificate,
      };
      const acmeIngress = (name: string, ...hosts: string[]) =>
        ingress(
          name,
          hosts.map((host) => `${host}/*=v1`),
          { [acmeAnnotation]: "true" },
          { tls: [{ hosts, secretName: name }] },
        );
      await stage.apply(
        named("ConfigMap", ingressKey, { data }),
        await stage.tlsSecret("theirs", "theirs.test"),
      );
      await stage.apply(
        acmeIngress("shop", "shop.test"),
        acmeIngress("theirs", "theirs.test"),
        acmeIngress("wild", "*.wild.test"),
        acmeIngress("wrong", "nowhere.test"),
      );
      await stage.warning("shop", "CertificateIssued");
      await stage.warning("wild", "AcmeFailed", "wildcards are not supported");
      await stage.warning("wrong", "AcmeFailed", "failed to validate nowhere.test");
      const warnings = () => stage.host.warnings().join("\n");
      await until(
        () => /failed to issue .* default\/wrong: failed to validate nowhere.test/.test(warnings()),
        "the warning",
      );
      assert.match(warnings(), /Secret default\/theirs expires at/);
      const metrics = formatExposition(stage.host.metrics());
      assert.match(metrics, /acme_failing\{namespace="default",secret="wrong"\} 1\n/);
      assert.match(metrics, /expiration_timestamp_seconds\{namespace="default",secret="theirs"\} \d{10}\n/);
      await stage.apply(acmeIngress("shop", "shop.test", "www.shop.test"));
      await stage.warning("shop", "CertificateIssued", "shop.test, www.shop.test");
      // Like every test certificate, this one became valid a few minutes ago. It expires in one minute.
      const pair = {
        commonName: "old",
        hosts: ["old.test"],
        usages: ["server" as const],
        validDays: 1 / 1440,
      };
      const old = await issueCertificate(stage.authority, pair);
      const managedAnnotations = { [acmeAnnotation]: data["acme-directory"] };
      const fresh = await stage.tlsSecret("fresh", "fresh.test");
      await stage.apply(
        { ...fresh, metadata: { ...fresh.metadata, annotations: managedAnnotations } },
        named(
          "Secret",
          "old",
          { stringData: { "tls.crt": old.certificate, "tls.key": old.key } },
          managedAnnotations,
        ),
        acmeIngress("fresh", "fresh.test"),
        acmeIngress("old", "old.test"),
      );
      await stage.warning("old", "CertificateIssued");
      const root = await once(
        get("https://127.0.0.1:15000/roots/0", {
          ca: stage.authority.certificate,
        }),
        "response",
      );
      const ca = Buffer.concat(await Array.fromAsync<Buffer>(root[0]));
      await expectResponses(
        ["https://www.shop.test/", "v1", { ca, rejectUnauthorized: true }],
        ["https://old.test/", "v1", { ca, rejectUnauthorized: true }],
        ["https://fresh.test/", "v1", { ca: stage.authority.certificate, rejectUnauthorized: true }],
        ["https://theirs.test/", { certificate: "theirs.test" }],
      );
    } finally {
      stop();
    }
  },
};

/** Starts pebble and a DNS server that resolves every name except "nowhere.test" to the node. */
async function startPebble({ dir, authority }: Stage): Promise<() => void> {
  const dnsServer = createSocket("udp4", (message, { port, address }) => {
    const { id, questions = [] } = dns.decode(message);
    const known = questions.filter(({ type, name }) => type === "A" && name !== "nowhere.test");
    const answers = known.map(({ name }) => ({ type: "A" as const, name, data: addresses.node }));
    dnsServer.send(dns.encode({ type: "response", id, questions, answers }), port, address);
  }).bind(8053, "127.0.0.1");
  const pair = await issueCertificate(authority, {
    commonName: "pebble",
    hosts: ["127.0.0.1"],
    usages: ["server"],
    validDays: 1,
  });
  const [config, pem] = ["pebble.json", "pebble.pem"].map((name) => join(dirname(dir), name)) as [
    string,
    string,
  ];
  writeFileSync(pem, `${pair.certificate}\n${pair.key}`);
  const listen = { listenAddress: "127.0.0.1:14000", managementListenAddress: "127.0.0.1:15000" };
  writeFileSync(
    config,
    JSON.stringify({ pebble: { ...listen, certificate: pem, privateKey: pem, httpPort: 80, tlsPort: 443 } }),
  );
  const pebble = spawn(ingressPrograms.pebble, ["-config", config, "-dnsserver", "127.0.0.1:8053"], {
    env: { PEBBLE_VA_NOSLEEP: "1", PEBBLE_WFE_NONCEREJECT: "10" },
    stdio: "ignore",
  });
  await expectResponses([
    "https://localhost:14000/dir",
    200,
    { host: "127.0.0.1", localAddress: "127.0.0.1" },
  ]);
  return () => {
    pebble.kill();
    dnsServer.close();
  };
}
