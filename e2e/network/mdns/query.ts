/**
 * Sends a one-shot mDNS query, and prints the sorted addresses of all hosts that respond within a second.
 *
 *     node query.ts SOURCE DESTINATION NAME
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { encode } from "dns-packet";

const [source = "", destination = "", name = ""] = process.argv.slice(2);
const responders = new Set<string>();
const socket = createSocket("udp4", (_, { address }) => void responders.add(address));
await once(socket.bind(0, source), "listening");
socket.setMulticastInterface(source);
socket.send(encode({ questions: [{ name, type: "A" }] }), 5353, destination);
await setTimeout(1000);
socket.close();
console.log([...responders].sort().join());
