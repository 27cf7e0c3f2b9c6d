/** Tests OIDC on a running node: configuring a provider, logging in with kubectl, and reloading the configuration. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { parse, stringify } from "yaml";
import type { Outcome } from "../../harness/harness.ts";
import { Kubectl, waitFor } from "../../harness/harness.ts";
import { clientId, startIdentityProvider } from "./identity-provider.ts";

const typeMeta = { apiVersion: "apiserver.config.k8s.io/v1", kind: "AuthenticationConfiguration" };

/** Leaves the node with a configuration, stored in `home`, that rejects anonymous requests. */
export async function checkSingleSignOn(
  t: TestContext,
  admin: Kubectl,
  home: string,
  trivet: (...args: string[]) => Promise<Outcome>,
): Promise<void> {
  const { url, ca, logIn } = await startIdentityProvider(t);
  const file = join(home, "authentication.yaml");
  function configure(expression: string): void {
    const issuer = { url, certificateAuthority: ca, audiences: [clientId] };
    const claimMappings = {
      username: { claim: "email", prefix: "" },
      groups: { claim: "groups", prefix: "sso:" },
    };
    const jwt = [{ userValidationRules: [{ expression }], issuer, claimMappings }];
    writeFileSync(file, stringify({ ...typeMeta, jwt, anonymous: { enabled: false } }));
  }
  const broken = /authentication.yaml:5: jwt\[0\].userValidationRules\[0\].expression: .*compilation failed/;
  configure("user.");
  assert.match((await trivet("up", "--authentication-config", file)).stderr, broken);
  configure("true");
  const up = await trivet("up", "--authentication-config", file);
  assert.equal(up.code, 0, up.stderr);
  await admin.ok("create rolebinding sso --clusterrole=view --group=sso:developers".split(" "));

  // kubectl exchanges the refresh token for an ID token.
  const config = {
    "idp-issuer-url": url,
    "idp-certificate-authority-data": btoa(ca),
    "client-id": clientId,
    "refresh-token": await logIn("jane"),
  };
  const kubeconfig = parse(readFileSync(admin.kubeconfig, "utf8"));
  kubeconfig.users[0].user = { "auth-provider": { name: "oidc", config } };
  const jane = new Kubectl(join(home, "jane"));
  writeFileSync(jane.kubeconfig, stringify(kubeconfig));
  assert.match(
    await jane.ok(["auth", "whoami"]),
    /jane@example.com\n.*\[sso:developers system:authenticated\]/,
  );
  assert.match((await jane.run(["get", "secrets"])).stderr, /User "jane@example.com" cannot list/);

  configure("user.");
  assert.match((await trivet("restart")).stderr, broken);
  await waitFor("the Event", async () =>
    broken.test(await admin.ok(["get", "events", "--field-selector=reason=ConfigReloadFailed"])),
  );
  assert.match(
    await admin.api.text("/metrics"),
    /authentication_config_controller_automatic_reloads_total.*"failure"/,
  );
  await jane.ok(["get", "services"]);

  configure("user.username != 'jane@example.com'");
  await waitFor("the new rule", async () =>
    (await jane.run(["get", "services"])).stderr.includes("You must be logged in"),
  );
}
