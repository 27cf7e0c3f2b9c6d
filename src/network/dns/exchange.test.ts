import assert from "node:assert/strict";
import { test } from "node:test";
import { createServer, setDefaultCACertificates } from "node:tls";
import { encode, streamEncode } from "dns-packet";

import { createAuthority, issue } from "#cluster/pki/signing.ts";
import { freePort, listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { exchange } from "./exchange.ts";
import { listen } from "./listener.ts";
import { writeRejection } from "./message.ts";
import { questionBytes } from "./raw-reply.ts";

test("an error without a question is a response, but NXDOMAIN without a question is not", async (t) => {
  const port = await freePort();
  let rcode: "REFUSED" | "NXDOMAIN" = "REFUSED";
  const server = await listen("127.0.0.1", port, (query) => writeRejection(query.readUInt16BE(0), rcode));
  t.after(() => server.close());
  const query = encode({ id: 7, questions: [{ type: "A", name: "www.example" }] });
  const reply = await exchange(`tcp://127.0.0.1:${port}`, query, t.signal);
  assert.deepEqual([reply.rcode, questionBytes(reply.bytes)], [5, questionBytes(query)]);
  rcode = "NXDOMAIN";
  await assert.rejects(exchange(`tcp://127.0.0.1:${port}`, query, t.signal), /does not match/);
});

test("DNS over TLS verifies the server's name", async (t) => {
  const authority = await createAuthority("test", 1);
  const request = { commonName: "dns", hosts: ["dns.example"], validDays: 1 };
  const { certificate: cert, key } = await issue(authority, { ...request, usages: ["server"] });
  setDefaultCACertificates([authority.certificate]);
  const query = { id: 7, questions: [{ type: "A" as const, name: "missing.example" }] };
  await using server = createServer({ cert, key }, (socket) =>
    socket
      .on("error", () => {})
      .resume()
      .end(streamEncode({ ...query, type: "response", flags: 3 })),
  );
  const port = await listenOnFreePort(server);
  const send = (name: string) => exchange(`tls://127.0.0.1:${port}/${name}`, encode(query), t.signal);
  assert.equal((await send("dns.example")).rcode, 3);
  for (const name of ["other.example", ""])
    await assert.rejects(send(name), { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
});
