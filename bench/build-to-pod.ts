/**
 * Measures the time from the end of a build until a restarted pod serves the changed file, with `images load --restart`
 * and with an archive of all layers. `--bytes` is the size of the unchanged base layer. The times include the half
 * second for which `--restart` watches the ready pod. Needs root and a test host.
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import type { Pod } from "#kube/kinds/resources.ts";
import { deploymentOf, startDeveloper } from "../e2e/harness/developer.ts";
import { Kubectl, launcher, must } from "../e2e/harness/harness.ts";
import { TestLab } from "../e2e/harness/lab.ts";
import { hasImageBuilders } from "../scripts/test-programs/image-builders.ts";
import { median, printTable } from "./table.ts";

const { values } = parseArgs({
  strict: false,
  options: { rounds: { type: "string" }, bytes: { type: "string" }, lab: { type: "boolean" } },
});
const [rounds, baseBytes] = [Number(values.rounds ?? 5), Number(values.bytes ?? 100 * 2 ** 20)];
if (!hasImageBuilders()) throw new Error('run "sudo node e2e/setup/install-test-packages.ts slow" first');

await using stack = new AsyncDisposableStack();
const developer = await startDeveloper(stack, baseBytes);
const trivet = (...args: string[]) => must(launcher, args, { env: developer.sudoEnv });
const rows: string[][] = [];

/** The build is not measured. `deliver` must resolve only when the new pod is ready. */
async function measure(
  title: string,
  kubectl: Kubectl,
  engine: string,
  deliver: (image: string, ...flags: string[]) => Promise<unknown>,
): Promise<void> {
  const name = `app-${rows.length}`;
  const image = `${name}:dev`;
  await developer.build(engine, image, name);
  await deliver(image);
  await kubectl.apply(deploymentOf(name, image));
  await kubectl.ok(["rollout", "status", `deployment/${name}`]);
  const seconds: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const page = `${name} ${round}`;
    await developer.build(engine, image, page);
    const startMs = performance.now();
    await deliver(image, "--restart");
    seconds.push((performance.now() - startMs) / 1000);
    const { items } = await kubectl.json<{ items: Pod[] }>(["get", "pods", "-l", `app=${name}`]);
    const pod = items.find(({ metadata }) => !metadata.deletionTimestamp)!;
    assert.equal(await kubectl.ok(["exec", pod.metadata.name, "--", "cat", "/www/index.html"]), page);
  }
  rows.push([title, engine, `${median(seconds).toFixed(2)} s`, `${Math.max(...seconds).toFixed(2)} s`]);
  await kubectl.ok(["delete", "deployment", name]);
}

try {
  await trivet("up");
  const kubectl = new Kubectl("/var/lib/trivet/kubeconfig");
  for (const engine of ["docker", "podman", "buildah"]) {
    const from = engine === "buildah" ? ["--from", engine] : [];
    await measure("`images load`", kubectl, engine, (...args) => trivet("images", "load", ...from, ...args));
  }
  await measure("`save` piped to `images import`", kubectl, "docker", (...args) => {
    const script = 'image=$1; shift; docker save "$image" | "$0" images import "$@"';
    return must("sh", ["-c", script, launcher, ...args], { env: developer.sudoEnv });
  });
} finally {
  await trivet("reset", "--yes");
}
if (values.lab) {
  stack.defer(() => TestLab.down());
  const { kubectl } = await TestLab.up(3);
  await measure("`lab load`, three nodes", kubectl, "docker", (...args) => trivet("lab", "load", ...args));
}
printTable(
  `From the end of a build until its pod has been ready for 0.5 s, on ${Math.round(baseBytes / 2 ** 20)} MiB of unchanged layers (target: 3 s)`,
  ["command", "engine", `median of ${rounds}`, "slowest"],
  rows,
);
