/** Serves releases over HTTPS to clean roots, at the paths and with the redirects of GitHub. */
import { once } from "node:events";
import { createReadStream, existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { must } from "../../harness/harness.ts";
import type { CleanRoot } from "./clean-root.ts";

export const repository = "https://forge.test/owner/trivet";

export interface Forge {
  /** The directory with each version's files. */
  releases: Map<string, string>;
  latest: string;
  requests: string[];
}

/** Also gives the root, which must be Debian, curl and the server's name and certificate. */
export async function startForge(t: TestContext, root: CleanRoot): Promise<Forge> {
  const scratch = mkdtempSync("/var/lib/forge-");
  t.after(() => rmSync(scratch, { recursive: true }));
  const [key, cert] = [join(scratch, "key.pem"), join(scratch, "forge.crt")];
  const request =
    "req -x509 -newkey rsa:2048 -nodes -subj /CN=forge.test -addext subjectAltName=DNS:forge.test";
  await must("openssl", [...request.split(" "), "-keyout", key, "-out", cert]);
  const forge: Forge = { releases: new Map(), latest: "", requests: [] };
  const server = createServer(
    { key: readFileSync(key), cert: readFileSync(cert) },
    ({ url = "" }, response) => {
      forge.requests.push(url);
      const [, release, name = ""] =
        /^\/owner\/trivet\/releases\/(latest\/download|download\/v[^/]+)\/([^/]+)$/.exec(url) ?? [];
      const file = join(forge.releases.get(release?.replace("download/v", "") ?? "") ?? "/absent", name);
      if (release === "latest/download")
        response
          .writeHead(302, { location: `${repository}/releases/download/v${forge.latest}/${name}` })
          .end();
      else if (existsSync(file)) createReadStream(file).pipe(response);
      else response.writeHead(404).end();
    },
  );
  // The root has no `ip` yet. The kernel prints the gateway in little-endian hexadecimal.
  const gateway = await root.must(`awk '$2 == "00000000" { print $3 }' /proc/net/route`);
  const address = Buffer.from(gateway, "hex").toReversed().join(".");
  await once(server.listen(443, address), "listening");
  t.after(() => server.close().closeAllConnections());
  await root.must(`echo ${address} forge.test >>/etc/hosts
    install -D ${await root.copy(cert)} /usr/local/share/ca-certificates/forge.crt
    apt-get install -y --no-install-recommends curl ca-certificates`);
  return forge;
}
