/**
 * The protocol that carries one volume's data between a control-plane node and the volume's node. A frame has a type
 * byte, a 4-byte length and a payload. Data ends with an explicit frame, so a closed connection never looks like the
 * end of a volume.
 *
 *   export:  request ->        <- data, end, result
 *   import:  request, data, end ->        <- result
 */
import type { Duplex } from "node:stream";
import * as v from "valibot";
import { withTimeout } from "#lib/async/wait.ts";
import type { Schema } from "#lib/base/validate.ts";
import { parseJson } from "#lib/base/validate.ts";
import { BufferedStreamReader } from "#cluster/recovery/backup.ts";
import { accessModesSchema, isVolumeId } from "#storage/local/plan/calls.ts";

const volumeId = v.custom<string>(isVolumeId);
const exportSchema = v.object({ type: v.literal("export"), id: volumeId, backup: v.string() });
const importSchema = v.object({
  type: v.literal("import"),
  id: volumeId,
  owner: v.string(),
  accessModes: accessModesSchema,
  /** The parameters of the StorageClass. */
  parameters: v.record(v.string(), v.string()),
  sizeBytes: v.pipe(v.number(), v.safeInteger(), v.minValue(1)),
  isBlock: v.boolean(),
});
export const requestSchema = v.variant("type", [exportSchema, importSchema]);
export type ExportRequest = v.InferOutput<typeof exportSchema>;
export type ImportRequest = v.InferOutput<typeof importSchema>;

export const exportResultSchema = v.object({ isPointInTime: v.boolean() });
export type ExportResult = v.InferOutput<typeof exportResultSchema>;

const frameTypes = ["message", "data", "end", "error", "heartbeat"] as const;
type FrameType = (typeof frameTypes)[number];

const headerBytes = 5;
const maxPayloadBytes = 1 << 20;
/** A slow destination or a busy disk can hold up the data for minutes. */
const stallTimeoutMs = 30 * 60_000;

export class Channel {
  readonly #socket: Duplex;
  readonly #reader: BufferedStreamReader;
  readonly #peer: string;
  readonly #readTimeoutMs: number;

  /** `peer` names the other side in errors. */
  constructor(socket: Duplex, peer: string, readTimeoutMs = stallTimeoutMs) {
    this.#socket = socket;
    this.#reader = new BufferedStreamReader(socket);
    this.#peer = peer;
    this.#readTimeoutMs = readTimeoutMs;
  }

  send(type: FrameType, payload: Uint8Array = Buffer.of()): Promise<unknown> {
    const header = Buffer.alloc(headerBytes, frameTypes.indexOf(type));
    header.writeUInt32BE(payload.length, 1);
    const written = new Promise((resolve, reject) => {
      this.#socket.write(Buffer.concat([header, payload]), (error) =>
        error ? reject(error) : resolve(true),
      );
    });
    return this.#within(stallTimeoutMs, written);
  }

  async sendMessage(message: object): Promise<void> {
    await this.send("message", Buffer.from(JSON.stringify(message)));
  }

  /** Chunks must not exceed 1 MiB. */
  async sendData(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    for await (const chunk of chunks) await this.send("data", chunk);
    await this.send("end");
  }

  async receiveMessage<T>(schema: Schema<T>): Promise<T> {
    return parseJson(schema, (await this.#receive("message")).payload, `the message from ${this.#peer}`);
  }

  async *receiveData(): AsyncGenerator<Uint8Array> {
    for (;;) {
      const { type, payload } = await this.#receive("data", "end");
      if (type === "end") return;
      yield payload;
    }
  }

  /** Discards input until the peer closes. Closing with unread input would reset the connection and lose the result. */
  async drain(): Promise<void> {
    while ((await this.#within(this.#readTimeoutMs, this.#reader.take(maxPayloadBytes))).length > 0);
  }

  async #receive(...expected: FrameType[]): Promise<{ type: FrameType; payload: Buffer }> {
    for (;;) {
      const header = await this.#read(headerBytes);
      const type = frameTypes[header.readUInt8()];
      const length = header.readUInt32BE(1);
      if (type === undefined || length > maxPayloadBytes)
        throw new Error(`${this.#peer} sent an invalid frame`);
      const payload = await this.#read(length);
      if (expected.includes(type)) return { type, payload };
      // An error can quote file names, which pods choose.
      if (type === "error")
        throw new Error(`${this.#peer}: ${payload.toString("utf8", 0, 1000).replaceAll(/\p{Cc}+/gu, " ")}`);
      if (type !== "heartbeat") throw new Error(`${this.#peer} sent an unexpected frame`);
    }
  }

  async #read(length: number): Promise<Buffer> {
    const bytes = await this.#within(this.#readTimeoutMs, this.#reader.take(length));
    if (bytes.length < length) throw new Error(`the connection to ${this.#peer} was lost`);
    return bytes;
  }

  async #within<T>(timeoutMs: number, operation: Promise<T>): Promise<T> {
    const result = await withTimeout(operation, timeoutMs).catch((cause: unknown) => {
      throw new Error(`the connection to ${this.#peer} was lost`, { cause });
    });
    if (result !== undefined) return result;
    this.#socket.destroy();
    throw new Error(`${this.#peer} did not respond for ${timeoutMs / 1000} s`);
  }
}
