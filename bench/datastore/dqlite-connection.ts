/**
 * One connection to a dqlite server, with the few requests that the benchmarks need.
 * See https://canonical.com/dqlite/docs/reference/wire-protocol.
 */
import assert from "node:assert/strict";
import { connect } from "node:net";
import type { Socket } from "node:net";

const timeoutMs = 30_000;
const wordBytes = 8;
const protocolVersion = 1;
const requests = { leader: 0, open: 3, prepare: 4, execute: 5, query: 6, cluster: 16 };
const failureResponse = 0;
const valueTypes = { text: 3, blob: 4 };
const voterRole = 0n;
const endMarkers = { done: 0xffffffffffffffffn, more: 0xeeeeeeeeeeeeeeeen };

/** The IDs of a database and a prepared statement, as requests carry them. */
export type Statement = Buffer;

/** The server handles one request at a time, so a caller must await each call before it makes the next. */
export class DqliteConnection implements Disposable {
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Buffer, undefined>;
  #received = Buffer.alloc(0);

  /** A failure to connect rejects the first request. */
  constructor(port: number) {
    this.#socket = connect({ host: "127.0.0.1", port, noDelay: true });
    // The iterator reports errors, but listens only from the first request.
    this.#socket.on("error", () => undefined);
    this.#chunks = this.#socket[Symbol.asyncIterator]();
    this.#socket.write(word(protocolVersion));
  }

  /** Returns undefined if this server knows no leader. All members listen on loopback. */
  async leaderPort(): Promise<number | undefined> {
    const response = await this.#call(requests.leader, word(0));
    response.word();
    const address = response.text();
    return address === "" ? undefined : Number(address.split(":")[1]);
  }

  async countVoters(): Promise<number> {
    const response = await this.#call(requests.cluster, word(1));
    const members = Array.from({ length: Number(response.word()) }, () => ({
      id: response.word(),
      address: response.text(),
      role: response.word(),
    }));
    return members.filter(({ role }) => role === voterRole).length;
  }

  /** Returns the database's ID. A connection can open only one database. */
  async open(name: string): Promise<number> {
    return (await this.#call(requests.open, text(name), word(0), text(""))).bytes(wordBytes).readUInt32LE();
  }

  async prepare(database: number, sql: string): Promise<Statement> {
    return (await this.#call(requests.prepare, word(database), text(sql))).bytes(wordBytes);
  }

  /** Resolves once the statement's transaction is committed. */
  async execute(statement: Statement, parameters: (string | Uint8Array)[]): Promise<void> {
    await this.#call(requests.execute, statement, ...tuple(parameters));
  }

  /** Runs a query whose result is one column of text. */
  async queryTexts(statement: Statement, parameters: string[]): Promise<string[]> {
    const rows: string[] = [];
    for (let batch = await this.#call(requests.query, statement, ...tuple(parameters)); ;) {
      assert.equal(batch.word(), 1n, "the number of columns");
      batch.text();
      let header = batch.word();
      for (; header === BigInt(valueTypes.text); header = batch.word()) rows.push(batch.text());
      if (header === endMarkers.done) return rows;
      assert.equal(header, endMarkers.more);
      batch = await this.#receive();
    }
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }

  #call(type: number, ...fields: Uint8Array[]): Promise<BodyReader> {
    const message = Buffer.concat([word(0), ...fields]);
    message.writeUInt32LE(message.length / wordBytes - 1);
    message.writeUInt8(type, 4);
    this.#socket.write(message);
    return this.#receive();
  }

  async #receive(): Promise<BodyReader> {
    using _timer = setTimeout(() => this.#socket.destroy(new Error("dqlite did not respond")), timeoutMs);
    const header = await this.#read(wordBytes);
    const body = new BodyReader(await this.#read(header.readUInt32LE() * wordBytes));
    if (header[4] === failureResponse) throw new Error(`dqlite error ${body.word()}: ${body.text()}`);
    return body;
  }

  async #read(length: number): Promise<Buffer> {
    while (this.#received.length < length) {
      const { value } = await this.#chunks.next();
      if (value === undefined) throw new Error("dqlite closed the connection");
      this.#received = Buffer.concat([this.#received, value]);
    }
    const bytes = this.#received.subarray(0, length);
    this.#received = this.#received.subarray(length);
    return bytes;
  }
}

class BodyReader {
  #rest: Buffer;

  constructor(body: Buffer) {
    this.#rest = body;
  }

  /** Also skips the padding up to the next word. */
  bytes(length: number): Buffer {
    const bytes = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(paddedLength(length));
    return bytes;
  }

  word(): bigint {
    return this.bytes(wordBytes).readBigUInt64LE();
  }

  text(): string {
    const length = this.#rest.indexOf(0);
    return this.bytes(length + 1).toString("utf8", 0, length);
  }
}

function tuple(values: (string | Uint8Array)[]): Buffer[] {
  if (values.length === 0) return [];
  const types = values.map((value) => (typeof value === "string" ? valueTypes.text : valueTypes.blob));
  return [
    padded(Buffer.of(values.length, ...types)),
    ...values.flatMap((value) =>
      typeof value === "string" ? text(value) : [word(value.length), padded(value)],
    ),
  ];
}

function word(value: number): Buffer {
  const bytes = Buffer.alloc(wordBytes);
  bytes.writeUInt32LE(value);
  return bytes;
}

function text(value: string): Buffer {
  return padded(Buffer.from(`${value}\0`));
}

/** `Buffer.concat` fills the remainder with zeros. */
function padded(bytes: Uint8Array): Buffer {
  return Buffer.concat([bytes], paddedLength(bytes.length));
}

function paddedLength(length: number): number {
  return Math.ceil(length / wordBytes) * wordBytes;
}
