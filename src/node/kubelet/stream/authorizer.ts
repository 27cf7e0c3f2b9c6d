/**
 * Authenticates and authorizes kubelet API requests as upstream does by default. A caller is identified by a client
 * certificate or a TokenReview, and authorized for this Node by a SubjectAccessReview. Each route declares its `Access`.
 */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { PeerCertificate, TLSSocket } from "node:tls";
import type { CredentialLeases } from "#lib/async/credential-leases.ts";
import { retry } from "#lib/async/wait.ts";
import type { Credential } from "#lib/base/credential.ts";
import { StatusError } from "#lib/base/errors.ts";
import type { Clock } from "#lib/base/ports.ts";
import { connectionGuard } from "#lib/tls/connection-guard.ts";
import type { Client } from "#kube/client/types.ts";
import { nodeNameOf, trivetNodeOfCertificate } from "#kube/contracts/node-identity.ts";
import { memberTokenPrefix, userTokenPrefix } from "#kube/contracts/users.ts";
import type { KubeObject } from "#kube/kinds/object.ts";
import { nodes, subjectAccessReviews, tokenReviews } from "#kube/kinds/resources.ts";

/**
 * Who may use a route. A list names subresources of this Node, and permission for any one of them is enough. "nodes" and
 * "this node" require the certificate of a joined node, and no RBAC role grants them. With "handler", the route's
 * handler verifies the client certificate.
 */
export type Access = readonly string[] | "nodes" | "this node" | "handler";

interface User {
  username: string;
  uid?: string;
  groups: string[];
  extra?: Record<string, string[]>;
}

/** The status of a TokenReview or a SubjectAccessReview. */
type ReviewStatus = { authenticated?: boolean; user?: User; allowed?: boolean };
type Review = KubeObject & { status?: ReviewStatus };

const reviews = {
  TokenReview: tokenReviews,
  SubjectAccessReview: subjectAccessReviews,
};

const verbs: Readonly<Record<string, string>> = {
  GET: "get",
  HEAD: "get",
  POST: "create",
  PUT: "update",
  PATCH: "patch",
  DELETE: "delete",
};

/** Successful reviews are cached because metrics are scraped every few seconds. Revoked access lasts this long. */
const cacheTtlMs = 120_000;
const maxCacheEntries = 1000;
const retryTimeoutMs = 4000;

export class AgentAuthorizer {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #nodeName: string;
  readonly #cache = new Map<string, { status: ReviewStatus; expiresAtMs: number }>();
  readonly #credentials = new WeakMap<Socket, Credential>();
  #leases: CredentialLeases | undefined;

  constructor(client: Client, clock: Clock, nodeName: string) {
    this.#client = client;
    this.#clock = clock;
    this.#nodeName = nodeName;
  }

  /** Throws a StatusError for the caller if the request is not allowed. */
  async check(request: IncomingMessage, access: Access): Promise<void> {
    if (typeof access !== "string") return this.#checkSubresources(request, access);
    if (access === "handler") return;
    const caller = trivetNodeOf(request);
    if (caller === undefined || (access === "this node" && caller !== this.#nodeName))
      throw new StatusError(
        "Forbidden",
        `this path requires the certificate of ${access === "nodes" ? "a node" : access}`,
      );
    // The certificate of a removed node may never have been revoked.
    if (access === "nodes") await this.#client.get(nodes, undefined, caller);
  }

  forgetReviews(): void {
    this.#cache.clear();
  }

  async #checkSubresources(request: IncomingMessage, candidates: readonly string[]): Promise<void> {
    const user =
      userFromCertificate(request.socket as TLSSocket) ??
      // As upstream, a token that cannot be reviewed is refused.
      (await this.#authenticateToken(request).catch((cause: unknown) => {
        throw new StatusError("Unauthorized", "Unauthorized", { cause });
      }));
    if (user === undefined) throw new StatusError("Unauthorized", "Unauthorized");
    connectionGuard.release(request.socket);
    // The API server is in this group, and must be able to serve logs before it can answer reviews.
    if (user.groups.includes("system:masters")) return;
    // A WebSocket handshake is a GET, but read permission must not grant access to a pod's containers.
    const verb = request.headers.upgrade === undefined ? (verbs[request.method ?? ""] ?? "") : "create";
    const { username, ...attributes } = user;
    for (const subresource of candidates) {
      const { allowed } = await this.#review("SubjectAccessReview", {
        ...attributes,
        user: username,
        resourceAttributes: { verb, version: "v1", resource: "nodes", subresource, name: this.#nodeName },
      });
      if (allowed === true) return;
    }
    throw new StatusError(
      "Forbidden",
      `Forbidden (user=${username}, verb=${verb}, resource=nodes, subresource(s)=[${candidates.join(" ")}])`,
    );
  }

  async #authenticateToken({ headers, socket }: IncomingMessage): Promise<User | undefined> {
    const token = /^Bearer +(\S+)$/i.exec(headers.authorization ?? "")?.[1];
    if (token === undefined) return undefined;
    if ([userTokenPrefix, memberTokenPrefix].some((prefix) => token.startsWith(prefix)))
      return this.#authenticateUserToken(token, socket);
    const { authenticated, user } = await this.#review("TokenReview", { token });
    return authenticated === true ? user : undefined;
  }

  /** A token of `trivet users` or of a group's member is never cached, and its revocation closes the connection. */
  async #authenticateUserToken(token: string, socket: Socket): Promise<User | undefined> {
    const { CredentialLeases } = await import("#lib/async/credential-leases.ts");
    const review = (each: string) => this.#reviewUncached("TokenReview", { token: each });
    const { authenticated, user } = await review(token);
    if (authenticated !== true || socket.destroyed) return undefined;
    this.#leases ??= new CredentialLeases(
      this.#clock,
      async (each) => (await review(each)).authenticated === true,
    );
    const credential = this.#leases.acquire(token);
    if (this.#credentials.get(socket) !== credential) {
      this.#credentials.set(socket, credential);
      const unsubscribe = credential.onRevoke(() => socket.destroy());
      socket.once("close", unsubscribe);
    }
    return user;
  }

  async #review(kind: keyof typeof reviews, spec: object): Promise<ReviewStatus> {
    const key = JSON.stringify([kind, spec]);
    const nowMs = this.#clock.monotonicMs();
    const cached = this.#cache.get(key);
    if (cached !== undefined && cached.expiresAtMs > nowMs) return cached.status;
    const status = await this.#reviewUncached(kind, spec);
    if (this.#cache.size >= maxCacheEntries) this.#cache.clear();
    if (status.authenticated === true || status.allowed === true)
      this.#cache.set(key, { status, expiresAtMs: nowMs + cacheTtlMs });
    return status;
  }

  async #reviewUncached(kind: keyof typeof reviews, spec: object): Promise<ReviewStatus> {
    const resource = reviews[kind];
    const review = { apiVersion: `${resource.group}/v1`, kind, metadata: {}, spec };
    // The transport repeats no POST when it switches to another API server, but a review has no side effects.
    const { status } = await retry(() => this.#client.create<Review>(resource, review), {
      clock: this.#clock,
      timeoutMs: retryTimeoutMs,
      retryOn: (error) => error instanceof StatusError && (error.code >= 500 || error.code === 429),
    });
    return status ?? {};
  }
}

/** Returns the node that the caller's client certificate names, if any. Such a certificate can be revoked. */
export function nodeFromCertificate(request: IncomingMessage): string | undefined {
  const user = userFromCertificate(request.socket as TLSSocket);
  return user && nodeNameOf({ name: user.username, groups: user.groups });
}

/** Like `nodeFromCertificate`, but only for a node that has joined. */
export function trivetNodeOf(request: IncomingMessage): string | undefined {
  const socket = request.socket as TLSSocket;
  return socket.authorized ? trivetNodeOfCertificate(socket.getPeerCertificate()) : undefined;
}

function userFromCertificate(socket: TLSSocket): User | undefined {
  if (!socket.authorized) return undefined;
  const { subject } = socket.getPeerCertificate() as Partial<PeerCertificate>;
  // The Certificates API can sign any group, so a certificate does not prove membership in Trivet's own. This drops
  // more than the API server's list of reserved groups, because a newer release may answer the review and reserve more.
  const organizations = [subject?.O ?? []].flat().filter((each) => !each.startsWith("trivet:"));
  return { username: [subject?.CN].flat()[0] ?? "", groups: [...organizations, "system:authenticated"] };
}
