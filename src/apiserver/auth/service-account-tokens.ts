/**
 * Issues and verifies service account tokens: signed JWTs that are bound to a ServiceAccount and optionally to a Pod,
 * Node or Secret. A token is valid only while its bound objects exist with the same UIDs.
 */
import { createPrivateKey, createPublicKey } from "node:crypto";
import type { KeyObject } from "node:crypto";
import type * as Jose from "jose";
import { Credential } from "#lib/base/credential.ts";
import type { HttpUser } from "#lib/base/http.ts";
import type { Clock, Random } from "#lib/base/ports.ts";
import { objectKey } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { newUid } from "#lib/base/uid.ts";
import type { TokenResult } from "./authenticate.ts";
import { goList } from "./authorizer.ts";
import { claimedKeyId, keyIdOf } from "./token-keys.ts";

export interface TokenKeys {
  /** The signing key as PKCS #8 PEM: RSA or EC P-256. */
  privateKey: string;
  /** Further keys whose tokens are accepted, as public or private PEM. */
  acceptedKeys?: readonly string[];
}

export interface ServiceAccountKeys extends TokenKeys {
  /** The `iss` claim and the base of the discovery document. */
  issuer: string;
  /** Audiences that this server accepts; the issuer by default. */
  audiences?: readonly string[];
  /** If false, a pod's automounted token expires after an hour instead of a year. */
  extendsExpiration?: boolean | undefined;
}

export interface BoundObject {
  kind: "Pod" | "Secret" | "Node";
  name: string;
  uid: string;
}

export interface TokenClaims {
  namespace: string;
  serviceAccount: { name: string; uid: string };
  bound: BoundObject | undefined;
  /** A pod's token also names the pod's node. */
  node: { name: string; uid?: string } | undefined;
  audiences: readonly string[];
  expirationSeconds: number;
}

/** Tracks the use of Secret-based tokens. `use` returns false if the token has been invalidated. */
export interface SecretTokens {
  use(namespace: string, name: string): boolean;
}

interface KubernetesClaim {
  namespace: string;
  serviceaccount: { name: string; uid: string };
  pod?: { name: string; uid: string };
  node?: { name: string; uid?: string };
  secret?: { name: string; uid: string };
  /** The requested expiration of an extended token, in seconds since the epoch. */
  warnafter?: number;
}

interface VerifiedToken {
  /** Shared by all tokens of one key. */
  credential: Credential;
  claim: KubernetesClaim;
  audiences: readonly string[];
  id: string;
  expiresMs: number;
  notBeforeMs: number;
}

const invalidated = "service account token has been invalidated";
const verifiedLimit = 4096;
/** Admission requests this unusual lifetime so that a pod's automounted token can be recognized. */
export const mountedTokenSeconds = 3607;
const extendedSeconds = 365 * 24 * 3600;

export class ServiceAccountTokens {
  readonly #keys: ServiceAccountKeys;
  readonly #registry: ResourceRegistry;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #secretTokens: SecretTokens;
  #signer!: { id: string; key: KeyObject };
  /** By key ID. */
  readonly #publicKeys = new Map<string, { key: KeyObject; credential: Credential }>();
  /** Caches the claims of tokens whose signature has been verified. */
  readonly #verified = new Map<string, VerifiedToken>();

  constructor(options: {
    keys: ServiceAccountKeys;
    registry: ResourceRegistry;
    clock: Clock;
    random: Random;
    secretTokens: SecretTokens;
  }) {
    this.#keys = options.keys;
    this.#registry = options.registry;
    this.#clock = options.clock;
    this.#random = options.random;
    this.#secretTokens = options.secretTokens;
    this.setKeys(options.keys);
  }

  /** Aborts the open requests that a token of any other key has authenticated. */
  setKeys({ privateKey, acceptedKeys = [] }: TokenKeys): void {
    this.#signer = { id: keyIdOf(privateKey), key: createPrivateKey(privateKey) };
    const accepted = new Map(
      [privateKey, ...acceptedKeys].map((pem) => [keyIdOf(pem), createPublicKey(pem)]),
    );
    for (const [id, key] of accepted) this.#publicKeys.getOrInsert(id, { key, credential: new Credential() });
    for (const [id, { credential }] of this.#publicKeys) {
      if (accepted.has(id)) continue;
      this.#publicKeys.delete(id);
      this.#verified.clear();
      credential.revoke();
    }
  }

  get defaultAudiences(): readonly string[] {
    return this.#keys.audiences ?? [this.#keys.issuer];
  }

  /**
   * Signs a token and returns it with the requested expiration, in milliseconds since the epoch. A pod's automounted
   * token is renewed by that time but stays valid for a year, because many clients read it only once (upstream's
   * --service-account-extend-token-expiration).
   */
  async issue(claims: TokenClaims): Promise<{ token: string; id: string; expiresMs: number }> {
    const nowSeconds = Math.floor(this.#clock.nowMs() / 1000);
    const kubernetes: KubernetesClaim = {
      namespace: claims.namespace,
      ...(claims.node === undefined ? {} : { node: claims.node }),
      ...(claims.bound === undefined
        ? {}
        : { [claims.bound.kind.toLowerCase()]: { name: claims.bound.name, uid: claims.bound.uid } }),
      serviceaccount: claims.serviceAccount,
    };
    const signer = this.#signer;
    const expiresSeconds = nowSeconds + claims.expirationSeconds;
    const isExtended =
      this.#keys.extendsExpiration !== false &&
      claims.bound?.kind === "Pod" &&
      claims.expirationSeconds === mountedTokenSeconds &&
      claims.audiences.every((each) => this.defaultAudiences.includes(each));
    if (isExtended) kubernetes.warnafter = expiresSeconds;
    const { SignJWT } = await jose();
    const id = newUid(this.#random);
    const token = await new SignJWT({ "kubernetes.io": kubernetes })
      .setProtectedHeader({ alg: algorithmOf(signer.key), kid: signer.id })
      .setIssuer(this.#keys.issuer)
      .setSubject(`system:serviceaccount:${claims.namespace}:${claims.serviceAccount.name}`)
      .setAudience([...claims.audiences])
      .setIssuedAt(nowSeconds)
      .setNotBefore(nowSeconds)
      .setExpirationTime(isExtended ? nowSeconds + extendedSeconds : expiresSeconds)
      .setJti(id)
      .sign(signer.key);
    return { token, id, expiresMs: expiresSeconds * 1000 };
  }

  /** Returns undefined if this cluster did not sign the token. */
  async authenticate(
    token: string,
    audiences: readonly string[] = this.defaultAudiences,
  ): Promise<TokenResult | undefined> {
    const verified = this.#verified.get(token) ?? (await this.#verify(token));
    // The key may have been retired during the verification.
    if (verified === undefined || verified.credential.isRevoked) return undefined;
    const nowMs = this.#clock.nowMs();
    if (verified.expiresMs <= nowMs) return { error: "service account token has expired" };
    if (verified.notBeforeMs > nowMs + 10_000) return { error: "service account token is not valid yet" };
    const accepted = audiences.filter((each) => verified.audiences.includes(each));
    if (accepted.length === 0)
      return {
        error: `token audiences ${goList(verified.audiences)} is invalid for the target audiences ${goList(audiences)}`,
      };
    const error = this.#bindingError(verified.claim);
    if (error !== undefined) return { error };
    const { namespace, secret } = verified.claim;
    if (secret !== undefined && !this.#secretTokens.use(namespace, secret.name))
      return { error: invalidated };
    return { user: userOf(verified), audiences: accepted, credential: verified.credential };
  }

  async #verify(token: string): Promise<VerifiedToken | undefined> {
    if (token.split(".").length !== 3) return undefined;
    const { jwtVerify } = await jose();
    const claimed = claimedKeyId(token);
    for (const [keyId, { key, credential }] of this.#publicKeys) {
      if (claimed !== undefined && claimed !== keyId) continue;
      try {
        const { payload } = await jwtVerify(token, key, {
          issuer: this.#keys.issuer,
          algorithms: ["RS256", "ES256"],
          // `authenticate` checks the validity period on every use.
          clockTolerance: Number.MAX_SAFE_INTEGER,
        });
        const claim = payload["kubernetes.io"] as KubernetesClaim | undefined;
        if (claim === undefined) return undefined;
        const audience = payload.aud ?? [];
        const verified: VerifiedToken = {
          credential,
          claim,
          audiences: Array.isArray(audience) ? audience : [audience],
          id: payload.jti ?? "",
          expiresMs: (payload.exp ?? 0) * 1000,
          notBeforeMs: (payload.nbf ?? 0) * 1000,
        };
        if (this.#verified.size >= verifiedLimit) this.#verified.clear();
        this.#verified.set(token, verified);
        return verified;
      } catch {
        // Verification with this key failed. Try the next key.
        continue;
      }
    }
    return undefined;
  }

  #bindingError({
    namespace,
    serviceaccount: account,
    pod,
    secret,
    node,
  }: KubernetesClaim): string | undefined {
    const accountUid = this.#uidOf("serviceaccounts", namespace, account.name);
    if (accountUid === undefined) return `serviceaccounts "${account.name}" not found`;
    if (accountUid !== account.uid)
      return `service account UID (${accountUid}) does not match claim (${account.uid})`;
    // A pod's token names its node without being bound to it.
    const bound = pod ?? secret ?? node;
    if (bound === undefined) return undefined;
    const kind = pod ? "pod" : secret ? "secret" : "node";
    const uid = this.#uidOf(`${kind}s`, namespace, bound.name);
    if (uid === undefined) return invalidated;
    return uid === bound.uid
      ? undefined
      : `${kind} UID (${uid}) does not match service account ${kind} ref claim (${bound.uid})`;
  }

  #uidOf(plural: string, namespace: string, name: string): string | undefined {
    const resource = this.#registry.builtIn("", plural);
    const stored = storedOf(resource);
    const metadata = stored.cache.find(
      objectKey(stored, resource.namespaced ? namespace : "", name),
    )?.summary;
    if (metadata === undefined) return undefined;
    const deletedMs =
      metadata.deletionTimestamp === undefined ? undefined : Date.parse(metadata.deletionTimestamp);
    // A token stays valid for a minute after the deletionTimestamp, so that a terminating pod can still use the API.
    if (deletedMs !== undefined && this.#clock.nowMs() > deletedMs + 60_000) return undefined;
    return metadata.uid;
  }

  /** Returns the public key set that is served at /openid/v1/jwks. */
  async keySet(): Promise<{ keys: Jose.JWK[] }> {
    const { exportJWK } = await jose();
    const keys = await Promise.all(
      [...this.#publicKeys].map(async ([kid, { key }]) => ({
        use: "sig",
        ...(await exportJWK(key)),
        kid,
        alg: algorithmOf(key),
      })),
    );
    return { keys };
  }

  /** The document at /.well-known/openid-configuration. */
  discovery(): Record<string, unknown> {
    return {
      issuer: this.#keys.issuer,
      jwks_uri: `${this.#keys.issuer}/openid/v1/jwks`,
      response_types_supported: ["id_token"],
      subject_types_supported: ["public"],
      id_token_signing_alg_values_supported: [algorithmOf(this.#signer.key)],
    };
  }
}

function algorithmOf(key: KeyObject): string {
  return key.asymmetricKeyType === "rsa" ? "RS256" : "ES256";
}

/** Imports jose on first use, to speed up startup. */
function jose(): Promise<typeof Jose> {
  return import("jose");
}

function userOf(verified: VerifiedToken): HttpUser {
  const { claim } = verified;
  const extra: Record<string, string[]> = {};
  if (verified.id !== "") extra["authentication.kubernetes.io/credential-id"] = [`JTI=${verified.id}`];
  if (claim.node !== undefined) {
    extra["authentication.kubernetes.io/node-name"] = [claim.node.name];
    if (claim.node.uid) extra["authentication.kubernetes.io/node-uid"] = [claim.node.uid];
  }
  if (claim.pod !== undefined) {
    extra["authentication.kubernetes.io/pod-name"] = [claim.pod.name];
    extra["authentication.kubernetes.io/pod-uid"] = [claim.pod.uid];
  }
  return {
    name: `system:serviceaccount:${claim.namespace}:${claim.serviceaccount.name}`,
    uid: claim.serviceaccount.uid,
    groups: ["system:serviceaccounts", `system:serviceaccounts:${claim.namespace}`, "system:authenticated"],
    extra,
  };
}
