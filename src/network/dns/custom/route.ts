/** Applies the server blocks of coredns-custom to a question. Pure. */
import type { Question } from "dns-packet";
import { normalizeName } from "../settings.ts";
import { resolve, serverFailure } from "../zone.ts";
import type { Router, ZoneOptions, ZoneResult, ZoneView } from "../zone.ts";
import { qualified, zoneOf } from "./names.ts";
import type { CustomConfig, ServerBlock } from "./server-blocks.ts";

/** The queried name selects the block, and a rewritten name stays in that block. */
export function createRouter({ blocks }: CustomConfig): Router {
  const zones = [...blocks.keys()];
  return (question, view, options) => {
    const queried = qualified(question.name);
    const block = blocks.get(zoneOf(queried, zones)!)!;
    let rewritten = queried;
    for (const { apply, continues } of block.rewrites) {
      const next = apply(rewritten);
      rewritten = next ?? rewritten;
      if (next !== undefined && !continues) break;
    }
    if (rewritten === queried) return resolveIn(block, question, view, options);
    const name = normalizeName(rewritten);
    if (name === undefined) return serverFailure;
    return { kind: "rewritten", name, result: resolveIn(block, { ...question, name }, view, options) };
  };
}

/** CoreDNS runs plugins in a fixed order, whatever their order in the file. */
function resolveIn(block: ServerBlock, question: Question, view: ZoneView, options: ZoneOptions): ZoneResult {
  for (const respond of [...block.templates, ...block.hosts]) {
    const result = respond(question);
    if (result !== undefined) return result;
  }
  const name = qualified(question.name);
  const forward = block.forwards.find(({ zone, except }) => zoneOf(name, [zone]) && !zoneOf(name, except));
  // In CoreDNS's pod, both addresses lead back to the cluster DNS.
  const servers = forward?.servers.filter(
    (each) => ![options.dnsServiceIP, "127.0.0.1"].includes(each.replace("tcp://", "")),
  );
  const isDelegated =
    !block.hasKubernetes && zoneOf(name, block.zones)?.endsWith(`.${options.clusterDomain}.`);
  if (isDelegated && servers?.length) return { kind: "forward", servers };
  const result = resolve(question, view, options);
  if (result.kind !== "forward") return result;
  // A block without `forward` keeps its names from the public servers.
  if (servers === undefined) return serverFailure;
  return servers.length === 0 ? result : { kind: "forward", servers };
}
