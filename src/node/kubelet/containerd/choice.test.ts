import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { recordEarlierChoice } from "./choice-migration.ts";
import { chooseContainerd, recordChoice } from "./choice.ts";

const { PATH } = process.env;
let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "trivet-choice-"));
  Object.assign(process.env, { PATH: `${dir}/host:${PATH}`, TRIVET_ROOT: dir, TRIVET_RELEASE_LINK: "" });
  install("runtime/bin", "1.6.20~ds1");
});
afterEach(() => rmSync(dir, { recursive: true }));

function install(subdirectory: string, version: string, exitCode = 0): void {
  mkdirSync(join(dir, subdirectory), { recursive: true });
  const script = `#!/bin/sh\necho containerd github.com/containerd/containerd/v2 ${version} abc\nexit ${exitCode}\n`;
  for (const name of ["containerd", "containerd-shim-runc-v2", "runc"])
    writeFileSync(join(dir, subdirectory, name), script, { mode: 0o755 });
}

async function startWithHost(version: string, prefersHost = false): Promise<string> {
  install("host", version);
  await recordEarlierChoice(dir);
  const choice = await chooseContainerd(dir, prefersHost);
  await recordChoice(dir, choice);
  mkdirSync(join(dir, "root"), { recursive: true });
  assert.equal(
    join(choice.searchPath[0]!, "containerd"),
    choice.program,
    "the shim must come from the same installation",
  );
  return choice.source;
}

for (const [version, source] of Object.entries({ "v2.1.4": "host", "1.6.20": "host", "1.6.9": "archive" }))
  test(`a new node on a host with containerd ${version} uses the binary from the ${source}`, async () => {
    assert.equal(await startWithHost(version), source);
  });

test("a new node avoids the host's containerd if its runc is older", async () => {
  install("host", "2.1.4");
  writeFileSync(join(dir, "host/runc"), "#!/bin/sh\necho runc version 1.1.5");
  assert.equal((await chooseContainerd(dir, false)).source, "archive");
});

test("the .deb's containerd is only for new nodes", async () => {
  rmSync(join(dir, "runtime"), { recursive: true });
  install("containerd", "2.1.9");
  install("host", "1.6.20");
  assert.equal((await chooseContainerd(dir, false)).version, "2.1.9");
  mkdirSync(join(dir, "root"));
  assert.equal(await startWithHost("1.6.20"), "host", "without a record");
  assert.equal(await startWithHost("1.6.20"), "host", "with a record");
});

test("another release's containerd on PATH is not the host's", async () => {
  install("other/runtime/bin", "99.0.0");
  writeFileSync(join(dir, "other/trivet"), "");
  process.env["PATH"] = `${dir}/other/runtime/bin:${process.env["PATH"]}`;
  assert.equal(await startWithHost("1.6.9"), "archive");
});

test("a broken containerd on the host is ignored", async () => {
  install("host", "2.1.4", 1);
  assert.equal((await chooseContainerd(dir, false)).source, "archive");
});

test("an existing node moves to the host's containerd only on request, and stays there", async () => {
  mkdirSync(join(dir, "root"));
  assert.equal(await startWithHost("2.1.4"), "archive");
  assert.equal((await chooseContainerd(dir, false)).newerOnHost, "2.1.4");
  assert.equal(await startWithHost("2.1.4", true), "host");
  assert.equal(await startWithHost("2.1.4"), "host");
});

test("the state is never opened by an older minor release", async () => {
  await startWithHost("2.10.4");
  assert.equal(await startWithHost("2.10.1"), "host");
  await assert.rejects(startWithHost("2.9.7"), /Install containerd 2\.10 or later/);
});

test("without a record, the version that wrote the state is read from containerd's log", async () => {
  mkdirSync(join(dir, "root"));
  const line = (version: string) =>
    `time="0" level=info msg="starting containerd" revision=1.2.3 version="${version}"\n`;
  writeFileSync(join(dir, "containerd.log"), line("1.6.20~ds1") + line("1.7.24~ds1"));
  await assert.rejects(startWithHost("1.6.30"), /version 1\.7\.24 wrote/);
  assert.equal(await startWithHost("1.7.24"), "host");
});
