import assert from "node:assert/strict";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { findExecutable } from "#lib/host/paths.ts";
import { run } from "#lib/host/subprocess.ts";
import { needs } from "#lib/testing/needs.test-support.ts";
import type { Host } from "#migration/hosts/host.ts";
import { copyFinal, copyLive, verifyLive } from "./directory-copy.ts";
import type { Transfer } from "./rsync.ts";

const local: Host = { name: "here" };
const remote: Host = { name: "there", ssh: { options: ["-F", "it's a file"], address: "fd00::1" } };
const routes = {
  "on one machine": [local, local],
  "from another machine": [remote, local],
  "between two other machines": [remote, remote],
} as const;

const sh = (cwd: string, script: string) => run("sh", ["-ec", script], { cwd });
const describeTree = (path: string) =>
  sh(
    path,
    String.raw`find . -printf '%p %y %m %n %U:%G %T@ %l\n' | sort; find . -type f -exec cksum {} + | sort`,
  );

describe("copying a directory", { skip: !findExecutable("rsync") && needs.debianPackages }, () => {
  let root: string;
  before(() => {
    root = mkdtempSync(join(tmpdir(), "trivet-copy-"));
    // Like the real programs, but they stay on this machine and keep the user.
    for (const [name, script] of Object.entries({
      ssh: 'shift 3; exec sh -c "$*"',
      sudo: 'shift; exec "$@"',
      // The cat of uutils 0.8 hangs between a socket and a pipe.
      cat: `[ $# = 0 ] && [ -S /dev/stdin ] && [ ! -f /dev/stdout ] || exec ${findExecutable("cat")} "$@"`,
    })) {
      writeFileSync(join(root, name), `#!/bin/sh\n${script}\n`);
      chmodSync(join(root, name), 0o755);
    }
    process.env["PATH"] = `${root}:${process.env["PATH"]}`;
  });
  after(() => rmSync(root, { recursive: true }));

  for (const [route, [sender, receiver]] of Object.entries(routes)) {
    function prepare(): Transfer {
      const parent = mkdtempSync(join(root, "case-"));
      const from = { host: sender, path: join(parent, "it's $(a) [v]olume*") };
      const to = { host: receiver, path: join(parent, "the copy") };
      for (const { path } of [from, to]) mkdirSync(path);
      return { from, to, onProgress() {} };
    }

    it(`makes an exact copy ${route}`, async () => {
      let copiedBytes = 0;
      const transfer = { ...prepare(), onProgress: (bytes: number) => (copiedBytes = bytes) };
      const { from, to } = transfer;
      await sh(
        from.path,
        `mkdir -m 2750 sub; head -c 3000000 /dev/urandom > sub/large; echo old > '#same size'; echo 1 > gone
        echo 1 > a; ln a b; ln a c; ln '#same size' sub/link; ln -s /etc/passwd outside; mkfifo pipe; truncate -s 9M holes; chmod 700 .`,
      );
      await copyLive(transfer);
      assert.ok(copiedBytes >= 3_000_000);
      assert.ok(statSync(join(to.path, "holes")).blocks < 100);
      const verifiedUntil = await verifyLive(transfer);
      await sh(
        from.path,
        `rm gone b; echo 2 > b; echo more >> sub/large; echo 1 > 'new\nline'
        touch -r '#same size' time; echo new > '#same size'; touch -r time '#same size'`,
      );
      const expected = await describeTree(from.path);
      await copyFinal(transfer, verifiedUntil);
      assert.equal(await describeTree(to.path), expected);
      assert.equal(await describeTree(from.path), expected);
    });

    it(`repairs a corrupt copy ${route}`, async () => {
      const transfer = prepare();
      await sh(transfer.from.path, "echo good > file; touch -d @1 file");
      await sh(transfer.to.path, "echo evil > file; touch -d @1 file");
      await verifyLive(transfer);
      assert.equal(await sh(transfer.to.path, "cat file"), "good\n");
    });

    for (const side of ["from", "to"] as const)
      it(`fails if the directory to copy ${side} is missing ${route}`, async () => {
        const transfer = prepare();
        rmSync(transfer[side].path, { recursive: true });
        await assert.rejects(copyFinal(transfer, 0), /failed to copy .*No such file or directory/);
      });
  }
});
