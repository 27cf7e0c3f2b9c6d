/** Runs kubelet credential provider plugins, and caches each response for the duration that it specifies. */
import { hash } from "node:crypto";
import { dirname, join } from "node:path";
import * as v from "valibot";
import { isObject } from "#lib/base/json.ts";
import { parseGoDurationMs } from "#lib/base/duration.ts";
import { serviceAccounts } from "#kube/kinds/resources.ts";
import { execute } from "#lib/host/subprocess.ts";
import { requireRootOnlyAsync } from "#lib/host/root-only.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { tryParseJson } from "#lib/base/validate.ts";
import type { AgentContext } from "../context.ts";
import { registryOf, repositoryOf } from "../plan/image-policy.ts";
import { credentialsIn } from "../plan/keyring.ts";
import type { Pod } from "../types.ts";
import { nodeProof } from "./logins.ts";
import type { Login } from "./logins.ts";
import { readProviders } from "./provider-config.ts";
import type { Provider } from "./provider-config.ts";

type Context = Pick<AgentContext, "client" | "clock" | "logger" | "tokens">;

/** The identity on whose behalf a plugin is called: the node or a service account. */
interface Requester {
  request: { serviceAccountToken?: string; serviceAccountAnnotations?: Record<string, string> };
  proof: string;
  /** Requesters with the same key share cached responses. */
  key: string;
}

const pluginTimeoutMs = 60_000;
const maxCacheEntries = 1_000;

export class CredentialProviders {
  readonly #context: Context;
  readonly #directory: string;
  readonly #cache = new Map<string, { auth: unknown; expiresAtMs: number }>();
  readonly #inFlight = new Map<string, Promise<unknown>>();

  /** @param directory contains the configuration, which is read on each use, and the plugin binaries in `bin`. */
  constructor(context: Context, directory: string) {
    this.#context = context;
    this.#directory = directory;
  }

  /**
   * Never rejects, because a pull may succeed without credentials. `onProblem` is called for each plugin that fails.
   * The pod's author can read its message, so the cause is only logged: a plugin may print the node's secrets.
   */
  async loginsFor(image: string, pod: Pod, onProblem: (message: string) => void): Promise<Login[]> {
    const { logger } = this.#context;
    const providers = await Promise.try(readProviders, this.#directory).catch((error: unknown) => {
      logger.warn("failed to read the credential provider configuration", { error: errorMessage(error) });
      return [];
    });
    const logins = providers
      .filter(({ matchImages }) => matches(image, matchImages))
      .map((provider) =>
        this.#loginsOf(provider, image, pod).catch((error: unknown) => {
          const { name } = provider;
          logger.warn("failed to get credentials from a provider", {
            name,
            image,
            error: errorMessage(error),
          });
          onProblem(`credential provider ${name} failed; see the node's log`);
          return [];
        }),
      );
    return (await Promise.all(logins)).flat();
  }

  async #loginsOf(provider: Provider, image: string, pod: Pod): Promise<Login[]> {
    const requester = await this.#requesterOf(provider, pod);
    if (!requester) return [];
    const base = hash("sha256", JSON.stringify([provider, requester.key]));
    const keys = {
      Image: `${base}/image/${repositoryOf(image)}`,
      Registry: `${base}/${registryOf(image)}`,
      Global: base,
    };
    const nowMs = this.#context.clock.monotonicMs();
    for (const [key, { expiresAtMs }] of this.#cache) if (expiresAtMs <= nowMs) this.#cache.delete(key);
    const cached = Object.values(keys).flatMap((key) => this.#cache.get(key) ?? [])[0];
    const call = () =>
      this.#callPlugin(provider, repositoryOf(image), requester, keys).finally(() =>
        this.#inFlight.delete(keys.Image),
      );
    const auth = cached ? cached.auth : await this.#inFlight.getOrInsertComputed(keys.Image, call);
    return credentialsIn(image, auth).map((each) => ({ auth: each, proofs: [requester.proof] }));
  }

  /** Returns undefined if the plugin does not apply to this pod. */
  async #requesterOf({ tokenAttributes: attributes }: Provider, pod: Pod): Promise<Requester | undefined> {
    const { serviceAccountName: name } = pod.spec;
    if (!attributes || !name)
      return attributes?.requireServiceAccount ? undefined : { request: {}, proof: nodeProof, key: "" };
    const { client, tokens } = this.#context;
    const { annotations = {}, uid } = (await client.get(serviceAccounts, pod.metadata.namespace, name))
      .metadata;
    const {
      requiredServiceAccountAnnotationKeys: required = [],
      optionalServiceAccountAnnotationKeys: optional = [],
    } = attributes;
    if (!required.every((key) => Object.hasOwn(annotations, key))) return undefined;
    const forwarded = Object.entries(annotations).filter(
      ([key]) => required.includes(key) || optional.includes(key),
    );
    const token = await tokens.get(pod, { audience: attributes.serviceAccountTokenAudience ?? "" });
    return {
      request: { serviceAccountToken: token, serviceAccountAnnotations: Object.fromEntries(forwarded) },
      proof: `serviceaccount:${uid}`,
      key: JSON.stringify([uid, forwarded, attributes.cacheType === "Token" && token]),
    };
  }

  /** `image` has no tag or digest, because plugins use it as a key in their response, and keys match repositories. */
  async #callPlugin(
    provider: Provider,
    image: string,
    requester: Requester,
    keys: Record<string, string>,
  ): Promise<unknown> {
    const { apiVersion, defaultCacheDuration, tokenAttributes } = provider;
    const request = { kind: "CredentialProviderRequest", apiVersion, image, ...requester.request };
    const binary = join(this.#directory, "bin", provider.name);
    for (const path of [this.#directory, dirname(binary), binary]) await requireRootOnlyAsync(path);
    const response = await execPlugin(binary, provider, request);
    if (response["kind"] !== "CredentialProviderResponse" || response["apiVersion"] !== apiVersion)
      throw new Error(`the plugin's response is not a ${apiVersion} CredentialProviderResponse`);
    const { auth, cacheKeyType: type, cacheDuration: duration } = response;
    if (typeof type !== "string" || !Object.hasOwn(keys, type))
      throw new Error("credential provider plugin did not return a valid cacheKeyType");
    const token = requester.request.serviceAccountToken;
    if (token && tokenAttributes?.cacheType !== "Token" && JSON.stringify(auth ?? {}).includes(token))
      throw new Error("the plugin returned a pod's token as the password, which requires cacheType Token");
    const ttlMs = typeof duration === "string" ? parseGoDurationMs(duration) : defaultCacheDuration;
    if (ttlMs > 0 && this.#cache.size < maxCacheEntries)
      this.#cache.set(keys[type]!, { auth, expiresAtMs: this.#context.clock.monotonicMs() + ttlMs });
    return auth;
  }
}

function matches(image: string, patterns: readonly string[]): boolean {
  const placeholder = { username: "", password: "" };
  return credentialsIn(image, Object.fromEntries(patterns.map((each) => [each, placeholder]))).length > 0;
}

/** Errors never include the plugin's arguments or its stdout, which contains passwords. */
async function execPlugin(
  path: string,
  { args = [], env = [] }: Provider,
  request: object,
): Promise<Record<string, unknown>> {
  const { exitCode, failure, stdout, stderr } = await execute(path, args, {
    input: JSON.stringify(request),
    baseEnv: process.env,
    env: Object.fromEntries(env.map(({ name = "", value = "" }) => [name, value])),
    timeoutMs: pluginTimeoutMs,
    maxOutputBytes: 2 << 20,
  });
  if (exitCode !== 0) {
    const reason = failure?.error.message ?? `${exitCode} ${stderr.trim().slice(-200)}`.trim();
    throw new Error(`error execing credential provider plugin ${path}: ${reason}`);
  }
  const response = tryParseJson(v.object({}), stdout);
  if (!isObject(response)) throw new Error("error decoding credential provider plugin response from stdout");
  return response;
}
