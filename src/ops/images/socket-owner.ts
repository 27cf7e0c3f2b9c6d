/** Finds the user at the other end of a TCP connection on 127.0.0.1, in the kernel's socket table. */
import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";

/** The kernel can skip a line while other sockets open or close. */
const attempts = 3;

/** Returns undefined if the peer has closed its socket, for which the table shows root. */
export async function peerUidOf({ remotePort, localPort }: Socket): Promise<number | undefined> {
  if (remotePort === undefined || localPort === undefined) return undefined;
  const address = (port: number): string => `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const established = new RegExp(
    ` ${address(remotePort)} ${address(localPort)} 01(?: +\\S+){3} +(\\d+) +\\d+ [1-9]`,
  );
  for (let attempt = 0; attempt < attempts; attempt++) {
    const uid = established.exec(await readFile("/proc/net/tcp", "latin1"))?.[1];
    if (uid !== undefined) return Number(uid);
  }
  return undefined;
}
