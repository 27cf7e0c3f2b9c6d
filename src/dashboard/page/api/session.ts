/** Signs the user in and out. A user is authenticated by a token, a client certificate or `kubectl proxy`. */
import { namespace } from "../route.ts";
import { Store } from "../state.ts";
import { texts } from "../texts.ts";
import type { RequestOptions } from "./connection.ts";
import { hasCode, hasExpired, requestJson, dashboardApi, token } from "./connection.ts";
import { saveEncrypted, loadEncrypted } from "./encrypted-storage.ts";

/** Undefined while nobody is signed in. */
export const user = new Store<string | undefined>(undefined);

hasExpired.subscribe(() => hasExpired.value && void saveEncrypted("token", undefined));

export async function resumeSession(): Promise<void> {
  token.set(await loadEncrypted("token"));
  // A stored token is not verified here: the first API responses show whether it is still valid.
  const name = (token.value && sessionStorage.getItem("user")) ?? (await whoAmI({}));
  hasExpired.set(false);
  user.set(name);
}

export async function signIn(bearer: string): Promise<void> {
  const name = /^[!-~]+$/.test(bearer) ? await whoAmI({ bearer }) : undefined;
  if (name === undefined) throw new Error(texts.signIn.invalid);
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

/** Selects a namespace for a user without cluster-wide access: a service account's own namespace, or "default". */
export function selectDefaultNamespace(): void {
  if (namespace.value === "")
    namespace.set(/^system:serviceaccount:([^:]+)/.exec(user.value ?? "")?.[1] ?? "default");
}

async function whoAmI(options: RequestOptions): Promise<string | undefined> {
  const body = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
  try {
    const { status } = await requestJson<{ status: { userInfo: { username: string } } }>(
      "apis/authentication.k8s.io/v1/selfsubjectreviews",
      { ...options, body, isIdempotent: true },
    );
    return status.userInfo.username === "system:anonymous" ? undefined : status.userInfo.username;
  } catch (error) {
    if (hasCode(error, 401, 403)) return undefined;
    throw error;
  }
}
