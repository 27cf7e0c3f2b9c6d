/**
 * Implements a local private registry (the pull side of the OCI distribution API) that serves one image under every
 * name.
 */
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { extract } from "tar-stream";
import { buildPauseImage } from "#node/kubelet/images/images.ts";

const manifestType = "application/vnd.oci.image.manifest.v1+json";

/**
 * Returns the registry's HOST:PORT. `login` is USER:PASSWORD. With TLS the registry uses token authentication, like the
 * large public registries. Without TLS it uses basic authentication.
 */
export async function startRegistry(
  stack: AsyncDisposableStack,
  login: string,
  tls?: { cert: string; key: string },
  host = "127.0.0.1",
  archive = buildPauseImage(),
  /** Only repositories whose names begin with this text exist. */
  repositoryPrefix = "",
  /** Replaces the normal response for the layer. */
  sendLayer?: (response: ServerResponse) => void,
): Promise<string> {
  const { manifest, blobs } = await image(await archive);
  const basic = `Basic ${btoa(login)}`;
  const token = randomUUID();
  const server = tls ? createTlsServer(tls, handleRequest) : createServer(handleRequest);
  await once(server.listen(0, host), "listening");
  const address = `${host}:${(stack.use(server).address() as AddressInfo).port}`;
  return address;

  function handleRequest({ url = "", headers }: IncomingMessage, response: ServerResponse): void {
    if (url.startsWith("/token") && headers.authorization === basic) {
      response.end(JSON.stringify({ token }));
    } else if (headers.authorization !== (tls ? `Bearer ${token}` : basic)) {
      const challenge = tls ? `Bearer realm="https://${address}/token",service="test"` : 'Basic realm="test"';
      response.writeHead(401, { "www-authenticate": challenge }).end();
    } else if (!url.startsWith(`/v2/${repositoryPrefix}`)) {
      response.writeHead(404).end();
    } else {
      const body = blobs.find((blob) => url.includes(digestOf(blob))) ?? manifest;
      if (sendLayer && body === blobs[1]) return sendLayer(response);
      response.writeHead(200, {
        "content-type": body === manifest ? manifestType : "application/octet-stream",
        "content-length": body.length,
        "docker-content-digest": digestOf(body),
      });
      response.end(body);
    }
  }
}

async function image(singleLayerArchive: Buffer): Promise<{ manifest: Buffer; blobs: Buffer[] }> {
  const archive = extract();
  archive.end(singleLayerArchive);
  const [config, layer] = (await Array.fromAsync(archive, (entry) => buffer(entry))) as Buffer[] as [
    Buffer,
    Buffer,
  ];
  const describe = (type: string, blob: Buffer) => ({
    mediaType: `application/vnd.oci.image.${type}`,
    digest: digestOf(blob),
    size: blob.length,
  });
  const manifest = {
    schemaVersion: 2,
    mediaType: manifestType,
    config: describe("config.v1+json", config),
    layers: [describe("layer.v1.tar", layer)],
  };
  return { manifest: Buffer.from(JSON.stringify(manifest)), blobs: [config, layer] };
}

function digestOf(blob: Buffer): string {
  return `sha256:${createHash("sha256").update(blob).digest("hex")}`;
}
