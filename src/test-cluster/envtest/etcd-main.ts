/**
 * The process that envtest starts as etcd. It has no etcd API, because the API server keeps its objects in memory. It
 * responds to the health check, and stores the objects between two runs of the API server (`saved-state.ts`).
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { createHttpServer } from "#lib/http/builtin.ts";
import { groupByName } from "./arguments.ts";
import { untilStopped } from "./lifetime.ts";

const flags = groupByName(process.argv.slice(2));
const directory = flags.get("data-dir")?.at(-1);
const url = URL.parse(flags.get("listen-client-urls")?.at(-1) ?? "");
if (!directory || url?.protocol !== "http:" || !/^(localhost|127(\.\d+){3}|\[::1\])$/.test(url.hostname)) {
  console.error("etcd: expected --data-dir, and --listen-client-urls with one HTTP URL on loopback");
  process.exit(1);
}
mkdirSync(directory, { recursive: true, mode: 0o700 });
const file = join(directory, "trivet-state.json");
let isInUse = false;

const server = createHttpServer((request, response) => {
  respond(request).then(
    ([status, body]) => response.writeHead(status).end(body),
    (error: unknown) => response.writeHead(500).end(String(error)),
  );
});
server.listen(Number(url.port), url.hostname.replace(/^\[|\]$/g, ""));
await untilStopped();
process.exit();

async function respond(request: IncomingMessage): Promise<[status: number, body?: string | Buffer]> {
  switch (`${request.method} ${request.url}`) {
    case "GET /health":
      return [200, '{"health":"true"}'];
    case "POST /trivet/state":
      if (isInUse)
        return [409, "another API server is using this etcd, or was killed before it saved its objects"];
      isInUse = true;
      return existsSync(file) ? [200, readFileSync(file)] : [204];
    case "PUT /trivet/state":
      writeFileSync(file, await buffer(request), { mode: 0o600 });
      isInUse = false;
      return [204];
    default:
      return [404, "this is Trivet's replacement for envtest's etcd; it has no etcd API"];
  }
}
