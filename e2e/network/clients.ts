/** Builds the command lines with which `network.test.ts` sends requests. */
import { python } from "../harness/harness.ts";

export function client(address: string, port: number, protocol = "tcp"): string[] {
  if (protocol === "tcp") return ["timeout", "2", "busybox", "nc", address, String(port)];
  return [python, "-IS", `${import.meta.dirname}/ask.py`, address, String(port)];
}

export function fixedPortClient(address: string, port: number, sourcePort: number): string[] {
  return [...client(address, port, "udp"), String(sourcePort)];
}

export function dig(server: string, flags: string[] = []): string[] {
  return ["dig", "+short", "+tries=1", "+time=2", ...flags, `@${server}`, "web.default.svc.cluster.local"];
}
