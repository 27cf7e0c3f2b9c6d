/** Sends the steps of a request sequence to one server, and masks the nondeterministic parts of the responses. */
import { parse } from "yaml";
import { commonWarnings, distinctCauses, normalizeWording, withoutAddedFields } from "./known-differences.ts";
import type { Json } from "./mutations.ts";
import { connectionResetStatus } from "./server.ts";
import type { Server } from "./server.ts";
import { applyEdits } from "./steps.ts";
import type { Step, SampleObject, SequenceTarget } from "./steps.ts";
import { describeMessage } from "./wire.ts";
import { until } from "#lib/testing/until.test-support.ts";

type JsonObject = { [key: string]: Json };

/**
 * kube-apiserver stores these resources again on a no-op write, because its storage distinguishes empty from absent.
 */
const rewrittenOnNoOp = new Set([
  "certificatesigningrequests",
  "jobs",
  "nodes",
  "persistentvolumeclaims",
  "widgets",
]);

export class SequenceClient {
  /** The latest version of each object that this server returned, keyed by the last letter of its name. */
  readonly known = new Map<string, Json>();
  readonly #server: Server;
  readonly #namespace: string;
  readonly #apiVersion: string;
  readonly #kind: string;
  readonly #resource: string;
  readonly #isNamespaced: boolean;
  readonly #isRewritten: boolean;
  /** Placeholders for UIDs, numbered in order of first appearance. */
  readonly #aliases = new Map<string, string>();
  #startVersion = "";
  #continue = "";

  constructor(
    server: Server,
    { sample: { apiVersion, kind }, resource, isNamespaced }: SequenceTarget,
    namespace: string,
  ) {
    this.#server = server;
    this.#namespace = namespace;
    this.#isNamespaced = isNamespaced;
    this.#isRewritten = rewrittenOnNoOp.has(resource);
    this.#apiVersion = apiVersion;
    this.#kind = kind;
    this.#resource = `${isNamespaced ? `namespaces/${namespace}/` : ""}${resource}`;
  }

  async begin(): Promise<void> {
    const metadata = { name: this.#namespace };
    await this.#server.request("POST", "/api/v1/namespaces", {
      apiVersion: "v1",
      kind: "Namespace",
      metadata,
    });
    const accounts = `/api/v1/namespaces/${this.#namespace}/serviceaccounts`;
    const account = { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: "default" } };
    // kube-apiserver's admission plugins see a new namespace only after a short delay.
    await until(
      async () => (await this.#server.request("POST", accounts, account)).status !== 404,
      "the namespace",
    );
    const list = await this.#server.request("GET", `/api/v1/namespaces/${this.#namespace}/secrets`);
    this.#startVersion = (list.body as { metadata: { resourceVersion: string } }).metadata.resourceVersion;
  }

  /** Returns the normalized response, or undefined if the connection was closed, as when kube-apiserver panics. */
  async send(step: Step): Promise<string | undefined> {
    let { body, apiVersion } = step;
    if (step.edits !== undefined) {
      const stored = this.known.get(step.path.split("/")[1]!.at(-1)!);
      body = stored === undefined ? {} : applyEdits(stored, step.edits);
      apiVersion = (stored as SampleObject | undefined)?.apiVersion;
    }
    const sent = body === undefined ? undefined : this.#substitute(JSON.stringify(body));
    const path = this.#path(apiVersion, step.path, step.query);
    const response = await this.#server.rawRequest(step.method, path, step.headers, sent);
    if (response.status === connectionResetStatus) return undefined;
    const type = String(response.headers["content-type"] ?? "");
    const warnings = commonWarnings([response.headers["warning"] ?? []].flat()).join("\n");
    const head = `${response.status} ${type}\n${warnings}\n`;
    if (type.startsWith("application/vnd.kubernetes.protobuf")) {
      const lines = this.#mask(describeMessage(response.body)).split("\n");
      return head + (response.status < 400 ? lines.sort() : distinctCauses(lines)).join("\n");
    }
    const text = response.body.toString();
    const isJson = type.startsWith("application/json");
    // Parse YAML Statuses and Tables: their wording, and thus their line folding, differs between versions.
    if (!isJson && !/^kind: (Status|Table)$/m.test(text)) return head + sortLines(this.#mask(text));
    const parsed = (isJson ? JSON.parse(text) : parse(text)) as JsonObject;
    this.#remember(step, parsed);
    return head + this.#mask(JSON.stringify(this.#normalize(parsed), undefined, 1));
  }

  /** Returns all watch events since `begin`, both unfiltered and for several selectors. */
  async watchEvents(): Promise<string> {
    const selections = [
      "",
      "&labelSelector=app%3Da",
      "&labelSelector=!tier",
      "&fieldSelector=metadata.name%3Da",
    ];
    return (await Promise.all(selections.map((each) => this.#watch(each)))).join("\n\n");
  }

  async #watch(selection: string): Promise<string> {
    const query = `watch=1&timeoutSeconds=1&resourceVersion=${this.#startVersion}${selection}`;
    const { status, body } = await this.#server.rawRequest("GET", this.#path(undefined, "", query));
    const events = body
      .toString()
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => this.#mask(JSON.stringify(this.#normalize(JSON.parse(line) as Json), undefined, 1)))
      .filter(
        (event, index, all) =>
          !this.#isRewritten || all.findIndex((each) => objectIn(each) === objectIn(event)) === index,
      );
    return `${status}\n${events.join("\n")}`;
  }

  #path(apiVersion = this.#apiVersion, path: string, query?: string): string {
    const parameters = new URLSearchParams(this.#substitute(query ?? ""));
    if (!this.#isNamespaced && !path.startsWith("/")) {
      const ownSelector = `sequence=${this.#namespace}`;
      const stepSelector = parameters.get("labelSelector");
      parameters.set("labelSelector", stepSelector === null ? ownSelector : `${stepSelector},${ownSelector}`);
    }
    return `${apiVersion === "v1" ? "/api" : "/apis"}/${apiVersion}/${this.#resource}${this.#substitute(path)}?${parameters.toString()}`;
  }

  #substitute(text: string): string {
    return text
      .replaceAll("@namespace", this.#namespace)
      .replaceAll("@continue", encodeURIComponent(this.#continue))
      .replace(/@(version|uid)-(\w+)/g, (_, field: string, name: string) => {
        const { metadata = {} } = (this.known.get(name) ?? {}) as { metadata?: Record<string, string> };
        return metadata[field === "uid" ? "uid" : "resourceVersion"] ?? "1";
      });
  }

  #remember(step: Step, parsed: JsonObject): void {
    const metadata = parsed["metadata"] as JsonObject | undefined;
    if (Array.isArray(parsed["items"])) this.#continue = (metadata?.["continue"] as string | undefined) ?? "";
    const [, name] = step.path.split("/");
    const finalizers = metadata?.["finalizers"] ?? (parsed["spec"] as JsonObject | undefined)?.["finalizers"];
    const stillExists = finalizers !== undefined || parsed["status"] === "Failure";
    if (
      step.method === "DELETE" &&
      step.path.split("/").length < 3 &&
      !stillExists &&
      step.query?.includes("dryRun") !== true
    ) {
      for (const each of name === undefined ? [...this.known.keys()] : [name.at(-1)!])
        this.known.delete(each);
      return;
    }
    if (
      parsed["kind"] === "Status" ||
      parsed["kind"] === "PartialObjectMetadata" ||
      typeof metadata?.["uid"] !== "string"
    )
      return;
    if (step.query?.includes("dryRun") === true || step.path.split("/").length !== 2) return;
    this.known.set((metadata["name"] as string).at(-1)!, parsed);
  }

  /** Removes or sorts the parts of a value that depend on timing. */
  #normalize(value: Json, key = ""): Json {
    if (Array.isArray(value)) {
      // Conflicts with several field managers are reported in random order.
      if (key === "causes") return distinctCauses(value);
      if (key !== "managedFields") return value.map((each) => this.#normalize(each));
      // The order of managed fields depends on the second of each manager's last write.
      return value
        .map((each) => this.#normalize(each) as JsonObject)
        .toSorted((a, b) => (identityOf(a) < identityOf(b) ? -1 : 1));
    }
    if (typeof value !== "object" || value === null) return value;
    const isCustom = this.#apiVersion.startsWith("conversations.example/");
    const members = Object.entries(value)
      // After an apply empties a metadata field, the response has a null that is not stored.
      .filter(([, each]) => !(isCustom && key === "metadata" && each === null));
    // kube-apiserver always sorts the keys of custom resources alphabetically.
    if (isCustom) members.sort(([a], [b]) => (a < b ? -1 : 1));
    const isList = Array.isArray(value["items"]) || Array.isArray(value["rows"]);
    return Object.fromEntries(
      members.map(([name, each]) => {
        if (isList && name === "metadata")
          return [
            name,
            {
              ...(this.#normalize(each) as JsonObject),
              resourceVersion: "LIST",
              continue: each?.["continue" as never] ? "MORE" : "",
            },
          ];
        // Whether a no-op write gets a new version depends on how current kube-apiserver's cache is.
        if (name === "resourceVersion") return [name, "VERSION"];
        if (name === "uid") return [name, this.#alias(name, each as string)];
        // Column descriptions quote the Kubernetes documentation, which differs between versions.
        if (name === "description" && "priority" in value) return [name, "WORDS"];
        if (/nodePort$/i.test(name) && Number(each) >= 30_000) return [name, "PORT"];
        return [name, this.#normalize(each, name)];
      }),
    );
  }

  #alias(field: string, value: string): string {
    const key = `${field} ${value}`;
    const alias = this.#aliases.get(key) ?? `${field} ${this.#aliases.size}`;
    this.#aliases.set(key, alias);
    return alias;
  }

  #mask(text: string): string {
    for (const [key, alias] of this.#aliases) {
      const value = key.split(" ")[1]!;
      if (value.length > 10) text = text.replaceAll(value, alias);
    }
    return normalizeWording(withoutAddedFields(this.#kind, text))
      .replaceAll(this.#namespace, "NAMESPACE")
      .replace(/20[23]\d-\d\d-\d\dT\d\d:\d\d:\d\dZ/g, (time) =>
        time.startsWith("2024-01-01") ? time : "TIME",
      )
      .replace(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, "UID")
      .replace(/kube-api-access-[a-z0-9]{5}/g, "kube-api-access-x")
      .replace(/10\.96\.\d+\.\d+/g, "ADDRESS")
      .replace(/0xc[0-9a-f]+/g, "POINTER")
      // kube-apiserver reports this error twice, because the copies contain different pointers.
      .replace(/(spec: Invalid value: field\.Path\{[^}]*\}: [^,]*, )\1/g, "$1")
      .replace(/X509SHA256=[0-9a-f]{64}/g, "X509SHA256=HASH")
      // Errors show Go's internal form of a quantity, which depends on whether it was parsed or computed.
      .replace(/resource\.Quantity\{i:.*?\}, d:.*?\}, s:(\\*").*?\1, Format:\1.*?\1\}/g, "QUANTITY")
      // The field that is reported depends on Go's map iteration order.
      .replace(/\S+: field not declared in schema/g, "PLACE: field not declared in schema")
      .replace(/(precondition|record) \(\d+\)/g, "$1 (N)")
      // Errors can quote managed fields, whose order depends on timing.
      .replace(/managedFields\\+":\[\{.*?\}\]/g, "MANAGERS")
      .replace(/eyJ2[\w-]+/g, "CONTINUE")
      .replace(/(resourceVersion\\*":\\*")\d+/g, "$1N")
      .replaceAll("\u00a0", " ")
      // The number of context lines in kube-apiserver's pod spec diffs is not stable.
      .replace(/core\.PodSpec\{.*?\\n\s+\}(?=\\n|")/g, "PODSPEC")
      .replace(/"\d+s"/g, '"AGE"')
      .replace(/resourceVersion: "\d+"/g, "resourceVersion: N");
  }
}

/** Sorts the lines, because the order of field managers depends on the second in which they wrote. */
function sortLines(text: string): string {
  return text.split("\n").toSorted().join("\n");
}

function objectIn(event: string): string {
  return event.slice(event.indexOf('"object"'));
}

function identityOf({ operation, manager, apiVersion, subresource }: JsonObject): string {
  return JSON.stringify([operation, manager, apiVersion, subresource]);
}
