/** Gives the API server and the controllers the node's current keys, through renewals and key rotations. */
import type { TokenKeys } from "#apiserver/auth/service-account-tokens.ts";
import { claimedKeyId, keyIdOf } from "#apiserver/auth/token-keys.ts";
import type { Listener } from "#apiserver/server/listener/listener.ts";
import type { FrontProxy } from "#apiserver/server/options.ts";
import type { ApiServer } from "#apiserver/server/server.ts";
import type { CurrentPki } from "#cluster/pki/current-pki.ts";
import { createFrontProxy } from "#cluster/pki/front-proxy.ts";
import { isBefore, keyUseAt } from "#cluster/pki/phases.ts";
import type { NodePki } from "#cluster/pki/pki.ts";
import { apiChain, clusterTls } from "#cluster/pki/renewal.ts";
import type { Trust } from "#cluster/pki/trust.ts";
import { readRotation } from "#cluster/rotation/records.ts";
import type { ClusterTrust } from "#control-plane/controllers/access/cluster-trust.ts";
import { systemClock } from "#lib/async/system-clock.ts";
import type { Backend } from "#lib/backend/backend.ts";
import { errorMessage } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";

/** Opens the API port, and installs each later change of the keys in the server. */
export async function listenWithCurrentKeys(
  server: ApiServer,
  address: { host: string; port: number },
  { currentPki, logger }: { currentPki: CurrentPki; logger: Logger },
): Promise<Listener> {
  const tlsOf = (pki: NodePki) => ({ ...clusterTls(pki, "apiServer"), cert: apiChain(pki) });
  const { ca, cert, key } = tlsOf(currentPki.pki);
  const listener = await server.listen({ ...address, cert, key, clientCa: ca });
  // One synchronous step, so that no retired certificate obtains a token from the new key.
  const install = (pki: NodePki): void => {
    listener.setCredentials(tlsOf(pki));
    server.setTokenKeys(tokenKeysOf(pki.trust));
  };
  // The keys may have changed since the server was created.
  install(currentPki.pki);
  currentPki.onChange(async (pki) => {
    install(pki);
    const { phase } = pki.trust.position;
    if (phase === "done") return;
    await server.publishAuthorities().catch((error: unknown) => {
      // Until the old keys are retired, their holder can make this write fail, which must not stop the rotation.
      if (phase === "rekey") throw error;
      logger.warn("failed to publish the CAs for aggregated API servers", { error: errorMessage(error) });
    });
  });
  return listener;
}

export function tokenKeysOf({ tokenSigner, accepted }: Trust): TokenKeys {
  return {
    privateKey: tokenSigner.serviceAccountKey,
    acceptedKeys: accepted.map((each) => each.serviceAccountKey),
  };
}

export function frontProxyOf(currentPki: CurrentPki, backend: Backend): FrontProxy {
  return {
    ...createFrontProxy(
      () => currentPki.pki.trust,
      () => systemClock.nowMs(),
    ),
    async isBehind() {
      const { position } = currentPki.pki.trust;
      return isBefore(position, (await readRotation(backend)) ?? position);
    },
  };
}

export function clusterTrustOf(currentPki: CurrentPki): ClusterTrust {
  return {
    rootCa: () => currentPki.pki.trust.bundles.cluster,
    rotation: {
      isOutdated(token) {
        const { newest, position } = currentPki.pki.trust;
        const outdated = newest.predecessors?.slice(0, keyUseAt(position).podTokens - 1) ?? [];
        return outdated.some((each) => keyIdOf(each.serviceAccountKey) === claimedKeyId(token));
      },
      withholds(credential) {
        const { position } = currentPki.pki.trust;
        // In `retire`, another API server may still accept the old keys.
        const { nodeKeys, tokenSigner } = keyUseAt(position);
        if (credential === "tokens") return position.isImmediate && tokenSigner > nodeKeys;
        // An immediate rotation fails the pending requests in `rekey`.
        return position.isImmediate ? position.phase !== "done" : position.generation > nodeKeys;
      },
      onChange: (callback) => currentPki.onChange(callback),
    },
  };
}
