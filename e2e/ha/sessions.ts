/**
 * Tests exec, attach, logs and port-forward through the API server and the kubelet, with every WebSocket subprotocol.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { TestContext } from "node:test";
import { WebSocket } from "ws";
import { until } from "#lib/testing/until.test-support.ts";
import { demoImage } from "#ops/setup/demo.ts";
import { credentialsOf } from "../../scripts/kubeconfig.ts";
import { Kubectl } from "../harness/harness.ts";

const channelProtocols = [
  "",
  "channel.k8s.io",
  "base64.channel.k8s.io",
  "v4.channel.k8s.io",
  "v4.base64.channel.k8s.io",
];
const containers = [
  { name: "web", image: demoImage, readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 1 } },
  { name: "echo", image: demoImage, stdin: true, command: ["sh", "-c", "echo alive; exec cat"] },
];

export async function checkPodStreams(t: TestContext, kubeconfig: string): Promise<void> {
  const kubectl = new Kubectl(kubeconfig);
  const spec = { terminationGracePeriodSeconds: 1, containers };
  await kubectl.api.apply({ apiVersion: "v1", kind: "Pod", metadata: { name: "sessions" }, spec });
  t.after(() => kubectl.ok(["delete", "pod/sessions", "--wait=false"]));
  await kubectl.api.waitForReadyPod("sessions");
  const open = (target: string, protocol: string) => openSession(t, kubeconfig, target, protocol);
  const exec = (script: string) =>
    `exec?container=echo&stdout=1&stderr=1&command=sh&command=-c&command=${encodeURIComponent(script)}`;

  for (const protocol of ["", "binary.k8s.io", "base64.binary.k8s.io"])
    await t.test(`logs over "${protocol}"`, async () => {
      const followed = await open("log?container=echo&follow=true", protocol);
      await until(() => followed.bytes() === "alive\n", "the first line");
      const whole = await open("log?container=echo", protocol);
      await whole.closed();
      assert.deepEqual([whole.messages[0], whole.bytes()], ["", "alive\n"]);
    });

  for (const protocol of [...channelProtocols, "v5.channel.k8s.io"])
    await t.test(`exec and attach over "${protocol}"`, async () => {
      const command = await open(`${exec("read a; echo got $a; echo oops >&2; exit 3")}&stdin=1`, protocol);
      command.send("this\n");
      await command.closed();
      assert.equal(command.messages[0]?.length, 1);
      assert.deepEqual([command.channel(1), command.channel(2)], ["got this\n", "oops\n"]);
      const end = protocol.startsWith("v")
        ? /"reason":"ExitCode","message":"3"/
        : /^command terminated with non-zero/;
      assert.match(command.channel(3), end);
      const attached = await open("attach?container=echo&stdin=1&stdout=1", protocol);
      // Keep sending, because nothing signals when stdout is attached.
      await until(() => {
        attached.send(`<${protocol}>\n`);
        return attached.channel(1).includes(`<${protocol}>\n`);
      }, "the echo");
    });

  for (const protocol of channelProtocols)
    await t.test(`port-forward over "${protocol}"`, async () => {
      const forwarded = await open("portforward?ports=8080", protocol);
      forwarded.send("GET / HTTP/1.0\r\n\r\n");
      await until(() => forwarded.channel(0).includes("200 OK"), "the page");
      assert.equal(Buffer.from(forwarded.channel(0), "latin1").readUInt16LE(), 8080);
    });

  await t.test("large output is not truncated", async () => {
    const command = await open(exec("head -c 8000000 /dev/zero"), "channel.k8s.io");
    await command.closed();
    assert.equal(command.channel(1).length, 8_000_000);
  });

  await t.test("invalid requests are rejected before the protocol upgrade", async () => {
    for (const target of [exec("true"), "log?container=echo", "portforward?ports=8080"])
      await assert.rejects(open(target, "unknown.k8s.io"), /403/);
    for (const target of [
      "exec?container=echo&command=true",
      "log",
      "log?container=echo&previous=true",
      "portforward",
      "portforward?ports=70000",
    ])
      await assert.rejects(open(target, ""), /400/);
  });

  await t.test("kubectl exec accepts long arguments", async () => {
    // Linux limits each argument to 128 KiB.
    for (const words of [["a".repeat(20_000)], Array.from({ length: 9 }, () => "b".repeat(100_000))]) {
      const output = await kubectl.ok(["exec", "sessions", "-c", "echo", "--", "echo", ...words]);
      assert.ok(output.trimEnd() === words.join(" "), `${output.length} characters came back`);
    }
  });
}

/** Opens a WebSocket to a subresource of the pod. Received bytes are decoded as Latin-1. */
async function openSession(t: TestContext, kubeconfig: string, target: string, protocol: string) {
  const { url, ...tls } = credentialsOf(kubeconfig);
  const socket = new WebSocket(
    `${url}/api/v1/namespaces/default/pods/sessions/${target}`,
    protocol === "" ? [] : [protocol],
    tls,
  );
  t.after(() => socket.terminate());
  const isBase64 = protocol.includes("base64");
  const messages: string[] = [];
  socket.on("message", (data: Buffer, isBinary) => {
    assert.equal(isBinary, !isBase64);
    messages.push(data.toString("latin1"));
  });
  await once(socket, "open");
  assert.equal(socket.protocol, protocol);
  const decoded = (text: string) => (isBase64 ? atob(text) : text);
  return {
    messages,
    bytes: () => messages.map(decoded).join(""),
    channel: (number: number) =>
      messages
        .filter((each) => each.startsWith(isBase64 ? String(number) : String.fromCharCode(number)))
        .map((each) => decoded(each.slice(1)))
        .join(""),
    send: (text: string) => socket.send(isBase64 ? `0${btoa(text)}` : Buffer.from(`\0${text}`)),
    closed: () => until(() => socket.readyState === socket.CLOSED, "the session's end"),
  };
}
