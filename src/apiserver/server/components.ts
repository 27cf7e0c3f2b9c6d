/** Builds the components of the API server. Nothing here starts or closes them: `server.ts` does. */
import type { HttpHandler } from "#lib/base/http.ts";
import { kubernetesMinorVersion } from "#lib/base/version.ts";
import type { AnyKind } from "#kube/kinds/kind.ts";
import { Aggregator } from "./aggregation/aggregator.ts";
import { RemoteCaller } from "./aggregation/remote-caller.ts";
import { RemoteServices } from "./aggregation/remote-services.ts";
import { AdmissionChain } from "#apiserver/admission/admission.ts";
import { optionalPlugins } from "#kube/contracts/admission-plugins.ts";
import { admissionPlugins, unreadableRulesCheck } from "#apiserver/admission/chain.ts";
import type { ApiCore } from "./api-core.ts";
import { createAuthenticator, createAuthorizer } from "#apiserver/auth/access.ts";
import { LegacyTokenTracker } from "#apiserver/auth/legacy-token-use.ts";
import { RbacAuthorizer } from "#apiserver/auth/rbac.ts";
import { ServiceAccountTokens } from "#apiserver/auth/service-account-tokens.ts";
import { WatchHub } from "#apiserver/registry/cache/watch-hub.ts";
import { convertedColumns, convertedKinds, keyOfKind } from "./conversions.ts";
import { CrdController } from "./custom/crd-controller.ts";
import { withExpressionErrors, withSelectorErrors } from "#apiserver/admission/expression-kinds.ts";
import { withCrdStrategy } from "#kube/crd/crd-strategy.ts";
import { FlowControlFilter } from "./flow/filter.ts";
import { AdmissionMetrics } from "#apiserver/admission/metrics.ts";
import { RequestMeter } from "./metrics/request-meter.ts";
import type { ApiServerOptions } from "./options.ts";
import { OpenApiPublisher } from "./openapi/publisher.ts";
import { ResourceRegistry } from "#apiserver/registry/registry.ts";
import { storedOf } from "#apiserver/registry/stored.ts";
import { ClusterIpAllocator } from "./services/cluster-ip-allocator.ts";
import { AddressRepair } from "./services/address-repair.ts";
import { ServiceAllocator } from "./services/addresses.ts";
import { Balancer } from "#apiserver/registry/services/balancer.ts";
import { ObjectStore } from "#apiserver/registry/object-store.ts";
import { AgentProxy } from "./subresources/node-agent.ts";
import { specialEndpoints } from "./subresources/handlers.ts";
import { WebhookClient } from "#apiserver/admission/webhooks/webhook-client.ts";
import type { Clock } from "#lib/base/ports.ts";
import { withCertificateChecks } from "./certificates/certificate-checks.ts";
import { withKeyPairWarnings } from "./tls-secrets.ts";

export type Components = ReturnType<typeof createComponents>;

/** `handler` is the server's own loopback client. It must not be called until this function has returned. */
export function createComponents(options: ApiServerOptions, handler: HttpHandler) {
  const { backend, clock, random, logger } = options;
  const hub = new WatchHub({ backend, clock, logger, cacheBytes: options.cacheBytes });
  const registry = new ResourceRegistry(hub);
  addKinds(registry, options.kinds, clock);
  const rbac = new RbacAuthorizer(registry);
  const authorizer = createAuthorizer(registry, rbac, options.configuredAuth);
  const secretTokens = new LegacyTokenTracker({ registry, handler, clock, logger });
  const tokens = new ServiceAccountTokens({
    keys: options.serviceAccounts,
    registry,
    clock,
    random,
    secretTokens,
  });
  const store = new ObjectStore(backend, hub);
  const balancer = new Balancer(options.machines, options.checkHost);
  const webhooks = new WebhookClient(registry, balancer);
  const admissionMeter = new AdmissionMetrics(clock);
  const plugins = admissionPlugins({
    registry,
    hub,
    random,
    rbac,
    authorizer,
    backend,
    clock,
    client: webhooks,
    logger,
    metrics: admissionMeter.ofPlugins,
    hasControllers: options.hasControllers ?? false,
    extra: options.extraAdmission ?? [],
  })
    .filter(({ name }) => !optionalPlugins.includes(name) || options.enabledAdmission?.includes(name))
    .filter(({ name }) => !options.disabledAdmission?.includes(name));
  const core: ApiCore = {
    backend,
    clock,
    random,
    logger,
    hub,
    registry,
    store,
    admission: new AdmissionChain(plugins, admissionMeter, unreadableRulesCheck(registry)),
    authorizer,
    balancer,
    meter: new RequestMeter(),
    checkEviction: options.checkEviction,
    kmsProblems: options.kmsProblems,
  };
  const authenticator = createAuthenticator(
    core,
    tokens,
    options.configuredAuth,
    options.verifyNode,
    options.loadMemberTokens,
  );
  const flowControl = new FlowControlFilter(core, {
    maxInFlight: options.maxInFlight ?? { reading: 400, writing: 200 },
    isEnforced: options.enforcesFlowControl ?? true,
  });
  const openApi = new OpenApiPublisher({
    kinds: () => registry.all(),
    version: kubernetesMinorVersion,
    clock,
  });
  registry.onChange((removed) => {
    openApi.invalidate();
    if (removed !== undefined) core.meter.forget(removed);
  });
  const remotes = new RemoteServices(registry);
  const remoteCaller = new RemoteCaller(registry, options.frontProxy, balancer);
  const aggregator = new Aggregator(remoteCaller);
  const customResources = new CrdController({ registry, hub, handler, webhooks, clock, random, logger });
  const agents = new AgentProxy(options.agentDialer);
  const special = specialEndpoints({ tokens, authenticator, rbac, agents });
  return {
    core,
    tokens,
    authenticator,
    webhooks,
    admissionMeter,
    flowControl,
    openApi,
    remotes,
    remoteCaller,
    aggregator,
    customResources,
    special,
    ...allocateServiceAddresses(core, options),
  };
}

/** Makes each write of a Service reserve or release its cluster IPs and node ports in the same transaction. */
function allocateServiceAddresses(
  { registry, backend, clock, random, logger }: ApiCore,
  options: ApiServerOptions,
) {
  const clusterIps = new ClusterIpAllocator({ registry, clock, random, serviceCidr: options.serviceCidr });
  const addressRepair = new AddressRepair({ clusterIps, backend, clock, logger });
  const addresses = new ServiceAllocator({
    clusterIps,
    nodePorts: options.nodePorts ?? { first: 30000, last: 32767 },
    random,
    services: () => storedOf(registry.builtIn("", "services")).cache,
  });
  registry.builtIn("", "services").companions = (object, old, dryRun) =>
    object === undefined
      ? { compare: [], operations: old === undefined ? [] : addresses.release(old) }
      : addresses.reserve(object, old, dryRun);
  return { firstServiceIp: clusterIps.kubernetesServiceIp, addressRepair };
}

function addKinds(registry: ResourceRegistry, builtIn: readonly AnyKind[], clock: Clock): void {
  const kinds = builtIn.map((each) =>
    each.plural === "customresourcedefinitions"
      ? withCrdStrategy(each)
      : withCertificateChecks(withKeyPairWarnings(withExpressionErrors(withSelectorErrors(each))), clock),
  );
  const byKey = new Map(kinds.map((kind) => [keyOfKind(kind), kind]));
  for (const kind of kinds) {
    const converted = convertedKinds[keyOfKind(kind)];
    if (converted === undefined) registry.add(kind);
    else {
      const storage = byKey.get(converted.storage);
      const { conversion } = converted;
      if (storage === undefined) registry.add(kind);
      else
        registry.add(
          { ...kind, columns: convertedColumns(kind, storage, conversion) },
          { storage, conversion },
        );
    }
  }
}
