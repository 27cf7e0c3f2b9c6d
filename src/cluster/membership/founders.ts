/**
 * Lets the founders of a cluster find each other at their first boot. A founder without a node listens on the API port,
 * and answers a random challenge with a proof that it has the same token and the same list of founders.
 */
import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { Server, Socket } from "node:net";
import { StatusError } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { planFirstBoot } from "./first-boot.ts";
import type { FounderState } from "./first-boot.ts";
import { fetchVerifiedCa, isRetryableJoinError } from "./shared-join.ts";
import type { SharedToken } from "./shared-token.ts";

export interface FounderOptions {
  founders: readonly string[];
  port: number;
  token: SharedToken;
  /** Called for each round, because DHCP may be late. */
  hostAddresses(): readonly string[];
  /** Waits between two rounds. A rejection aborts the wait. */
  pause(reason: string): Promise<void>;
}

/** The length of a challenge and of a proof. */
const messageBytes = 32;
const timeoutMs = 5000;
const connectionsMax = 64;

/** The machine must have no node. `address` is set if it is a founder. The port is free again afterwards. */
export async function meetFounders(
  options: FounderOptions,
): Promise<{ action: "create" | "join"; address: string | undefined }> {
  const { founders } = options;
  let listening: { address: string; server: Server } | undefined;
  try {
    for (;;) {
      const address = founders.find((each) => options.hostAddresses().includes(each));
      if (address !== listening?.address) {
        listening?.server.close();
        listening = address === undefined ? undefined : { address, server: await listen(options, address) };
      }
      const states = await Promise.all(
        founders.map(
          async (each) => [each, each === address ? "empty" : await probe(options, each)] as const,
        ),
      );
      const step = planFirstBoot(new Map(states), address);
      if (step.action !== "wait") return { action: step.action, address };
      await options.pause(step.reason);
    }
  } finally {
    listening?.server.close();
  }
}

async function listen(options: FounderOptions, address: string): Promise<Server> {
  const server = createServer((socket) => {
    void readMessage(socket).then((challenge) =>
      challenge ? socket.end(proofOf(options, address, challenge)).destroySoon() : socket.destroy(),
    );
  });
  server.maxConnections = connectionsMax;
  await once(server.listen(options.port, address), "listening");
  return server;
}

async function probe(options: FounderOptions, address: string): Promise<FounderState> {
  const challenge = randomBytes(messageBytes);
  const socket = connect(options.port, address);
  socket.write(challenge);
  const proof = await readMessage(socket);
  socket.destroy();
  if (proof?.equals(proofOf(options, address, challenge))) return "empty";
  return fetchVerifiedCa(joinHostPort(address, options.port), options.token).then(
    () => "cluster",
    (error: unknown) => {
      if (!(error instanceof StatusError)) throw error;
      // The join reports why a cluster rejects the token.
      return isRetryableJoinError(error) ? "silent" : "cluster";
    },
  );
}

function proofOf({ token, founders }: FounderOptions, address: string, challenge: Buffer): Buffer {
  return createHmac("sha256", token.secret)
    .update(challenge)
    .update(JSON.stringify([address, founders]))
    .digest();
}

/** Resolves with undefined if the connection fails or stalls. */
function readMessage(socket: Socket): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => socket.destroy(), timeoutMs);
    let bytes = Buffer.alloc(0);
    socket.on("data", (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk]).subarray(0, messageBytes);
      if (bytes.length === messageBytes) resolve(bytes);
    });
    socket.on("error", () => socket.destroy());
    socket.once("close", () => {
      clearTimeout(timer);
      resolve(undefined);
    });
  });
}
