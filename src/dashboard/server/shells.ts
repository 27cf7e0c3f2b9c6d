/**
 * Tracks the exec and attach sessions that this API server keeps open for dashboard terminals. A session is accessible
 * only to its user, and is closed when no client has used it for a while, or when its credential is revoked.
 */
import { randomUUID } from "node:crypto";
import type { Credential } from "#lib/base/credential.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { HttpUser } from "#lib/base/http.ts";
import type { Clock, Timer } from "#lib/base/ports.ts";
import type { Shell } from "./shell.ts";

const idleTimeoutMs = 300_000;
const maxSessions = 64;
const maxSessionsPerUser = 16;

interface Session {
  owner: string;
  /** The path at which the session was opened. It cannot be used at any other path. */
  path: string;
  shell?: Shell;
  timer?: Timer;
  unsubscribe?: (() => void) | undefined;
}

export class ShellSessions {
  readonly #clock: Clock;
  readonly #sessions = new Map<string, Session>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Opens a session and resolves with its id. */
  async add(
    user: HttpUser,
    path: string,
    open: () => Promise<Shell>,
    credential?: Credential,
  ): Promise<string> {
    const session: Session = { owner: ownerOf(user), path };
    const userSessions = [...this.#sessions.values()].filter(({ owner }) => owner === session.owner);
    if (this.#sessions.size >= maxSessions || userSessions.length >= maxSessionsPerUser)
      throw new StatusError("TooManyRequests", "too many shells are open on this node: close one first");
    const id = randomUUID();
    this.#sessions.set(id, session);
    session.unsubscribe = credential?.onRevoke(() => this.#closeSession(id));
    try {
      session.shell = await open();
    } catch (error) {
      this.#closeSession(id);
      throw error;
    }
    // The dashboard may have been disabled, or the credential revoked, while the session was opening.
    if (!this.#sessions.has(id)) session.shell.close();
    this.use(user, path, id);
    return id;
  }

  use(user: HttpUser, path: string, id: string): Shell {
    const session = this.#sessions.get(id);
    if (session?.shell === undefined || session.owner !== ownerOf(user) || session.path !== path)
      throw new StatusError("NotFound", "the session no longer exists on this node");
    session.timer?.cancel();
    session.timer = this.#clock.setTimer(idleTimeoutMs, () => this.#closeSession(id));
    return session.shell;
  }

  /** Closes the user's session with the given id, or all of the user's sessions. */
  closeForUser(user: HttpUser, onlyId?: string): void {
    for (const [id, { owner }] of this.#sessions)
      if (owner === ownerOf(user) && id === (onlyId ?? id)) this.#closeSession(id);
  }

  close(): void {
    for (const id of this.#sessions.keys()) this.#closeSession(id);
  }

  #closeSession(id: string): void {
    const { shell, timer, unsubscribe } = this.#sessions.get(id) ?? {};
    this.#sessions.delete(id);
    timer?.cancel();
    unsubscribe?.();
    shell?.close();
  }
}

function ownerOf({ name, uid }: HttpUser): string {
  return JSON.stringify([name, uid]);
}
