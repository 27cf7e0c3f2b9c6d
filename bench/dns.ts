/**
 * Compares uncached lookups through Trivet's DNS server and through CoreDNS, with imperfect upstream servers. The mean
 * includes the first lookups, during which a server finds the fault.
 *
 *     npm run bench -- dns [--quick]
 */
import { resolverFor, startCoreDns, startTrivet, startUpstreams } from "../e2e/network/dns/servers.ts";
import { scenarios } from "../e2e/network/dns/upstreams.ts";
import { printTable } from "./table.ts";

const lookups = process.argv.includes("--quick") ? 5 : 20;

await using stack = new AsyncDisposableStack();
const pairs: { name: string; servers: [string, string] }[] = [];
for (const [name, upstreams] of Object.entries(scenarios)) {
  const trivet = await startTrivet(stack, await startUpstreams(stack, upstreams()));
  pairs.push({
    name,
    servers: [trivet, await startCoreDns(stack, await startUpstreams(stack, upstreams()))],
  });
}
// The lookups mostly wait, so the scenarios run at the same time.
const rows = pairs.map(async ({ name, servers }) => {
  const [ours, theirs] = await Promise.all([measure(servers[0]), measure(servers[1])]);
  return [
    name,
    `${ours.resolved} / ${theirs.resolved}`,
    `${ours.meanMs.toFixed(0)} / ${theirs.meanMs.toFixed(0)}`,
    (ours.meanMs / theirs.meanMs).toFixed(2),
  ];
});
printTable(
  "Trivet / CoreDNS",
  ["upstreams", `resolved of ${lookups}`, "mean, ms", "ratio"],
  await Promise.all(rows),
);

async function measure(server: string): Promise<{ resolved: number; meanMs: number }> {
  const startedMs = performance.now();
  let resolved = 0;
  for (let number = 0; number < lookups; number++)
    if (
      await resolverFor(server)
        .resolve4(`name${number}.example`)
        .catch(() => false)
    )
      resolved++;
  return { resolved, meanMs: (performance.now() - startedMs) / lookups };
}
