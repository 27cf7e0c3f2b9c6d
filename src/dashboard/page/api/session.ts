/** Signs the user in and out. A user is authenticated by a token, a client certificate or `kubectl proxy`. */
import { userNamespaceKey, userTokenPrefix } from "#kube/contracts/users.ts";
import { namespace } from "../route.ts";
import { Store } from "../state.ts";
import { texts } from "../texts.ts";
import type { RequestOptions } from "./connection.ts";
import { hasCode, hasExpired, requestJson, dashboardApi, token } from "./connection.ts";
import { saveEncrypted, loadEncrypted } from "./encrypted-storage.ts";

interface UserInfo {
  username: string;
  extra?: Record<string, string[]>;
}

/** Undefined while nobody is signed in. */
export const user = new Store<string | undefined>(undefined);

hasExpired.subscribe(() => hasExpired.value && void saveEncrypted("token", undefined));

export async function resumeSession(): Promise<void> {
  token.set(await loadEncrypted("token"));
  // A stored token is not verified here: the first API responses show whether it is still valid.
  const name = (token.value && sessionStorage.getItem("user")) ?? (await whoAmI({}))?.username;
  hasExpired.set(false);
  user.set(name);
}

/** Accepts a token, or the text of a kubeconfig from `trivet users add`. */
export async function signIn(text: string): Promise<void> {
  const bearer = new RegExp(`${userTokenPrefix}[\\da-f]{64}`).exec(text)?.[0] ?? text;
  const info = /^[!-~]+$/.test(bearer) ? await whoAmI({ bearer }) : undefined;
  if (info === undefined) throw new Error(texts.signIn.invalid);
  const name = info.username;
  const previousUser = sessionStorage.getItem("user");
  // The stored data belongs to a different user.
  if (previousUser !== null && previousUser !== name) sessionStorage.clear();
  sessionStorage.setItem("user", name);
  await saveEncrypted("token", bearer);
  if (user.value !== undefined && user.value !== name) return location.reload();
  token.set(bearer);
  hasExpired.set(false);
  user.set(name);
}

export async function signOut(): Promise<void> {
  // If this request fails, the user's shell sessions and cookies for proxied ports expire on their own.
  await dashboardApi("session", { method: "DELETE", timeoutMs: 2_000 }).catch(() => undefined);
  sessionStorage.clear();
  location.reload();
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
