/**
 * Tests the `ingress` add-on with real nginx and without containers. `cluster.test.ts` tests it on real nodes.
 *
 * The scenarios share one fixture, `stage`: an API server, the ingress controller and nginx. `stage.mark()` returns a
 * function that deletes the objects created after the call.
 */
import { test } from "node:test";
import { readTail } from "#lib/host/file-tail.ts";
import { accessControlScenarios } from "./access-control.ts";
import { authenticationScenarios } from "./authentication.ts";
import { forwardingScenarios } from "./forwarding.ts";
import { chartScenarios } from "./charts.ts";
import { expectResponses, startPod } from "./clients.ts";
import { deliveryScenarios } from "./deliveries.ts";
import { browserScenarios } from "./browsers.ts";
import { gatewayScenarios } from "./gateways.ts";
import { grpcRouteScenarios } from "./grpc-routes.ts";
import { guardScenarios } from "./guards.ts";
import { httpRouteScenarios } from "./http-routes.ts";
import { ingress, ingressScenarios } from "./ingresses.ts";
import { acmeScenarios } from "./acme.ts";
import { enableBesideAnotherServer, lifecycleScenarios } from "./lifecycle.ts";
import { largeHeaderScenarios } from "./large-headers.ts";
import { listenerScenarios } from "./listeners.ts";
import { tlsRouteScenarios } from "./tls-routes.ts";
import { ownAddressScenarios } from "./own-addresses.ts";
import { pathScenarios } from "./paths.ts";
import { secretFileScenarios } from "./secret-files.ts";
import { named, service, skipUnlessNginx, startStage } from "./stage.ts";

const scenarios = {
  ...ingressScenarios,
  ...chartScenarios,
  ...largeHeaderScenarios,
  ...guardScenarios,
  ...pathScenarios,
  ...accessControlScenarios,
  ...authenticationScenarios,
  ...forwardingScenarios,
  ...browserScenarios,
  ...gatewayScenarios,
  ...listenerScenarios,
  ...ownAddressScenarios,
  ...httpRouteScenarios,
  ...deliveryScenarios,
  ...grpcRouteScenarios,
  ...tlsRouteScenarios,
  ...acmeScenarios,
  ...secretFileScenarios,
  ...lifecycleScenarios,
};

test("the ingress", { skip: skipUnlessNginx }, async (context) => {
  const stage = await startStage();
  context.after(() => stage.close());
  await context.test(
    "ports 80 and 443 are reported while another server uses them, and served once it stops",
    () => enableBesideAnotherServer(stage),
  );
  const pods = { v1: await startPod("v1"), v2: await startPod("v2"), v3: await startPod("v3") };
  await stage.apply(
    named("Namespace", "other"),
    ...Object.entries(pods).flatMap(([name, { port }]) => service(name, [port])),
  );
  let count = 0;
  for (const [name, scenario] of Object.entries(scenarios))
    await context.test(name, async (subtest) => {
      subtest.after(stage.mark());
      // Once this Ingress is served, the routes of the previous scenario are gone.
      const host = `scenario-${++count}.test`;
      await stage.apply(ingress("begin", [`${host}/begin=v3`]));
      await expectResponses([`${host}/begin`, "v3"], ["/", 404]);
      await scenario(stage, pods).catch((error: unknown) => {
        subtest.diagnostic(readTail(`${stage.dir}/nginx.log`, 600));
        throw error;
      });
    });
});
