import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { temporaryDirectory } from "#lib/testing/temporary-directory.test-support.ts";
import { missingPackages, programProblems } from "./program-checks.ts";

/** Returns a search on a host that has every program except the `missing` ones. */
function hostWith(t: TestContext, versions: Record<string, string>, missing: string[] = []) {
  const directory = temporaryDirectory(t);
  for (const [name, output] of Object.entries(versions))
    writeFileSync(join(directory, name), `#!/bin/sh\necho '${output.replaceAll("DIRECTORY", directory)}'\n`, {
      mode: 0o755,
    });
  return (name: string) =>
    missing.includes(name) ? undefined : name in versions ? join(directory, name) : "/bin/true";
}

test("supported versions, and builds without a version, are no problem", async (t) => {
  const find = hostWith(t, {
    containerd: "containerd github.com/containerd/containerd/v2 v2.2.1 dea7da59",
    runc: "runc version unknown\nspec: 1.0.2-dev",
    nft: "nftables v1.0.2 (Lester Gooch)",
    ip: "ip utility, iproute2-5.15.0, libbpf 0.5.0",
    iptables: "iptables v1.8.10 (nf_tables)",
  });
  assert.deepEqual(await programProblems(find), []);
});

test("an old program is named with its version, and fails only if every node needs it", async (t) => {
  const find = hostWith(t, {
    containerd: "containerd github.com/containerd/containerd 1.5.9-0ubuntu3",
    setpriv: "setpriv from util-linux 2.32.1",
    "dpkg-query": "containerd: DIRECTORY/containerd",
  });
  const problems = await programProblems(find);
  assert.deepEqual(
    problems.map(({ severity, title }) => `${severity}: ${title}`),
    ["failure: containerd 1.5.9 is too old", "warning: setpriv 2.32.1 is too old"],
  );
  assert.match(problems[0]!.cause, /needs 1\.6 or later/);
  assert.match(problems[0]!.nextStep, /"apt-get install containerd"/);
});

test("an old program is updated by the package that installed it, because another one would remove Docker", async (t) => {
  const remedyIf = async (owners: string) => {
    const [problem] = await programProblems(
      hostWith(t, { runc: "runc version 1.0.3", "dpkg-query": owners }),
    );
    return problem!.nextStep;
  };
  assert.match(await remedyIf("containerd.io: DIRECTORY/runc"), /"apt-get install containerd\.io"/);
  assert.match(await remedyIf("runc: /usr/sbin/runc"), /^No package provides \S+\/runc: remove it, or/);
});

test("missing programs are installed with apt, and are problems elsewhere", async (t) => {
  const missing = ["containerd", "ctr", "iptables", "mkfs.ext4", "restic"];
  const debian = hostWith(t, {}, missing);
  assert.deepEqual(missingPackages(debian), ["containerd", "iptables", "e2fsprogs"]);
  assert.deepEqual(await programProblems(debian), []);
  assert.deepEqual(
    (await programProblems(hostWith(t, {}, [...missing, "apt-get"]))).map(({ nextStep }) => nextStep),
    [
      "As root, install containerd 1.6 or later, or use Trivet's archive, which includes it.",
      `As root, run "dnf install --best iptables-nft", or use Trivet's archive, which includes it.`,
    ],
  );
});

test("a program that does not run is named with its own error", async (t) => {
  const find = hostWith(t, { runc: "" });
  writeFileSync(find("runc")!, "#!/bin/sh\necho 'libseccomp.so.2: cannot open shared object' >&2; exit 127");
  const [problem, ...others] = await programProblems(find);
  assert.partialDeepStrictEqual(problem, { severity: "failure", title: "runc does not work" });
  assert.match(problem!.cause, /runc --version" exited with 127: libseccomp\.so\.2/);
  assert.deepEqual(others, []);
});
