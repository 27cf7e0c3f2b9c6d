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

const rows: string[][] = [];
for (const [name, upstreams] of Object.entries(scenarios)) {
  await using stack = new AsyncDisposableStack();
  const ours = await measure(await startTrivet(stack, await startUpstreams(stack, upstreams())));
  const theirs = await measure(await startCoreDns(stack, await startUpstreams(stack, upstreams())));
  const parallel = await measure(
    await startTrivet(stack, await startUpstreams(stack, upstreams()), {}, { parallelUpstreams: "true" }),
  );
  rows.push([
    name,
    `${ours.resolved} / ${theirs.resolved}`,
    `${ours.meanMs.toFixed(1)} / ${theirs.meanMs.toFixed(1)}`,
    (ours.meanMs / theirs.meanMs).toFixed(2),
    parallel.meanMs.toFixed(1),
  ]);
}
printTable(
  "Trivet / CoreDNS",
  ["upstreams", `resolved of ${lookups}`, "mean, ms", "ratio", "parallelUpstreams, ms"],
  rows,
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
