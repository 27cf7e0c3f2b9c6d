/**
 * Everything that is served outside of resources: discovery, version, health, metrics, OpenAPI, and the
 * keys of service-account tokens.
 */
import { createHash } from "node:crypto";
import { exposition } from "#base/exposition.ts";
import type { HttpResponse } from "#base/http.ts";
import { kubernetesLevel, kubernetesVersion } from "#base/version.ts";
import type { ApiRequest } from "../api-core.ts";
import { withRemoteGroups } from "../aggregation/remote-documents.ts";
import type { RemoteVersion } from "../aggregation/remote-documents.ts";
import type { ResourceRegistry } from "#resources/registry.ts";
import { methodNotAllowedOnPath, noSuchResource } from "#base/status.ts";
import type { ServiceAccountTokens } from "#auth/service-account-tokens.ts";
import { finish } from "#wire/encode.ts";
import { negotiate } from "#wire/negotiate.ts";
import type { Representation } from "#wire/negotiate.ts";
import { aggregated, groupObject, resourceList, servedGroups } from "./documents.ts";
import type { ServedGroup } from "./documents.ts";
import { healthFamily, healthPage, healthPaths } from "./health.ts";
import type { Health } from "./health.ts";

export interface PagesOptions {
  registry: ResourceRegistry;
  health: Health;
  tokens: ServiceAccountTokens;
  /** host:port that discovery names. */
  address: () => string;
  metrics: () => Promise<string>;
  openApi: ((request: ApiRequest) => Promise<HttpResponse | undefined>) | undefined;
  /** What aggregated API servers serve. */
  remote: () => readonly RemoteVersion[];
}

export class DiscoveryPages {
  readonly #options: PagesOptions;
  #groups: readonly ServedGroup[] | undefined;

  constructor(options: PagesOptions) {
    this.#options = options;
    options.registry.onChange(() => this.invalidate());
  }

  /** Something else is served from now on. */
  invalidate(): void {
    this.#groups = undefined;
  }

  async serve(request: ApiRequest): Promise<HttpResponse> {
    const { path, method } = request.http;
    const health = healthPage(request, this.#options.health);
    if (health !== undefined) return health;
    if (path.startsWith("//")) return notFoundPage();
    const segments = path.split("/").filter((each) => each !== "");
    const page = await this.#page(request, segments);
    if (page === undefined) return notFoundPage();
    if (method !== "GET" && onlyReads(segments)) throw methodNotAllowedOnPath();
    return page();
  }

  /** The answer for a resource that does not exist: a Status only in the built-in groups. */
  unknownResource(group: string): HttpResponse {
    const resources = Iterator.from(this.#options.registry.all());
    if (resources.some(({ kind, custom }) => kind.group === group && !custom)) throw noSuchResource();
    return notFoundPage();
  }

  async #page(
    request: ApiRequest,
    segments: readonly string[],
  ): Promise<(() => HttpResponse | Promise<HttpResponse>) | undefined> {
    const [first, second, third] = segments;
    const answer = (value: unknown) => (): HttpResponse =>
      finish(200, value, { ...discoveryFormat(request), pretty: true });
    switch (first) {
      case undefined:
      case "index.html":
        if (segments.length > 1) return undefined;
        return answer({ paths: this.#paths() });
      case "version":
        if (segments.length > 1) throw noSuchResource();
        return () =>
          finish(200, versionInfo, { ...discoveryFormat(request, ["application/json"]), pretty: true });
      case "api":
        return this.#corePage(request, segments);
      case "apis":
        return this.#groupsPage(request, segments);
      case "metrics":
        if (segments.length > 1 && segments.join("/") !== "metrics/slis") return undefined;
        return async () => ({
          status: 200,
          headers: { "content-type": "text/plain; version=0.0.4; charset=utf-8; escaping=underscores" },
          body: Buffer.from(
            second === undefined
              ? await this.#options.metrics()
              : exposition([healthFamily(this.#options.health)]),
          ),
        });
      case ".well-known":
        if (second !== "openid-configuration" || third !== undefined) return undefined;
        return () => ({
          status: 200,
          headers: { "content-type": "application/json", ...publicKeys },
          body: Buffer.from(JSON.stringify(this.#options.tokens.discovery())),
        });
      case "openid":
        if (segments.join("/") !== "openid/v1/jwks") return undefined;
        return async () => ({
          status: 200,
          headers: { "content-type": "application/jwk-set+json", ...publicKeys },
          body: Buffer.from(JSON.stringify(await this.#options.tokens.keySet())),
        });
      case "openapi": {
        const response = await this.#options.openApi?.(request);
        return response === undefined ? undefined : () => response;
      }
      default:
        return undefined;
    }
  }

  #corePage(request: ApiRequest, segments: readonly string[]): (() => HttpResponse) | undefined {
    if (segments.length === 1) {
      const core = this.#served().filter((each) => each.group === "");
      const document = aggregatedAnswer(request, core);
      if (document !== undefined) return () => document;
      const address = this.#options.address();
      return () =>
        finish(
          200,
          {
            kind: "APIVersions",
            versions: ["v1"],
            serverAddressByClientCIDRs: [{ clientCIDR: "0.0.0.0/0", serverAddress: address }],
          },
          discoveryFormat(request),
        );
    }
    return this.#versionPage(request, "", segments[1] ?? "");
  }

  #groupsPage(request: ApiRequest, segments: readonly string[]): (() => HttpResponse) | undefined {
    const [, group, version] = segments;
    const named = this.#served().filter((each) => each.group !== "");
    if (group === undefined) {
      const document = aggregatedAnswer(request, named);
      if (document !== undefined) return () => document;
      const list = { kind: "APIGroupList", apiVersion: "v1", groups: named.map(groupObject) };
      return () => finish(200, list, discoveryFormat(request));
    }
    const served = named.find((each) => each.group === group);
    if (served === undefined) return undefined;
    if (version === undefined) {
      const object = { kind: "APIGroup", apiVersion: "v1", ...groupObject(served) };
      return () => finish(200, object, discoveryFormat(request));
    }
    return this.#versionPage(request, group, version);
  }

  #versionPage(request: ApiRequest, group: string, version: string): () => HttpResponse {
    const served = this.#served().find((each) => each.group === group);
    const entry = served?.versions.find((each) => each.version === version);
    if (entry === undefined) throw noSuchResource();
    const groupVersion = group === "" ? version : `${group}/${version}`;
    return () => finish(200, resourceList(groupVersion, entry.resources), discoveryFormat(request));
  }

  #served(): readonly ServedGroup[] {
    const { registry, remote } = this.#options;
    return (this.#groups ??= withRemoteGroups(servedGroups(registry.all()), remote()));
  }

  #paths(): string[] {
    const paths = ["/.well-known/openid-configuration", "/api", "/api/v1", "/apis", "/apis/"];
    for (const each of this.#served()) {
      if (each.group === "") continue;
      paths.push(`/apis/${each.group}`);
      for (const { version } of each.versions) paths.push(`/apis/${each.group}/${version}`);
    }
    paths.push(
      ...healthPaths,
      "/metrics",
      "/metrics/slis",
      "/openapi/v2",
      "/openapi/v3",
      "/openapi/v3/",
      "/openid/v1/jwks",
      "/version",
    );
    return paths.toSorted();
  }
}

/** Other pages, like the index and the lists of groups, look at no method. */
function onlyReads([first, , version]: readonly string[]): boolean {
  return first === "apis"
    ? version !== undefined
    : ["api", "version", ".well-known", "openid"].includes(first ?? "");
}

/** What relying parties of tokens may remember. */
const publicKeys = { "cache-control": "public, max-age=3600" };

/** The answer of /version. */
export const versionInfo = {
  major: "1",
  minor: kubernetesLevel.slice("1.".length),
  gitVersion: kubernetesVersion,
  gitCommit: "",
  gitTreeState: "clean",
  buildDate: "1970-01-01T00:00:00Z",
  goVersion: "none",
  compiler: "gc",
  platform: `linux/${process.arch === "x64" ? "amd64" : process.arch}`,
};

/** The aggregated form, where the client accepts it; else undefined. */
function aggregatedAnswer(request: ApiRequest, groups: readonly ServedGroup[]): HttpResponse | undefined {
  const accept = request.http.headers["accept"] ?? "";
  for (const clause of accept.split(",")) {
    const parameters = clause.split(";").map((each) => each.trim());
    if (parameters[0] !== "application/json" && parameters[0] !== "*/*") continue;
    if (!parameters.includes("as=APIGroupDiscoveryList")) {
      if (parameters[0] === "application/json") return undefined;
      continue;
    }
    if (!parameters.includes("g=apidiscovery.k8s.io")) continue;
    const version = ["v2", "v2beta1"].find((each) => parameters.includes(`v=${each}`));
    if (version === undefined) continue;
    const document = aggregated(groups, `apidiscovery.k8s.io/${version}`);
    const body = Buffer.from(JSON.stringify(document));
    const etag = `"${createHash("sha512").update(body).digest("hex").toUpperCase()}"`;
    const headers: Record<string, string> = {
      "content-type": `application/json;g=apidiscovery.k8s.io;v=${version};as=APIGroupDiscoveryList`,
      etag,
      vary: "Accept",
      "cache-control": "public",
    };
    if (request.http.headers["if-none-match"] === etag)
      return { status: 304, headers, body: new Uint8Array() };
    return { status: 200, headers, body };
  }
  return undefined;
}

function discoveryFormat(request: ApiRequest, produces?: readonly string[]): Representation {
  return negotiate(request.http, request.query, {
    produces,
    streams: false,
    isWatch: false,
    transforms: false,
    tables: false,
    protobuf: false,
  });
}

export function notFoundPage(): HttpResponse {
  return {
    status: 404,
    headers: { "content-type": "text/plain; charset=utf-8", "x-content-type-options": "nosniff" },
    body: Buffer.from("404 page not found\n"),
  };
}
