/** The process of a client that keeps many requests in flight. Answers each message with its counts since the last one. */
import type { Credentials } from "../../scripts/kubeconfig.ts";
import { Connections, type Request } from "./connections.ts";

export interface Flood {
  credentials: Credentials;
  request: Request;
  inFlight: number;
}

export interface Flooded {
  served: number;
  refused: number;
}

const { credentials, request, inFlight } = JSON.parse(process.argv[2] ?? "") as Flood;
const connections = new Connections(credentials);
let counts: Flooded = { served: 0, refused: 0 };
process.on("disconnect", () => process.exit());
process.on("message", () => {
  process.send?.(counts);
  counts = { served: 0, refused: 0 };
});
for (let each = 0; each < inFlight; each++) void askForEver();
process.send?.("started");

async function askForEver(): Promise<void> {
  for (;;) {
    try {
      await connections.call(request);
      counts.served++;
    } catch (error) {
      if (!String(error).endsWith(": 429")) throw error;
      counts.refused++;
    }
  }
}
