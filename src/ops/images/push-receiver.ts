/**
 * Receives one image by the push protocol of the OCI Distribution Specification. A push is the only export in which an
 * engine asks before it sends each layer, so the layers that the cluster has are not even read.
 *
 * The receiver listens on loopback, and its address is in the list of processes. It therefore serves only connections of
 * root and of the engine's user.
 */
import { createHash, hash, randomBytes } from "node:crypto";
import type { Hash } from "node:crypto";
import { once } from "node:events";
import type { FileHandle } from "node:fs/promises";
import type { IncomingMessage, OutgoingHttpHeaders } from "node:http";
import type { AddressInfo, Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import type { Descriptor } from "#kube/contracts/shared-images.ts";
import { errorMessage } from "#lib/base/errors.ts";
import { createHttpServer } from "#lib/http/builtin.ts";
import { maxDocumentBytes } from "#node/kubelet/image-sharing/manifests.ts";
import { openUnlinkedFile } from "./archive-input.ts";
import { peerUidOf } from "./socket-owner.ts";

export interface ReceivedBlob {
  size: number;
  read(): AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

interface Upload {
  file: FileHandle;
  hasher: Hash;
  size: number;
}

type Reply = [status: number, headers?: OutgoingHttpHeaders, message?: string];

const tag = "load";

export class PushReceiver implements AsyncDisposable {
  /** The received layers, configurations and manifests, by their verified digests. */
  readonly blobs = new Map<string, ReceivedBlob>();
  /** The manifest or index that was pushed under `reference`. */
  root: Descriptor | undefined;
  /** Why a request failed here, such as a full disk. Engines do not always show that. */
  failure: unknown;
  readonly #repository = `trivet-${randomBytes(12).toString("hex")}`;
  readonly #uploads: Upload[] = [];
  readonly #knownSizes: ReadonlyMap<string, number>;
  readonly #directory: string;
  readonly #engineUid: number | undefined;
  readonly #peerUids = new WeakMap<Socket, Promise<number | undefined>>();
  readonly #server = createHttpServer({ requestTimeout: 0 }, (request, response) => {
    const reply = ([status, headers, message]: Reply) =>
      response
        .writeHead(status, { "content-type": "application/json", ...headers })
        .end(message && JSON.stringify({ errors: [{ code: "UNKNOWN", message }] }));
    this.#handle(request).then(reply, (error: unknown) => {
      this.failure ??= error;
      // Engines retry after a server error.
      reply([403, { connection: "close" }, errorMessage(error)]);
    });
  });

  /**
   * @param knownSizes the blobs that the engine can skip, by digest.
   * @param directory where the received blobs are kept, in files without names.
   * @param engineUid the user besides root who may push.
   */
  constructor(knownSizes: ReadonlyMap<string, number>, directory: string, engineUid = process.geteuid?.()) {
    this.#engineUid = engineUid;
    this.#knownSizes = knownSizes;
    this.#directory = directory;
  }

  /** Returns the reference to push to. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}/${this.#repository}:${tag}`;
  }

  stopListening(): void {
    this.#server.close().closeAllConnections();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stopListening();
    await Promise.all(this.#uploads.map(({ file }) => file.close()));
  }

  async #handle(request: IncomingMessage): Promise<Reply> {
    const uid = await this.#peerUids.getOrInsertComputed(request.socket, peerUidOf);
    if (uid === undefined || (uid !== 0 && uid !== this.#engineUid))
      return [403, { connection: "close" }, "the connection belongs to another user"];
    const { pathname, searchParams } = new URL(`http://localhost${request.url}`);
    if (pathname === "/v2/") return [200, { "docker-distribution-api-version": "registry/2.0" }];
    const [, repository, kind, name = ""] =
      /^\/v2\/([^/]+)\/(blobs\/uploads|\w+)\/([^/]*)$/.exec(pathname) ?? [];
    if (repository !== this.#repository) return [404];
    const digest = searchParams.get("digest");
    switch (`${request.method} ${kind}`) {
      case "HEAD blobs": {
        const size = this.blobs.get(name)?.size ?? this.#knownSizes.get(name);
        return size === undefined ? [404] : [200, { "content-length": size, "docker-content-digest": name }];
      }
      case "POST blobs/uploads": {
        const file = await openUnlinkedFile(this.#directory);
        const count = this.#uploads.push({ file, hasher: createHash("sha256"), size: 0 });
        return this.#receiveBlob(request, count - 1, digest);
      }
      case "PATCH blobs/uploads":
      case "PUT blobs/uploads":
        return this.#receiveBlob(request, Number(name), digest);
      case "PUT manifests":
        return this.#receiveManifest(request, name);
      default:
        return [404];
    }
  }

  /** Appends the body to an upload. A digest completes the upload. */
  async #receiveBlob(body: AsyncIterable<Buffer>, id: number, digest: string | null): Promise<Reply> {
    const upload = this.#uploads[id];
    if (!upload) return [404];
    const { file, hasher } = upload;
    for await (const chunk of body) {
      hasher.update(chunk);
      upload.size += chunk.length;
      await file.appendFile(chunk);
    }
    const { size } = upload;
    const path = `/v2/${this.#repository}/blobs`;
    if (digest === null)
      return [202, { location: `${path}/uploads/${id}`, range: `0-${Math.max(0, size - 1)}` }];
    if (digest !== `sha256:${hasher.copy().digest("hex")}`) return [400, {}, `the blob is not ${digest}`];
    const read = () =>
      size === 0 ? [] : file.createReadStream({ start: 0, end: size - 1, autoClose: false });
    this.blobs.set(digest, { size, read });
    return [201, { location: `${path}/${digest}`, "docker-content-digest": digest }];
  }

  async #receiveManifest(request: IncomingMessage, name: string): Promise<Reply> {
    const { "content-type": mediaType = "", "content-length": length } = request.headers;
    if (!(Number(length) <= maxDocumentBytes)) return [400, {}, "the manifest is too large"];
    const bytes = await buffer(request);
    const digest = `sha256:${hash("sha256", bytes)}`;
    this.blobs.set(digest, { size: bytes.length, read: () => [bytes] });
    if (name === tag) this.root = { mediaType, digest, size: bytes.length };
    return [201, { "docker-content-digest": digest }];
  }
}
