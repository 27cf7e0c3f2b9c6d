/** Answers a DNS message: from the zone for cluster names, and through the forwarder for all others. */
import { decode } from "dns-packet";
import type { Answer } from "dns-packet";
import { stopwatch } from "#lib/base/metrics.ts";
import type { Clock, Logger, Random } from "#lib/base/ports.ts";
import type { Forwarder } from "./forwarder.ts";
import { optBytesFor, withQueryName, rcodes, readQuery, writeRejection, writeReply } from "./message.ts";
import type { Query, Reply } from "./message.ts";
import type { MessageHandler } from "./listener.ts";
import type { DnsMeter } from "./meter.ts";
import { isAnswer, truncate } from "./raw-reply.ts";
import { preEncode } from "./record-bytes.ts";
import { resolve, startOfAuthority } from "./zone.ts";
import type { Router, ZoneOptions, ZoneResult, ZoneView } from "./zone.ts";

export interface ResolverOptions {
  view: ZoneView;
  zone: ZoneOptions;
  /** Returns false until the view is complete. Until then, a name that is missing from the view may still exist. */
  isSynced: () => boolean;
  forwarder: Forwarder;
  /** Whether the client may resolve names outside the zone. Resolves with undefined if that is unknown. */
  mayForward?: ((client: string) => Promise<boolean | undefined>) | undefined;
  router?: () => Router | undefined;
  /** Returns the client's search domains in order, if they are known and autopath is enabled. */
  searchPathOf?: (client: string) => Promise<readonly string[] | undefined> | undefined;
  random: Random;
  logger: Logger;
  clock: Clock;
  meter?: DnsMeter | undefined;
}

const tcpSizeBytesMax = 65_535;
const nameLengthMax = 253;
/** Limits CNAME chains, because ExternalName Services can form a cycle. */
const aliasesMax = 8;
const failure: Reply = { rcode: "SERVFAIL", authoritative: false, answers: [] };

/** The handler returns synchronously if the zone alone can answer. */
export function createResolver(options: ResolverOptions): MessageHandler {
  const authorities = [preEncode(startOfAuthority(options.zone))];
  return (message, transport, client) => {
    const query = readQuery(message);
    if (query === undefined) return undefined;
    if ("rejectWith" in query) return writeRejection(query.id, query.rejectWith);
    const limitBytes = transport === "tcp" ? tcpSizeBytesMax : query.udpSizeBytes;
    const seconds = stopwatch(options.clock);
    // A waiting query must not retain its message.
    const requestBytes = message.length;
    const recordMetrics = (reply: Buffer): Buffer => {
      options.meter?.answered(query, { proto: transport, client }, requestBytes, reply, seconds());
      return reply;
    };
    const handleError = (error: unknown): Buffer => {
      options.meter?.panicked();
      options.logger.error("failed to handle DNS query", { name: query.question.name, error: String(error) });
      return recordMetrics(writeReply(query, failure, limitBytes));
    };
    try {
      const reply = answer({ query, limitBytes, client, authorities }, options);
      return reply instanceof Promise ? reply.then(recordMetrics, handleError) : recordMetrics(reply);
    } catch (error) {
      return handleError(error);
    }
  };
}

/** The options for the lookups of one client. */
type Lookups = ResolverOptions & { client: string };

interface Request {
  query: Query;
  limitBytes: number;
  client: string;
  /** The authority section for a reply without answers. */
  authorities: Answer[];
}

function answer(
  { query, limitBytes, client, authorities }: Request,
  options: ResolverOptions,
): Buffer | Promise<Buffer> {
  const write = (reply: Reply): Buffer => writeReply(query, reply, limitBytes);
  const result = route(query, options);
  if (result.kind === "forward")
    return forward(query, result.servers, client, options).then((forwarded) => {
      const hasFailed = forwarded === undefined || !isAnswer(forwarded.readUInt8(3) & 0xf);
      // Pods first try a Service's name with the host's search domains, and musl ends its search at a failure.
      if (hasFailed && query.question.name.toLowerCase().includes(`.${options.zone.clusterDomain}.`))
        return write({ ...failure, rcode: "NXDOMAIN" });
      if (forwarded === undefined) return write(failure);
      return forwarded.length <= limitBytes ? forwarded : truncate(forwarded, limitBytes, optBytesFor(query));
    });
  if (!options.isSynced()) return write(failure);
  if (result.kind !== "records" && result.kind !== "unknown-name")
    return complete(query, result, { ...options, client }).then(write);
  if (result.kind === "records")
    return write({
      rcode: "NOERROR",
      authoritative: true,
      answers: shuffled(result.answers, options.random),
      authorities: result.answers.length === 0 ? authorities : [],
      additionals: result.additionals ?? [],
    });
  const nxdomain: Reply = { rcode: "NXDOMAIN", authoritative: true, answers: [], authorities };
  const searched = options
    .searchPathOf?.(client)
    ?.then((path) => path && walkSearchPath(query, path, { ...options, client }));
  return searched?.then((found) => write(found ?? nxdomain)) ?? write(nxdomain);
}

/**
 * Implements autopath for an unknown name that ends in the client's first search domain. Returns a CNAME to the first
 * name that the rest of the search path would find, or undefined to let the client continue the search.
 */
async function walkSearchPath(
  query: Query,
  [first, ...rest]: readonly string[],
  options: Lookups,
): Promise<Reply | undefined> {
  const { name } = query.question;
  if (!name.toLowerCase().endsWith(`.${first}`)) return undefined;
  const bare = name.slice(0, -`.${first}`.length);
  for (const candidate of [...rest.map((domain) => `${bare}.${domain}`), bare]) {
    if (candidate.length > nameLengthMax) continue;
    const { rcode, answers } = await lookUp(query, candidate, options);
    if (rcode === "NXDOMAIN") continue;
    if (rcode !== "NOERROR") return undefined;
    options.meter?.autopathSucceeded();
    const alias: Answer = { type: "CNAME", name, ttl: options.zone.ttlSeconds, data: candidate };
    return { rcode: "NOERROR", authoritative: true, answers: [alias, ...answers] };
  }
  return undefined;
}

/**
 * The only way to the forwarder. A forbidden name does not exist, because after a refusal, musl would not try the rest
 * of its search path.
 */
async function forward(
  query: Query,
  servers: readonly string[] | undefined,
  client: string,
  { mayForward, forwarder }: ResolverOptions,
): Promise<Buffer | undefined> {
  const isAllowed = mayForward === undefined || (await mayForward(client));
  if (isAllowed === undefined) return undefined;
  return isAllowed
    ? forwarder.resolve(query, servers)
    : writeReply(query, { ...failure, rcode: "NXDOMAIN" }, tcpSizeBytesMax);
}

function route({ question }: Query, { router, view, zone }: ResolverOptions): ZoneResult {
  return (router?.() ?? resolve)(question, view, zone);
}

/** Repeats the query for another name, inside or outside the zone. */
function lookUp(query: Query, name: string, options: Lookups, aliasesLeft = aliasesMax): Promise<Reply> {
  const subquery = withQueryName(query, name);
  return complete(subquery, route(subquery, options), options, aliasesLeft);
}

/** Makes the further lookups that a result needs. A CNAME is returned even if its target cannot be resolved. */
async function complete(
  query: Query,
  result: ZoneResult,
  options: Lookups,
  aliasesLeft = aliasesMax,
): Promise<Reply> {
  const reply = (rcode: Reply["rcode"], answers: Answer[] = []): Reply => ({
    rcode,
    authoritative: true,
    answers,
  });
  switch (result.kind) {
    case "unknown-name":
      return reply("NXDOMAIN");
    case "empty":
      return reply(result.rcode);
    case "records":
      return reply("NOERROR", shuffled(result.answers, options.random));
    case "alias": {
      if (query.question.type === "CNAME" || aliasesLeft === 0) return reply("NOERROR", [result.answer]);
      const { answers } = await lookUp(query, result.answer.data, options, aliasesLeft - 1);
      return reply("NOERROR", [result.answer, ...answers]);
    }
    case "rewritten": {
      const { name } = query.question;
      const { rcode, answers } = await complete(
        withQueryName(query, result.name),
        result.result,
        options,
        aliasesLeft,
      );
      return reply(
        rcode,
        answers.map((each) => (each.name.toLowerCase() === result.name ? { ...each, name } : each)),
      );
    }
    case "forward": {
      const forwarded = await forward(query, result.servers, options.client, options);
      if (forwarded === undefined) return failure;
      const rcode = forwarded.readUInt8(3) & 0xf;
      if (rcode === rcodes.NOERROR) return reply("NOERROR", decode(forwarded).answers);
      return rcode === rcodes.NXDOMAIN ? reply("NXDOMAIN") : failure;
    }
  }
}

/** Shuffling spreads the load of clients that always use the first answer. */
function shuffled(answers: Answer[], random: Random): Answer[] {
  const copy = [...answers];
  for (let last = copy.length - 1; last > 0; last--) {
    const other = random.integer(last + 1);
    [copy[last], copy[other]] = [copy[other]!, copy[last]!];
  }
  return copy;
}
