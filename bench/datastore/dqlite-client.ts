/** Uses dqlite as a key-value store: one table, and one transaction for each put. */
import { KeyedMutex } from "#lib/async/keyed-mutex.ts";
import type { WriteClient } from "./client.ts";
import { DqliteConnection } from "./dqlite-connection.ts";
import type { Statement } from "./dqlite-connection.ts";

/** Each put gets a new revision. SQLite would otherwise skip a put of an unchanged value, and nothing would be flushed. */
const schema = "CREATE TABLE IF NOT EXISTS kv (revision INTEGER PRIMARY KEY, key TEXT UNIQUE, value BLOB)";

interface Session {
  connection: DqliteConnection;
  put: Statement;
  listKeys: Statement;
}

/** Callers queue for one connection to the leader, because dqlite rejects a write while another is in progress. */
export class DqliteClient implements WriteClient {
  readonly #port: number;
  readonly #mutex = new KeyedMutex();
  #session: Session | undefined;

  /** The member on `port` is asked for the leader's address, at first and after each failure. */
  constructor(port: number) {
    this.#port = port;
  }

  put(key: string, value: Uint8Array): Promise<void> {
    return this.#withSession(({ connection, put }) => connection.execute(put, [key, value]));
  }

  listKeys(prefix: string): Promise<string[]> {
    return this.#withSession(({ connection, listKeys }) => connection.queryTexts(listKeys, [prefix]));
  }

  /** The next call connects again. */
  disconnect(): void {
    this.#session?.connection[Symbol.dispose]();
    this.#session = undefined;
  }

  #withSession<T>(use: (session: Session) => Promise<T>): Promise<T> {
    return this.#mutex.runExclusive("session", async () => {
      try {
        return await use((this.#session ??= await this.#connect()));
      } catch (error) {
        this.disconnect();
        throw error;
      }
    });
  }

  async #connect(): Promise<Session> {
    using member = new DqliteConnection(this.#port);
    const leaderPort = await member.leaderPort();
    if (leaderPort === undefined) throw new Error("dqlite has no leader");
    using onFailure = new DisposableStack();
    const connection = onFailure.use(new DqliteConnection(leaderPort));
    const database = await connection.open("bench");
    await connection.execute(await connection.prepare(database, schema), []);
    const put = await connection.prepare(database, "REPLACE INTO kv (key, value) VALUES (?, ?)");
    const listKeys = await connection.prepare(database, "SELECT key FROM kv WHERE instr(key, ?) = 1");
    onFailure.move();
    return { connection, put, listKeys };
  }
}
