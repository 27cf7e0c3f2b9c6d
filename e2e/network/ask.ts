/** Asks over UDP (ADDRESS PORT [SOURCE-PORT]) and prints the answer, or nothing if none comes in time. */
import { createSocket } from "node:dgram";

const [address, port, sourcePort = 0] = process.argv.slice(2);
const socket = createSocket("udp4");
const timer = setTimeout(end, 1500);
socket.on("error", end);
socket.once("message", (answer) => {
  process.stdout.write(answer);
  end();
});
socket.bind(Number(sourcePort), () => socket.connect(Number(port), address, () => socket.send("hello")));

function end(): void {
  clearTimeout(timer);
  socket.close();
}
