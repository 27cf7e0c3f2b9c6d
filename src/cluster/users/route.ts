/**
 * Serves `/trivet/v1/users`, the server side of `trivet users`. A user's record is written last and deleted first. An
 * interruption therefore leaves at most a binding for a group without members, which the next add or revoke deletes.
 */
import { randomBytes } from "node:crypto";
import * as v from "valibot";
import { json, parseBody } from "#cluster/state/management-route.ts";
import { readStored, updateStored } from "#cluster/state/stored-json.ts";
import { createClient } from "#kube/client/client.ts";
import type { Client } from "#kube/client/types.ts";
import { userRoles, userTokenPrefix } from "#kube/contracts/users.ts";
import { dnsLabelErrors } from "#kube/kinds/names.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { errorMessage, StatusError } from "#lib/base/errors.ts";
import type { HttpHandler, HttpResponse, RouteRequest } from "#lib/base/http.ts";
import { badRequest } from "#lib/base/status.ts";
import { createBinding, deleteBindings, findBindings } from "./bindings.ts";
import { confineNamespace, namespaceToConfine, rootAccessOf } from "./confinement.ts";
import { userListSchema, userRequestSchema } from "./messages.ts";
import type { AddedUser, RevokedUser, UserRequest } from "./messages.ts";
import { hasExpired, hashToken, readUsers, userRecordSchema, usersPrefix } from "./records.ts";
import type { User } from "./records.ts";

export interface UsersOptions {
  backend: Backend;
  /** The Kubernetes API. Bindings are written as the caller, with admission and auditing. */
  api: HttpHandler;
  nowMs(): number;
  isRotatingKeys(): boolean;
}

type Context = UsersOptions & { client: Client; signal: AbortSignal };

const maxTtlDays = 3650;

export async function serveUsers(options: UsersOptions, request: RouteRequest): Promise<HttpResponse> {
  const { method, query, signal, user } = request;
  // Parsing drops the hashes.
  if (method === "GET")
    return json(200, v.parse(userListSchema, { users: await readUsers(options.backend) }));
  const name = new URLSearchParams(query).get("name") ?? "";
  const client = createClient({ transport: options.api, userAgent: "trivet-users", user });
  const context = { ...options, client, signal };
  if (method === "POST")
    return json(200, await addUser(context, name, parseBody(userRequestSchema, request)));
  return json(200, await revokeUser(context, name));
}

async function addUser(context: Context, name: string, request: UserRequest): Promise<AddedUser> {
  const { backend, client } = context;
  const user = newUser(name, request, context.nowMs());
  const rootAccess = rootAccessOf(user);
  if (rootAccess !== undefined && request.allowsRoot !== true)
    throw badRequest(`${rootAccess}: confirm with "--yes"`);
  const key = usersPrefix + name;
  checkCanAdd(context, await readStored(backend, key, userRecordSchema));
  const { own: leftovers, others } = await findBindings(client, name);
  const namespace = namespaceToConfine(user);
  const podSecurity = namespace && (await confineNamespace(client, namespace));
  await createBinding(client, user);
  const token = userTokenPrefix + randomBytes(32).toString("hex");
  await updateStored(backend, key, userRecordSchema, (existing) => {
    checkCanAdd(context, existing);
    return { ...user, tokenHash: hashToken(token) };
  });
  // Only now is it certain that no concurrent request needs these. They grant nothing, so a failure must not lose the token.
  await Promise.allSettled([deleteBindings(client, leftovers)]);
  return { user, token, otherBindings: others, podSecurity };
}

function newUser(name: string, { role, namespace, ttlSeconds }: UserRequest, nowMs: number): User {
  checkName(name);
  if (!userRoles.includes(role))
    throw badRequest(`${JSON.stringify(role)} is not a valid role: use one of ${userRoles.join(", ")}`);
  if (namespace !== undefined && dnsLabelErrors(namespace).length > 0)
    throw badRequest(`${JSON.stringify(namespace)} is not a valid namespace name`);
  if (ttlSeconds !== undefined && !(ttlSeconds >= 1 && ttlSeconds <= maxTtlDays * 86_400))
    throw badRequest(`the expiry must be from 1s to ${maxTtlDays}d: omit it for a user who does not expire`);
  return {
    name,
    id: randomBytes(6).toString("hex"),
    role,
    namespace,
    createdAt: new Date(nowMs).toISOString(),
    expiresAt: ttlSeconds === undefined ? undefined : new Date(nowMs + ttlSeconds * 1000).toISOString(),
  };
}

function checkName(name: string): void {
  if (name.startsWith("system:") || name === "kubernetes-admin")
    throw badRequest(`the user name ${JSON.stringify(name)} is reserved for the cluster's own credentials`);
  if (!/^[a-z\d][a-z\d@._+-]{0,127}$/.test(name))
    throw badRequest(
      `${JSON.stringify(name)} is not a valid user name: use up to 128 lowercase letters, digits and "@._+-", starting with a letter or digit`,
    );
}

function checkCanAdd(context: Context, existing: User | undefined): void {
  if (context.signal.aborted)
    throw new StatusError("Timeout", "the client disconnected, and would not get the token");
  // The holder of the old keys is still an administrator, and must not trade them for a token that survives.
  if (context.isRotatingKeys())
    throw new StatusError("Conflict", "a key rotation is in progress: add the user when it has finished");
  if (existing !== undefined && !hasExpired(existing, context.nowMs()))
    throw new StatusError(
      "AlreadyExists",
      `user "${existing.name}" already exists: for a new kubeconfig or role, first run "trivet users revoke ${existing.name}"`,
    );
}

/** Any stored name can be revoked, even an invalid one that was written directly to the datastore. */
async function revokeUser({ backend, client }: Context, name: string): Promise<RevokedUser> {
  const key = usersPrefix + name;
  const { succeeded: existed } = await backend.transact({
    compare: [{ key, operator: ">", target: "version", number: 0 }],
    success: [{ type: "delete", key }],
    failure: [],
  });
  if (!existed) checkName(name);
  try {
    const { own, others } = await findBindings(client, name);
    await deleteBindings(client, own);
    return { existed, otherBindings: others };
  } catch (cause) {
    throw new StatusError(
      "InternalError",
      `failed to delete the role binding of "${name}": ${errorMessage(cause)}; the user is revoked, and repeating the command deletes the binding`,
      { cause },
    );
  }
}
