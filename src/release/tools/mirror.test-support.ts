/** A loopback web server that imitates the download sites of Kubernetes, Helm and conda-forge. */
import { hash } from "node:crypto";
import { createServer } from "node:http";
import type { RequestListener } from "node:http";
import { buffer } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { pack } from "tar-stream";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";
import { condaOrigin, officialOrigin } from "./origins.ts";
import type { Tool } from "./origins.ts";

export async function startMirror(context: TestContext) {
  /** The responses, by URL. */
  const files = new Map<string, Buffer | string | RequestListener>();
  const requests: string[] = [];
  const server = createServer((request, response) => {
    const { href } = new URL(request.url ?? "", url);
    requests.push(href);
    const file = files.get(href);
    if (typeof file === "function") file(request, response);
    else response.writeHead(file === undefined ? 404 : 200).end(file);
  });
  const port = await listenOnFreePort(server);
  context.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${port}`;
  const environment = {
    TRIVET_KUBERNETES_MIRROR: `${url}/kubernetes`,
    TRIVET_HELM_MIRROR: `${url}/helm`,
    TRIVET_CONDA_MIRROR: `${url}/conda/`,
  };

  /** This function and `offerConda` return the URL of the file that contains the binary. */
  async function offerOfficial(tool: Tool, binary: Buffer | string): Promise<string> {
    const origin = officialOrigin(tool, environment)!;
    const file = origin.member ? gzipSync(await tar(origin.member, binary), { level: 0 }) : binary;
    files.set(origin.url, file).set(origin.checksumUrl, hash("sha256", file));
    return origin.url;
  }
  async function offerConda(tool: Tool, binary: Buffer | string, isCompressed = true): Promise<string> {
    const { directoryUrl, name } = condaOrigin(tool, environment)!;
    const stem = `${name}-1.40.0-h0_0`;
    const file = zip(`pkg-${stem}.tar.zst`, zstdCompressSync(await tar(`bin/${tool}`, binary)));
    const record = { version: "1.40.0", build_number: 0, sha256: hash("sha256", file) };
    const index = JSON.stringify({ "packages.conda": { [`${stem}.conda`]: record } });
    if (isCompressed) files.set(`${directoryUrl}/repodata.json.zst`, zstdCompressSync(index));
    else files.set(`${directoryUrl}/repodata.json`, index);
    files.set(`${directoryUrl}/${stem}.conda`, file);
    return `${directoryUrl}/${stem}.conda`;
  }
  return { url, server, files, requests, environment, offerOfficial, offerConda };
}

function tar(name: string, content: Buffer | string): Promise<Buffer> {
  const archive = pack();
  archive.entry({ name: `${name}-convert` }, "another program");
  archive.entry({ name }, content);
  archive.finalize();
  return buffer(archive);
}

function zip(name: string, content: Buffer): Buffer {
  const header = Buffer.from("PK\x03\x04".padEnd(30, "\0") + name);
  header.writeUInt16LE(name.length, 26);
  const entry = Buffer.from("PK\x01\x02".padEnd(46, "\0") + name);
  entry.writeUInt32LE(content.length, 20);
  entry.writeUInt16LE(name.length, 28);
  const end = Buffer.from("PK\x05\x06".padEnd(22, "\0"));
  end.writeUInt32LE(header.length + content.length, 16);
  return Buffer.concat([header, content, entry, end]);
}
