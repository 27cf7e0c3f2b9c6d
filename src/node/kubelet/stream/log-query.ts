/**
 * Serves /logs/?query=NAME: a service's log from the systemd journal, or else from /var/log. Parameters and messages
 * match upstream's.
 */
import type { ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import { PinnedFile } from "#lib/host/pinned.ts";
import type { FieldError } from "#kube/kinds/field-error.ts";
import { describeErrors, invalid, required, tooMany } from "#kube/kinds/field-error.ts";
import { parseTimeMs } from "#kube/kinds/time.ts";
import { execute, startProcess } from "#lib/host/subprocess.ts";
import { sendText } from "./responses.ts";
import { ignoreUnservable } from "./log-browser.ts";

interface LogLocations {
  /** The node's /var/log. */
  directory: string;
  ownLog: { unit: string | undefined; path: string } | undefined;
}

interface Query {
  services: string[];
  files: string[];
  /** The flags to pass to journalctl. */
  options: string[];
}

const optionNames = ["sinceTime", "untilTime", "boot", "tailLines", "pattern"];
/** Both names select Trivet's log, because Trivet is the node's kubelet. */
const ownNames = ["kubelet", "trivet"];
const maxServices = 4;
const maxLines = 100_000;
const timeoutMs = 30_000;

export function isLogQuery({ searchParams }: URL): boolean {
  return searchParams.has("query") || optionNames.some((name) => searchParams.get(name));
}

export async function sendLogQuery(
  locations: LogLocations,
  url: URL,
  response: ServerResponse,
): Promise<void> {
  const reject = (code: number, errors: FieldError[]) =>
    sendText(response, code, `${describeErrors(errors)}\n`);
  const malformed = syntaxErrors(url.searchParams);
  if (malformed.length > 0) return reject(400, malformed);
  if (!/^\/logs\/?$/.test(url.pathname)) return sendText(response, 406, "path not allowed in query mode\n");
  const query = queryOf(url.searchParams);
  const errors = [...targetErrors(query), ...optionErrors(url.searchParams)];
  if (errors.length > 0) return reject(406, errors);
  await using root = await PinnedFile.trusted(locations.directory);
  const [path] = query.files;
  await using file = path === undefined ? undefined : await findFile(root, [path]);
  if (path !== undefined && !file) return reject(406, [invalid("query", path, "no such file or directory")]);
  response.writeHead(200, {
    "content-type": "text/plain;charset=UTF-8",
    "x-content-type-options": "nosniff",
  });
  if (file) return await pipeline(contentOf(file), response);
  const signal = AbortSignal.timeout(timeoutMs);
  await pipeline(serviceLogs(root, locations, query, signal), response, { signal });
}

async function* serviceLogs(root: PinnedFile, { ownLog }: LogLocations, query: Query, signal: AbortSignal) {
  // The list is empty on a host without a journal.
  const journalUnits = (await execute("journalctl", ["--field=_SYSTEMD_UNIT"], { signal })).stdout.split(
    "\n",
  );
  const unitOf = (name: string) => {
    const unit = (ownNames.includes(name) && ownLog?.unit) || name;
    return [unit, `${unit}.service`].find((each) => journalUnits.includes(each));
  };
  const units = query.services.flatMap((name) => unitOf(name) ?? []);
  const fileServices = query.services.filter((name) => unitOf(name) === undefined);
  if (units.length > 0) yield* journal([...units.map((unit) => `--unit=${unit}`), ...query.options], signal);
  if (fileServices.length > 0 && query.options.length > 0) {
    yield `\noptions present and query resolved to log files for [${fileServices.join(" ")}]\ntry without specifying options\n`;
    return;
  }
  for (const name of fileServices) {
    await using file =
      ownLog && ownNames.includes(name)
        ? await PinnedFile.trusted(ownLog.path).catch(ignoreUnservable)
        : await findFile(root, [name, `${name}.log`, `${name}/${name}.log`]);
    if (file) yield* contentOf(file);
    else yield `\nlog not found for ${name}\n`;
  }
}

async function* journal(args: readonly string[], signal: AbortSignal): AsyncGenerator<Buffer> {
  // Include stderr in the response, so that the client sees errors such as an invalid pattern.
  const command = ["-c", 'exec journalctl "$@" 2>&1', "sh", "--utc", "--no-pager", "--output=short-precise"];
  const child = await startProcess("/bin/sh", [...command, ...args], {
    stdio: ["ignore", "pipe", "ignore"],
    signal,
  });
  child.on("error", (error) => child.stdout.destroy(error));
  try {
    yield* child.stdout;
  } finally {
    child.kill("SIGKILL");
  }
}

async function findFile(root: PinnedFile, paths: readonly string[]): Promise<PinnedFile | undefined> {
  for (const path of paths) {
    const found = await root.resolveInside(path).catch(ignoreUnservable);
    if (found?.stats.isFile()) return found;
    await found?.[Symbol.asyncDispose]();
  }
  return undefined;
}

async function* contentOf(file: PinnedFile): AsyncGenerator<Buffer> {
  await using handle = await file.read();
  yield* handle.createReadStream();
}

function queryOf(parameters: URLSearchParams): Query {
  const names = parameters.getAll("query").filter((each) => each.trim() !== "");
  const option = (name: string, flag: string, convert = (text: string) => text) => {
    const text = parameters.get(name);
    return text ? [`--${flag}=${convert(text)}`] : [];
  };
  const time = (text: string) => `@${Math.floor((parseTimeMs(text) ?? 0) / 1000)}`;
  return {
    services: names.filter((each) => !/[/\\]/.test(each)),
    files: names.filter((each) => /[/\\]/.test(each)),
    options: [
      ...option("sinceTime", "since", time),
      ...option("untilTime", "until", time),
      ...option("boot", "boot"),
      ...option("tailLines", "lines"),
      ...option("pattern", "grep"),
    ],
  };
}

function syntaxErrors(parameters: URLSearchParams): FieldError[] {
  const validate = (names: string[], isValid: (text: string) => boolean, message: string) =>
    names.flatMap((name) => {
      const text = parameters.get(name);
      return text && !isValid(text) ? [invalid(name, text, message)] : [];
    });
  const names = parameters.getAll("query");
  const isEmpty = names.length > 0 && names.every((each) => each.trim() === "");
  return [
    ...(isEmpty ? [invalid("query", names, "query cannot be empty")] : []),
    ...validate(["sinceTime", "untilTime"], (text) => parseTimeMs(text) !== undefined, "invalid time format"),
    ...validate(["boot", "tailLines"], (text) => /^-?\d{1,9}$/.test(text), "must be an integer"),
    ...validate(["pattern"], (text) => !text.includes("\0"), "must be a regular expression"),
  ];
}

function* targetErrors({ services, files, options }: Query): Iterable<FieldError> {
  for (const name of services)
    if (!/^[\w.:@-]{1,256}$/.test(name))
      yield invalid("query", name, "input contains unsupported characters");
  if (services.length > maxServices) yield tooMany("query", services.length, maxServices);
  if (files.length === 0) {
    if (services.length === 0) yield required("query", "cannot be empty with options");
  } else if (services.length > 0) yield invalid("query", files, "cannot specify a file and service");
  else if (files.length > 1) yield invalid("query", files, "cannot specify more than one file");
  else if (options.length > 0) yield invalid("query", files, "cannot specify file with options");
}

function* optionErrors(parameters: URLSearchParams): Iterable<FieldError> {
  const [since, until] = [parameters.get("sinceTime"), parameters.get("untilTime")];
  const [boot, lines] = [Number(parameters.get("boot")), Number(parameters.get("tailLines"))];
  if (since && until && parseTimeMs(since)! > parseTimeMs(until)!)
    yield invalid("untilTime", until, "must be after `sinceTime`");
  if (boot > 0) yield invalid("boot", boot, "must be less than 1");
  if (lines < 0 || lines > maxLines)
    yield invalid("tailLines", lines, `must be between 0 and ${maxLines}, inclusive`);
}
