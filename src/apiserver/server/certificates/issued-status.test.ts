/** Tests PodCertificateRequests through the API: validation, tables, selectors and the permission to sign. */
import assert from "node:assert/strict";
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { after, test } from "node:test";
import { systemClock } from "#lib/async/system-clock.ts";
import type { HttpUser } from "#lib/base/http.ts";
import { nameTags } from "#lib/tls/certificate.ts";
import { authorityPem, namesExtension, pemOf, requestDer } from "#lib/tls/hand-made.test-support.ts";
import { jsonClient, testServer } from "../server.test-support.ts";
import { grant, issuedStatus, outcomeOf, requestSpec, stubKeys, tableCells } from "./api.test-support.ts";
import { issuedStatusErrors } from "./issued-status.ts";

let nowMs = Date.UTC(2030, 0, 1);
const api = testServer({ clock: { ...systemClock, nowMs: () => nowMs } });
after(() => api.close());
const send = jsonClient(api);
const path = "/apis/certificates.k8s.io/v1/namespaces/default/podcertificaterequests";

const create = (name: string, spec: object = {}, query = "") =>
  send("POST", path + query, { metadata: { name }, spec: { ...requestSpec, ...spec } });
const tryCreate = async (spec: object): Promise<string> => outcomeOf(await create("x", spec, "?dryRun=All"));
const condition = (type: string, status = "True") => ({ ...issuedStatus(nowMs).conditions[0], type, status });

async function setStatus(target: string, status: object, user?: HttpUser): Promise<string> {
  const [name, query = ""] = target.split("?");
  const { body } = await send("GET", `${path}/${name}`);
  return outcomeOf(
    await send("PUT", `${path}/${name}/status?${query}`, { ...body, status }, user && { user }),
  );
}

test("a new request is pending, and can be selected by signer, pod and node", async () => {
  const spec = { ...requestSpec, signerName: "pki.test/new", podName: "new", nodeName: "new" };
  const { body } = await send("POST", path, {
    metadata: { name: "new" },
    spec,
    status: { conditions: [condition("Denied")] },
  });
  assert.deepEqual(
    [body.spec.maxExpirationSeconds, body.status, body.metadata.generation],
    [86_400, {}, undefined],
  );
  await create("other");
  for (const selector of ["spec.signerName=pki.test/new", "spec.podName=new", "spec.nodeName=new"])
    assert.deepEqual(await tableCells(api, path, selector), [
      ["new", "new", "default", "new", "pki.test/new", "Pending", "<none>"],
    ]);
  assert.equal((await send("GET", `${path}?fieldSelector=spec.podUID=u1`)).status, 400);
});

test("validates the spec", async () => {
  const { body } = await send("POST", path, { metadata: { name: "x" }, spec: {} });
  assert.deepEqual(
    body.details.causes.map(({ field }: { field: string }) => field),
    [
      ...Object.keys(requestSpec)
        .slice(0, -1)
        .map((field) => `spec.${field}`),
      "spec",
    ],
  );
  for (const [spec, expected] of [
    [{ maxExpirationSeconds: 3600, podUID: "u".repeat(128) }, /^201$/],
    [{ maxExpirationSeconds: 7_862_400, signerName: "notkubernetes.io/x" }, /^201$/],
    [{ maxExpirationSeconds: 3599 }, /range \[3600, 7862400\]$/],
    [{ maxExpirationSeconds: 7_862_401 }, /range \[3600, 7862400\]$/],
    [{ maxExpirationSeconds: 86_401, signerName: "a.kubernetes.io/x" }, /range \[3600, 86400\]$/],
    [{ nodeUID: "u".repeat(129) }, /spec.nodeUID: Too long/],
    [{ unverifiedUserAnnotations: { "Pki.Test/Role": "a" } }, /^201$/],
    [{ unverifiedUserAnnotations: { Role: "a" } }, /"role": must be a domain-prefixed key/],
    [{ unverifiedUserAnnotations: { "a/b": "c".repeat(262_142) } }, /Too long/],
  ] as const)
    assert.match(await tryCreate(spec), expected);
});

test("the stub must be signed by a strong key", async () => {
  const curve = (namedCurve: string) => generateKeyPairSync("ec", { namedCurve });
  const valid = requestDer(stubKeys);
  for (const [der, expected] of [
    [requestDer(stubKeys, Buffer.from("3010310e300c06035504030c0561646d696e", "hex")), /^201$/],
    [requestDer(generateKeyPairSync("rsa", { modulusLength: 1024 })), /"1024-bit modulus"/],
    [requestDer(curve("P-224")), /"curve P-224"/],
    [requestDer(curve("secp256k1")), /valid PKCS#10/],
    [requestDer(generateKeyPairSync("ed448")), /unknown public key type/],
    [Buffer.from(pemOf(valid, "CERTIFICATE REQUEST")), /valid PKCS#10/],
    [Buffer.concat([valid, Buffer.alloc(2)]), /valid PKCS#10/],
    [Buffer.from(valid.with(-1, valid.at(-1)! ^ 1)), /invalid signature$/],
    [Buffer.alloc(10_241), /Too long/],
  ] as const)
    assert.match(await tryCreate({ stubPKCS10Request: der.toString("base64") }), expected);
});

test("the spec never changes, and the status only once and through its subresource", async () => {
  const status = issuedStatus(nowMs);
  const patch = (target: string, body: object) => send("PATCH", `${path}/${target}`, body);
  await create("once");
  const labelled = await patch("once", { metadata: { labels: { a: "b" } }, status });
  assert.deepEqual([labelled.body.metadata.labels, labelled.body.status], [{ a: "b" }, {}]);
  assert.match(
    outcomeOf(await patch("once", { spec: { podName: "b" } })),
    /"PodName":"b".* field is immutable$/,
  );
  const { body } = await patch("once/status", {
    metadata: { labels: { a: "c" } },
    spec: { podName: "b" },
    status,
  });
  assert.deepEqual([body.metadata.labels, body.spec.podName, body.status], [{ a: "b" }, "cart", status]);
  assert.equal((await tableCells(api, path, "metadata.name=once"))[0]![5], "Issued");
  nowMs += 3600_000;
  const user = await grant(send, "repeater", [
    { verbs: ["update"], resources: ["podcertificaterequests/status"] },
  ]);
  assert.equal(await setStatus("once", status, user), "200");
  for (const other of [{}, issuedStatus(nowMs)])
    assert.match(await setStatus("once", other), /immutable after/);
});

test("validates the signer's response", async () => {
  await create("checked");
  const issued = (options?: Parameters<typeof issuedStatus>[1]) => issuedStatus(nowMs, options);
  const named = (tag: number, name: string) => issued({ extensions: [namesExtension([tag, name])] });
  const good = issued();
  const { conditions, certificateChain: leaf, notBefore, notAfter } = good;
  const chain = (certificateChain: string) => ({ ...good, certificateChain });
  const [garbage, key] = [pemOf(Buffer.alloc(3)), pemOf(Buffer.alloc(3), "PRIVATE KEY")];
  for (const [status, expected] of [
    [chain(`text\n${leaf}${authorityPem()}`), /^200$/],
    [{ conditions: [condition("Failed")] }, /^200$/],
    [{ conditions: [condition("Approved")] }, /conditions.\[0\].type: Unsupported value/],
    [{ conditions: [condition("Issued", "False")] }, /conditions.\[0\].status: Unsupported value/],
    [{ conditions: [condition("Denied"), condition("Failed")] }, /conditions.\[1\].type: .* at most one/],
    [{ conditions: [{ ...condition("Denied"), reason: "" }] }, /conditions\[0\].reason: Required/],
    [{ conditions: [condition("Denied")], notAfter }, /non-condition status fields must be empty/],
    [{ certificateChain: leaf }, /status is immutable unless/],
    [chain(leaf.padEnd(102_401)), /Too long/],
    [chain("text"), /at least one certificate$/],
    [chain(key + leaf), /entirely of CERTIFICATE/],
    [chain(garbage), /leaf certificate does not parse/],
    [named(nameTags.dns, ""), /empty DNSName$/],
    [named(nameTags.dns, ".a..b"), /contain '..'\n.*start or end with '.'$/],
    [named(nameTags.email, "a@b.test"), /^200$/],
    [named(nameTags.email, "a"), /invalid EmailAddress$/],
    [chain(authorityPem()), /not issued to the requested public key$/],
    [
      { conditions, certificateChain: leaf },
      /notBefore: Required.*\n.*notAfter: Required.*\n.*beginRefreshAt: Required/,
    ],
    [{ ...good, notBefore: notAfter }, /NotBefore time encoded/],
    [issued({ from: -299 }), /^200$/],
    [issued({ from: -300 }), /within 5 minutes/],
    [issued({ from: 300 }), /within 5 minutes/],
    [{ ...good, notAfter: notBefore }, /NotAfter time encoded/],
    [issued({ from: 0, to: 3599 }), /: 3599000000000: .* >= 1 hour$/],
    [issued({ from: 0, to: 86_400, refresh: 600 }), /^200$/],
    [issued({ from: 0, to: 86_401 }), /maxExpirationSeconds \(86400\)$/],
    [issued({ from: 0, refresh: 599 }), /after status.notBefore$/],
    [issued({ from: 0, refresh: 3000 }), /^200$/],
    [issued({ from: 0, refresh: 3001 }), /before status.notAfter$/],
    [chain(leaf + key), /entirely of CERTFICATE/],
    [chain(leaf + garbage), /intermediate certificate does not parse/],
  ] as const)
    assert.match(await setStatus("checked?dryRun=All", status), expected);
});

test("a certificate with another type of key leaves no OpenSSL error behind for the next caller", () => {
  const status = { ...issuedStatus(nowMs), certificateChain: authorityPem() };
  assert.equal(issuedStatusErrors({ metadata: {}, spec: requestSpec, status }, nowMs).length, 1);
  assert.throws(() => createPrivateKey("x"), { code: "ERR_OSSL_UNSUPPORTED" });
});

test("issuing and denying need the permission to sign", async () => {
  await create("signed");
  for (const [verb, signer, isAllowed] of [
    ["sign", "pki.test/web", true],
    ["sign", "pki.test/*", true],
    ["sign", "other.test/*", false],
    ["attest", "pki.test/web", false],
  ] as const) {
    const user = await grant(send, `${verb} ${signer}`, [
      { verbs: ["update"], resources: ["podcertificaterequests/status"] },
      { verbs: [verb], resources: ["signers"], resourceNames: [signer] },
    ]);
    const refusal = `422 spec.signerName: Forbidden: User "${user.name}" is not permitted to "sign" for signer "pki.test/web"`;
    for (const status of [issuedStatus(nowMs), { conditions: [condition("Denied")] }])
      assert.equal(await setStatus("signed?dryRun=All", status, user), isAllowed ? "200" : refusal);
  }
});
