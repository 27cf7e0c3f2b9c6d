/** Runs the servers that an API server dials: a kubelet, pods and an aggregated server. Each reports what it was asked for. */
import http from "node:http";
import https from "node:https";
import { posix } from "node:path";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { listenOnFreePort } from "#lib/testing/free-port.test-support.ts";

/** The attributes of a SubjectAccessReview. */
export interface Access {
  verb: string;
  group: string;
  resource: string;
  subresource: string;
  namespace: string;
  name: string;
}

export interface Backends {
  /** The address of the pods and the node. */
  address: string;
  /** The keys are "remote", "kubelet", "plain kubelet", "pods/NAMESPACE" and "services/NAMESPACE". */
  ports: Record<string, number>;
  close(): void;
}

export const remoteGroup = "remote.example.com";
export const verbsByMethod: Readonly<Record<string, string>> = {
  GET: "get",
  HEAD: "get",
  POST: "create",
  PUT: "update",
  PATCH: "patch",
  DELETE: "delete",
};

const remoteResources = ["pods", "pods/exec", "nodes", "nodes/proxy"].map((name) => ({
  name,
  singularName: "",
  kind: "Thing",
  namespaced: name.startsWith("pods"),
  verbs: name.includes("/") ? ["get", "create"] : ["get", "list", "watch", "create", "update", "delete"],
}));

export async function startBackends(address: string, onDial: (access: Access) => void): Promise<Backends> {
  const authority = await createAuthority("backends", 1);
  const request = { commonName: "backend", hosts: [address], validDays: 1 };
  const { certificate: cert, key } = await issueCertificate(authority, { ...request, usages: ["server"] });
  const servers: http.Server[] = [];
  const ports: Record<string, number> = {};
  async function listen(name: string, accessOf: (method: string, url: string) => Access | undefined) {
    const server = ["remote", "kubelet"].includes(name)
      ? https.createServer({ cert, key })
      : http.createServer();
    const report = ({ method = "", url = "" }: http.IncomingMessage): void => {
      const access = accessOf(method, url);
      if (access !== undefined) onDial(access);
    };
    server.on("request", (incoming, response) => {
      report(incoming);
      const list = { kind: "APIResourceList", groupVersion: `${remoteGroup}/v1`, resources: remoteResources };
      const body = JSON.stringify(incoming.url === `/apis/${remoteGroup}/v1` ? list : {});
      // Without a length, the client closes the connection after a HEAD request.
      response
        .writeHead(200, { "content-type": "application/json", "content-length": body.length })
        .end(body);
    });
    server.on("upgrade", (incoming, socket) => {
      report(incoming);
      const headers = `connection: upgrade\r\nupgrade: ${incoming.headers.upgrade}`;
      socket.on("error", () => socket.destroy()).resume();
      socket.end(`HTTP/1.1 101 Switching Protocols\r\n${headers}\r\n\r\n`);
    });
    ports[name] = await listenOnFreePort(server, address);
    servers.push(server);
  }
  await listen("remote", remoteAccess);
  await listen("kubelet", kubeletAccess);
  await listen("plain kubelet", kubeletAccess);
  for (const resource of ["pods", "services"])
    for (const namespace of ["mine", "other"])
      await listen(`${resource}/${namespace}`, (method) => proxyAccess(method, resource, namespace));
  return { address, ports, close: () => servers.forEach((each) => each.close().closeAllConnections()) };
}

function proxyAccess(method: string, resource: string, namespace: string): Access {
  const verb = verbsByMethod[method] ?? "";
  return { verb, group: "", resource, subresource: "proxy", namespace, name: "sample" };
}

function kubeletAccess(method: string, url: string): Access {
  const [, endpoint = "", namespace = "", name = ""] = url.split(/[/?]/);
  const pod = { group: "", resource: "pods", namespace, name };
  if (endpoint === "containerLogs") return { ...pod, verb: "get", subresource: "log" };
  return ["exec", "attach", "portForward"].includes(endpoint)
    ? { ...pod, verb: "create", subresource: endpoint.toLowerCase() }
    : proxyAccess(method, "nodes", "");
}

/** Reads a request as a lenient server would: it decodes and cleans the path, and like Go drops malformed parameters. */
function remoteAccess(method: string, url: string): Access | undefined {
  const [path = "", rawQuery = ""] = url.split("?");
  const pairs = rawQuery.split("&").filter((each) => !/;|%(?![0-9a-f]{2})/i.test(each));
  const query = new URLSearchParams(pairs.join("&"));
  const pattern = /^\/apis\/[^/]+\/[^/]+(?:\/(watch|proxy))?(?:\/namespaces\/([^/]*))?\/([^/].*)/;
  const cleaned = posix.normalize(decodeURIComponent(path).replace("/namespaces//", "/"));
  const [, prefix, namespace = "", rest] = pattern.exec(cleaned) ?? [];
  if (rest === undefined) return undefined;
  const [resource = "", name = "", subresource = ""] = rest.split("/", prefix === "proxy" ? 2 : 3);
  const verb = prefix ?? verbsByMethod[method] ?? "";
  const target = { group: remoteGroup, resource, subresource, namespace };
  if (name !== "") return { ...target, verb, name };
  const selected = /^metadata\.name=(\w+)/.exec(query.get("fieldSelector") ?? "")?.[1] ?? "";
  if (verb === "get") return { ...target, verb: query.has("watch") ? "watch" : "list", name: selected };
  return { ...target, verb: verb === "delete" ? "deletecollection" : verb, name };
}
