/**
 * Signs the user in and out. A user is authenticated by a token, a client certificate or `kubectl proxy`.
 *
 * No step reloads the page: the user can cancel a reload, and the node that served the page may be down.
 */
import { userNamespaceKey, userTokenPrefix } from "#kube/contracts/users.ts";
import { namespace } from "../route.ts";
import { Store } from "../state.ts";
import { texts } from "../texts.ts";
import type { RequestOptions } from "./connection.ts";
import {
  dashboardApi,
  hasCode,
  initialServer,
  rejections,
  requestJson,
  server,
  token,
  warnings,
} from "./connection.ts";
import { discardDrafts, drafts, loadDrafts, storeDrafts } from "./drafts.ts";
import { clearStorage, saveEncrypted, loadEncrypted } from "./encrypted-storage.ts";

interface UserInfo {
  username: string;
  extra?: Record<string, string[]>;
}

/** Undefined while nobody is signed in. */
export const user = new Store<string | undefined>(undefined);
/** True if the last session ended because the server rejected its credentials. */
export const hasExpired = new Store(false);

/** The user to whom the drafts and the tab's storage belong. */
let owner = sessionStorage.getItem("user") ?? undefined;

rejections.subscribe(() => {
  if (user.value === undefined) return;
  hasExpired.set(true);
  endSession();
});
server.subscribe(() => sessionStorage.setItem("servers", usedServers().join(" ")));
addEventListener("beforeunload", (event) => {
  if (user.value !== undefined && drafts.value.size > 0) event.preventDefault();
});

/** Each module that keeps data of the cluster outside a component must register here. */
export function onSessionEnd(forget: () => void): void {
  user.subscribe(() => user.value === undefined && forget());
}

export async function resumeSession(): Promise<void> {
  const [bearer] = await Promise.all([loadEncrypted("token"), loadDrafts()]);
  // A stored token is not verified here: the first API responses show whether it is still valid.
  const name = (bearer && owner) ?? (await whoAmI({ bearer: bearer ?? "" }))?.username;
  if (name !== undefined) await beginSession(name, bearer);
}

/** Accepts a token, or the text of a kubeconfig from `trivet users add`. */
export async function signIn(text: string): Promise<void> {
  const bearer = new RegExp(`${userTokenPrefix}[\\da-f]{64}`).exec(text)?.[0] ?? text;
  const info = /^[!-~]+$/.test(bearer) ? await whoAmI({ bearer }) : undefined;
  if (info === undefined) throw new Error(texts.signIn.invalid);
  await beginSession(info.username, bearer);
}

/** Leaves the drafts only in memory, for the same user's next session. */
export function signOut(): void {
  // If a request fails, the user's shell sessions and cookies for proxied ports on that node expire on their own.
  for (const root of usedServers())
    dashboardApi("session", { method: "DELETE", root, bearer: token.value ?? "" }).catch(() => undefined);
  endSession();
  void clearStorage();
}

async function beginSession(name: string, bearer: string | undefined): Promise<void> {
  if (owner !== undefined && owner !== name) {
    discardDrafts();
    namespace.set("");
    await clearStorage();
  }
  owner = name;
  storeDrafts();
  await saveEncrypted("token", bearer);
  sessionStorage.setItem("user", name);
  token.set(bearer);
  hasExpired.set(false);
  user.set(name);
}

function endSession(): void {
  token.set(undefined);
  void saveEncrypted("token", undefined);
  warnings.set([]);
  user.set(undefined);
}

/** Returns the API servers that may hold shells or port links of this tab. */
function usedServers(): string[] {
  return [
    ...new Set([initialServer, server.value, ...(sessionStorage.getItem("servers")?.split(" ") ?? [])]),
  ];
}

/** Selects a namespace for a user without cluster-wide access: that of their service account or role, or "default". */
export async function selectDefaultNamespace(): Promise<void> {
  const own =
    /^system:serviceaccount:([^:]+)/.exec(user.value ?? "")?.[1] ??
    (await whoAmI({}).catch(() => undefined))?.extra?.[userNamespaceKey]?.[0];
  if (namespace.value === "") namespace.set(own ?? "default");
}

async function whoAmI(options: RequestOptions): Promise<UserInfo | undefined> {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  try {
    const { status } = await requestJson<{ status: { userInfo: UserInfo } }>(
      "apis/authentication.k8s.io/v1/selfsubjectreviews",
      { ...options, body, isIdempotent: true },
    );
    return status.userInfo.username === "system:anonymous" ? undefined : status.userInfo;
  } catch (error) {
    if (hasCode(error, 401, 403)) return undefined;
    throw error;
  }
}
