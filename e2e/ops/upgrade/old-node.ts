/**
 * Answers the handshakes of a stopped control-plane node as release 0.4.0 did, with that node's keys.
 *
 *   node e2e/ops/upgrade/old-node.ts DATA_DIR
 */
import { createSecureServer } from "node:http2";
import { createServer } from "node:tls";
import { readCredentials } from "#cluster/pki/pki.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import { readLastMembership } from "#cluster/state/last-membership.ts";
import { parseMemberId } from "#datastore/replica/member-id.ts";
import { PeerConnection } from "#datastore/replica/peers/peer-connection.ts";

const dataDir = process.argv[2]!;
const { ports } = readIdentity(dataDir)!;
const { clusterId, member } = readLastMembership(dataDir)!;
const own = { version: 1, clusterId, id: parseMemberId(member.id), formats: { min: 1, max: 5 } } as const;

createServer(readCredentials(dataDir, "peer"), (socket) => {
  const connection: PeerConnection = new PeerConnection(socket, {
    onHello: ({ channel }) =>
      connection.sendHello({ ...own, channel, address: member.address, instance: "old" }),
    onFrame: () => undefined,
    onClose: () => undefined,
  });
}).listen(ports.peer);

createSecureServer(readCredentials(dataDir, "api-server"), ({ url }, response) => {
  response.writeHead(url === "/version" ? 200 : 503, { "content-type": "application/json" });
  response.end(JSON.stringify({ gitVersion: "v1.36.3+trivet.0.4.0" }));
}).listen(ports.api);
