import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { readInstalledKeys, verifySignature } from "./signature.ts";
import { SigningKeys, skipUnlessGpg } from "./signing-keys.test-support.ts";

describe("signatures", { skip: skipUnlessGpg }, () => {
  const content = "0123  trivet-1.1.0.tgz\n";
  let keys: SigningKeys;
  before(() => void (keys = new SigningKeys("old", "new")));
  after(() => keys[Symbol.dispose]());

  function verify(text: string, signature: string, installed: string): Promise<void> {
    const path = join(keys.home, "installed.asc");
    writeFileSync(path, installed);
    return verifySignature(Buffer.from(text), Buffer.from(signature), readInstalledKeys([path, "/absent"])!);
  }

  test("a release that both keys sign is accepted with either", async () => {
    for (const name of ["old", "new"])
      await verify(content, keys.sign(content, "old", "new"), keys.publicKeys(name));
  });

  test("a changed file is refused", async () => {
    await assert.rejects(
      verify(`${content} `, keys.sign(content, "old"), keys.publicKeys("old")),
      /has been changed/,
    );
  });

  test("another key is refused until it is appended, also from Windows", async () => {
    const signature = keys.sign(content, "new");
    await assert.rejects(verify(content, signature, keys.publicKeys("old")), /the unknown key [\dA-F]{16}\./);
    await verify(
      content,
      signature,
      `\uFEFF${keys.publicKeys("old")}${keys.publicKeys("new")}`.replaceAll("\n", "\r\n"),
    );
  });

  test("only a detached signature of this file counts", async () => {
    const ofOtherText = keys.gpg(["--local-user=old", "--clearsign"], "other\n");
    for (const signature of ["", "<html>", keys.publicKeys("old"), ofOtherText])
      await assert.rejects(verify(content, signature, keys.publicKeys("old")), /its signature is not valid/);
  });

  test("an expired key is refused", async () => {
    const in2020 = "--faked-system-time=20200101T000000!";
    keys.gpg([in2020, "--quick-generate-key", "expired", "ed25519", "sign", "1d"]);
    const signature = keys.gpg([in2020, "--local-user=expired", "--armor", "--detach-sign"], content);
    await assert.rejects(verify(content, signature, keys.publicKeys("expired")), /expired or revoked/);
  });

  test("a key file without a key is an error, and no file means no key", () => {
    assert.throws(() => verify(content, "", keys.secretKeys("old")), /has no public key/);
    assert.equal(readInstalledKeys(["/absent"]), undefined);
  });
});
