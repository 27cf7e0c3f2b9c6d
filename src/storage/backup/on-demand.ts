/** Connects volume backups to a node, without loading their code. */
import type { Socket } from "node:net";
import type { Logger } from "#lib/base/ports.ts";
import type { VolumeStore } from "#storage/local/node/store.ts";
import type { TransferServer } from "./transfer/server.ts";

export const volumeProcess = new URL("./backup-process.ts", import.meta.url);

/** The HTTP upgrade protocol on the kubelet's port. */
export const transferProtocol = "trivet-volume-transfer";

export function volumeStreams(
  loadStore: () => Promise<VolumeStore>,
  logger: Logger,
): Record<string, (socket: Socket) => void> {
  let server: TransferServer | undefined;
  async function serve(socket: Socket): Promise<void> {
    const [store, loaded] = await Promise.all([loadStore(), import("./transfer/server.ts")]);
    await (server ??= new loaded.TransferServer(store)).serve(socket);
  }
  return {
    [transferProtocol](socket) {
      serve(socket).catch((error: unknown) => {
        logger.warn("failed to transfer volume data", { error: String(error) });
        socket.destroy();
      });
    },
  };
}
