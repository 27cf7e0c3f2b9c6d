/** Reads and creates volumes on any node, through its kubelet's port and with the administrator's certificate. */
import type { Duplex } from "node:stream";
import { checkServerIdentity } from "node:tls";
import { openRequest } from "#lib/http/request.ts";
import { readKubeconfig } from "#kube/client/kubeconfig.ts";
import type { Node } from "#kube/kinds/resources.ts";
import { ownKubeconfigPath } from "#cluster/state/api-servers.ts";
import { keyOf } from "#control-plane/controllers/controller.ts";
import { volumeInfoSchema } from "#storage/local/plan/calls.ts";
import type { VolumeInfo } from "#storage/local/plan/calls.ts";
import { transferProtocol } from "../on-demand.ts";
import { Channel, exportResultSchema } from "./channel.ts";
import type { ExportRequest, ExportResult, ImportRequest } from "./channel.ts";

export interface TransferPeer {
  name: string;
  connect(): Promise<Duplex>;
}

const connectTimeoutMs = 15_000;
/** The node sends heartbeats while it works. */
const silenceTimeoutMs = 120_000;

/** Passes the volume's data to `consume`. The data ends without an error only if the node has confirmed all of it. */
export function exportVolume<T>(
  peer: TransferPeer,
  request: Omit<ExportRequest, "type">,
  consume: (data: AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T & ExportResult> {
  return withChannel(peer, { type: "export", ...request }, async (channel) => {
    let result: ExportResult | undefined;
    async function* data(): AsyncIterable<Uint8Array> {
      yield* channel.receiveData();
      result = await channel.receiveMessage(exportResultSchema);
    }
    const consumed = await consume(data());
    if (result === undefined) throw new Error("the volume's data was not read completely");
    return { ...consumed, isPointInTime: result.isPointInTime };
  });
}

/** Creates a volume with the data. If `data` throws or the connection is lost, the node removes the partial volume. */
export function importVolume(
  peer: TransferPeer,
  request: Omit<ImportRequest, "type">,
  data: AsyncIterable<Uint8Array>,
): Promise<VolumeInfo> {
  return withChannel(peer, { type: "import", ...request }, async (channel) => {
    const [info] = await Promise.all([channel.receiveMessage(volumeInfoSchema), channel.sendData(data)]);
    return info;
  });
}

export function kubeletPeer(dataDir: string, node: Node): TransferPeer {
  return { name: keyOf(node), connect: () => connectToKubelet(dataDir, node) };
}

async function withChannel<T>(
  peer: TransferPeer,
  request: ExportRequest | ImportRequest,
  use: (channel: Channel) => Promise<T>,
): Promise<T> {
  const socket = await peer.connect();
  socket.on("error", () => socket.destroy());
  try {
    const channel = new Channel(socket, `node "${peer.name}"`, silenceTimeoutMs);
    await channel.sendMessage(request);
    return await use(channel);
  } finally {
    socket.destroy();
  }
}

function connectToKubelet(dataDir: string, node: Node): Promise<Duplex> {
  const name = keyOf(node);
  const host = node.status.addresses?.find(({ type }) => type === "InternalIP")?.address;
  const port = node.status.daemonEndpoints?.kubeletEndpoint?.Port;
  if (!host || !port) throw new Error(`node "${name}" has no kubelet`);
  const { transport } = readKubeconfig(ownKubeconfigPath(dataDir));
  const [ca, cert, key] = [transport.ca, transport.cert, transport.key].map((pem = "") => Buffer.from(pem));
  const request = openRequest({
    method: "POST",
    host,
    port,
    ca,
    cert,
    key,
    agent: false,
    checkServerIdentity: (_host, certificate) => checkServerIdentity(name, certificate),
    headers: { connection: "Upgrade", upgrade: transferProtocol, "content-length": 0 },
    timeout: connectTimeoutMs,
  });
  return new Promise((resolve, reject) => {
    request.on("upgrade", (_response, socket, head) => {
      socket.unshift(head);
      resolve(socket.setTimeout(0));
    });
    request.on("response", ({ statusCode }) => {
      const isRejected = statusCode === 401 || statusCode === 403;
      reject(
        new Error(
          `node "${name}" ${isRejected ? "rejected this node's certificate" : `cannot transfer volume data: status ${statusCode}`}`,
        ),
      );
      request.destroy();
    });
    request.on("timeout", () => request.destroy(new Error("timed out")));
    request.on("error", (cause) =>
      reject(new Error(`failed to connect to node "${name}": ${cause.message}`, { cause })),
    );
    request.end();
  });
}
