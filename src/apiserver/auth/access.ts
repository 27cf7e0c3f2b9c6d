/**
 * Builds a server's authenticator and authorizer from the built-in ones and those that the administrator configured.
 */
import { memberTokenPrefix, userTokenPrefix } from "#kube/contracts/users.ts";
import type { MetricFamily } from "#lib/base/exposition.ts";
import type { VerifyNode } from "#lib/tls/server.ts";
import { Lazy } from "#lib/async/on-demand.ts";
import type { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { Authenticator } from "./authenticate.ts";
import type { TokenAuthenticator } from "./authenticate.ts";
import { mastersAuthorizer, unionAuthorizer } from "./authorizer.ts";
import type { Authorizer, LocalAuthorizer } from "./authorizer.ts";
import { NodeAuthorizer } from "./node-authorizer.ts";
import type { ServiceAccountTokens } from "./service-account-tokens.ts";
import type { UserTokenOptions } from "./user-tokens.ts";

export interface BuiltInAuthorizers {
  node: LocalAuthorizer;
  rbac: LocalAuthorizer;
}

/** The authentication and authorization that an administrator configured. An instance belongs to one server. */
export interface ConfiguredAuth {
  /** Returns the token authenticators to try after the built-in ones. */
  tokens(registry: ResourceRegistry): TokenAuthenticator[];
  allowsAnonymous(path: string): boolean;
  authorizer: ((builtIn: BuiltInAuthorizers) => Authorizer) | undefined;
  families(): MetricFamily[];
}

export function createAuthenticator(
  core: UserTokenOptions & { registry: ResourceRegistry },
  accounts: ServiceAccountTokens,
  configured?: ConfiguredAuth,
  verifyNode?: VerifyNode,
  loadMemberTokens?: () => Promise<TokenAuthenticator>,
): Authenticator {
  return new Authenticator({
    tokens: [
      accounts,
      lazyUserTokens(core, accounts.defaultAudiences),
      ...(loadMemberTokens ? [lazyMemberTokens(loadMemberTokens, accounts.defaultAudiences)] : []),
      ...(configured?.tokens(core.registry) ?? []),
    ],
    audiences: accounts.defaultAudiences,
    allowsAnonymous: (path) => configured?.allowsAnonymous(path) ?? true,
    verifyNode,
  });
}

/** Loads the authenticator when the first user token arrives. */
function lazyUserTokens(options: UserTokenOptions, apiAudiences: readonly string[]): TokenAuthenticator {
  const tokens = new Lazy(async () => (await import("./user-tokens.ts")).userTokens(options, apiAudiences));
  return {
    async authenticate(token, audiences) {
      if (!token.startsWith(userTokenPrefix)) return undefined;
      return (await tokens.get()).authenticate(token, audiences);
    },
  };
}

function lazyMemberTokens(
  load: () => Promise<TokenAuthenticator>,
  apiAudiences: readonly string[],
): TokenAuthenticator {
  const tokens = new Lazy(load);
  return {
    async authenticate(token, requested) {
      if (!token.startsWith(memberTokenPrefix)) return undefined;
      const audiences = requested.filter((each) => apiAudiences.includes(each));
      if (audiences.length === 0) return { error: "member token is valid only for the API server" };
      return (await tokens.get()).authenticate(token, audiences);
    },
  };
}

export function createAuthorizer(
  registry: ResourceRegistry,
  rbac: LocalAuthorizer,
  configured?: ConfiguredAuth,
): Authorizer {
  const node = new NodeAuthorizer(registry);
  return configured?.authorizer?.({ node, rbac }) ?? unionAuthorizer([mastersAuthorizer, node, rbac]);
}
