/**
 * The wire protocol with which `trivet upgrade` runs a step on another node: inspect, stage (unpack a release), move
 * (restart on it) or finish. The caller sends one line of JSON, followed by the package if there is one. The node sends
 * empty lines as heartbeats while it works, and then one line of JSON with the result.
 */
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import type { Duplex, Writable } from "node:stream";
import * as v from "valibot";
import { parseJson, tryParseJson, validate } from "#lib/base/validate.ts";
import { encodeFacts, parseFacts } from "./facts-encoding.ts";
import type { NodeFacts, NodeSteps } from "./steps.ts";
import { findingsSchema, moveSchema, releaseNameSchema } from "./steps.ts";

const requestSchema = v.variant("step", [
  v.object({ step: v.picklist(["inspect", "finish"]) }),
  v.object({ step: v.literal("stage"), release: releaseNameSchema, sizeBytes: v.number() }),
  v.object({ step: v.literal("move"), move: moveSchema }),
  v.object({ step: v.literal("reboot"), bootId: v.string() }),
]);
type Request = v.InferOutput<typeof requestSchema>;

const responseSchema = v.object({ value: v.optional(v.unknown()), error: v.exactOptional(v.string()) });
type Response = v.InferOutput<typeof responseSchema>;

const heartbeatMs = 2_000;

/**
 * Returns a client for another node's steps. Each step uses a new connection, which must authenticate the node `name`.
 * The name and role that the node reports are ignored.
 */
export function remoteSteps(
  { name, role }: Pick<NodeFacts, "name" | "role">,
  connect: () => Promise<Duplex>,
): NodeSteps {
  async function call(request: Request, content: AsyncIterable<Uint8Array> | [] = []): Promise<unknown> {
    const stream = await connect();
    const body = Readable.from(content).on("error", (error) => stream.destroy(error));
    try {
      stream.write(`${JSON.stringify(request)}\n`);
      body.pipe(stream, { end: false });
      const { value, error } = await readResponse(stream).catch((cause: Error) => {
        throw new Error(`the connection to ${name} was lost (${cause.message})`, { cause });
      });
      if (error !== undefined) throw new Error(error);
      return value;
    } finally {
      body.destroy();
      stream.destroy();
    }
  }
  return {
    inspect: async () => ({
      ...parseFacts(await call({ step: "inspect" }), `the response of ${name}`),
      name,
      role,
    }),
    stage: async (release, content) => {
      const sizeBytes = content?.sizeBytes ?? 0;
      const findings = await call({ step: "stage", release, sizeBytes }, content?.read());
      // Capability 5 returns no findings.
      return validate(findingsSchema, findings ?? { risks: [], notes: [] }, `the response of ${name}`);
    },
    move: async (move) => {
      await call({ step: "move", move });
    },
    finish: async () => {
      await call({ step: "finish" });
    },
    reboot: async (bootId) => {
      await call({ step: "reboot", bootId });
    },
  };
}

/** Serves one step on the node. */
export async function serveStep(steps: NodeSteps, input: Readable, output: Writable): Promise<void> {
  const heartbeat = setInterval(() => output.write("\n"), heartbeatMs);
  const response = await perform(steps, input[Symbol.asyncIterator]()).then(
    (value): Response => ({ value }),
    (error: Error): Response => ({ error: error.message }),
  );
  clearInterval(heartbeat);
  output.write(`${JSON.stringify(response)}\n`);
}

async function perform(steps: NodeSteps, chunks: AsyncIterator<Buffer>): Promise<unknown> {
  async function next(): Promise<Buffer> {
    const chunk = await chunks.next();
    if (chunk.done) throw new Error("unexpected end of request");
    return chunk.value;
  }
  let head = await next();
  while (!head.includes("\n")) head = Buffer.concat([head, await next()]);
  const lineEnd = head.indexOf("\n");
  async function* readContent(sizeBytes: number): AsyncGenerator<Buffer> {
    for (let chunk = head.subarray(lineEnd + 1), left = sizeBytes; ; chunk = await next()) {
      yield chunk;
      if ((left -= chunk.length) <= 0) return;
    }
  }
  const line = head.toString("utf8", 0, lineEnd);
  const request = tryParseJson(requestSchema, line);
  if (request === undefined) throw new Error(`this release does not support the step ${line}`);
  switch (request.step) {
    case "inspect":
      return encodeFacts(await steps.inspect());
    case "finish":
      return steps.finish();
    case "reboot":
      return steps.reboot(request.bootId);
    case "move":
      return steps.move(request.move);
    case "stage":
      return steps.stage(request.release, {
        sizeBytes: request.sizeBytes,
        read: () => readContent(request.sizeBytes),
      });
  }
}

async function readResponse(stream: Duplex): Promise<Response> {
  for await (const line of createInterface({ input: stream }))
    if (line !== "") return parseJson(responseSchema, line, "the response");
  throw new Error("closed by the peer");
}
