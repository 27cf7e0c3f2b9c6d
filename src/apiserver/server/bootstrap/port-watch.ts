/**
 * Detects whether another API server is listening, by holding an idle connection to it. When the process exits, the
 * kernel closes that connection immediately and refuses the next one. A server that is merely busy refuses nothing.
 */
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";

export interface ApiAddress {
  address: string;
  port: number;
}

export interface PortWatch {
  /** Undefined until a connection has been accepted or refused. */
  readonly isOpen: boolean | undefined;
  close(): void;
}

const reconnectDelayMs = 250;
/** TCP keepalive detects a host that has rebooted and lost the connection. */
const keepAliveMs = 5_000;

export function watchPort({ address, port }: ApiAddress, onChange: () => void): PortWatch {
  let socket: TLSSocket;
  let timer: NodeJS.Timeout | undefined;
  const watch = {
    isOpen: undefined as boolean | undefined,
    close() {
      clearTimeout(timer);
      socket.off("close", scheduleReconnect).destroy();
    },
  };

  function open(): void {
    // No data is sent or trusted, so the certificate need not be verified. The server closes a connection without
    // TLS sooner.
    socket = connect({ host: address, port, ALPNProtocols: ["h2"], rejectUnauthorized: false });
    socket.on("connect", () => {
      socket.setKeepAlive(true, keepAliveMs);
      setOpen(true);
    });
    socket.on("error", ({ code }: NodeJS.ErrnoException) => {
      if (code === "ECONNREFUSED") setOpen(false);
    });
    socket.on("close", scheduleReconnect).resume();
  }

  function scheduleReconnect(): void {
    timer = setTimeout(open, reconnectDelayMs);
  }

  function setOpen(isOpen: boolean): void {
    if (watch.isOpen === isOpen) return;
    watch.isOpen = isOpen;
    onChange();
  }

  open();
  return watch;
}
