/**
 * Implements `trivet enable`, `disable` and `addons`. Built-in add-ons are optional features that the running node
 * turns on and off. Custom add-ons are Helm charts or directories of manifests, which `addons/installer` applies.
 */
import { existsSync } from "node:fs";
import { basename, resolve } from "node:path";
import { isBuiltInAddon } from "#kube/contracts/addons.ts";
import type { ListedAddon } from "#ops/admin-client/addons.ts";
import { encodeAddon, listAddons, toggleAddons } from "#ops/admin-client/addons.ts";
import { parseAddonArguments } from "./arguments.ts";
import type { CommandContext } from "../shared/context.ts";
import { resolveCustomAddonName, isAddonSource } from "#addons/installer/source.ts";
import type { AddonSource } from "#addons/installer/source.ts";
import { waitForAddons } from "#addons/readiness/wait.ts";
import { splitAddonWord, translateAddons } from "#migration/microk8s/addon-names.ts";
import type { AddonRequest } from "#migration/microk8s/addon-names.ts";
import { applyAddonSettings, describeRequest, toggleCharts } from "#migration/microk8s/addons.ts";
import { resolvesWithin } from "#lib/async/wait.ts";
import { json, printable, table } from "../shared/output.ts";

const silentWaitMs = 10_000;

interface ToggleFlags {
  dataDir: string;
  timeout: number;
  hooks: boolean;
  /** Gives the names that both distributions use, such as "ingress", MicroK8s' meaning. */
  dialect?: "microk8s";
}

/** Only `microk8s enable` has these flags. */
interface AddonArgumentFlags {
  size?: string;
  storageclass?: string;
  defaultSslCertificate?: string;
}

export async function addonsCommand(
  context: CommandContext,
  flags: { dataDir: string; format: "pretty" | "json" },
): Promise<void> {
  const addons = await listAddons(flags.dataDir);
  if (flags.format === "json") context.print(json({ addons: addons.map(encodeAddon) }));
  else
    context.print(
      table(
        ["ADD-ON", "STATE", "DESCRIPTION"],
        addons.map((each) => [each.name, stateOf(each), each.description]),
      ),
    );
}

export async function enableCommand(
  context: CommandContext,
  args: string[],
  flags: ToggleFlags & AddonArgumentFlags & Omit<AddonSource, "source"> & { dryRun?: boolean },
): Promise<void> {
  const {
    dataDir,
    timeout,
    dryRun,
    hooks,
    dialect,
    size,
    storageclass,
    defaultSslCertificate,
    ...sourceFlags
  } = flags;
  const timeoutMs = timeout * 1000;
  const flag = dryRun ? "dry-run" : Object.keys(sourceFlags)[0]?.replace(/[A-Z]/g, "-$&").toLowerCase();
  const options = Object.entries({
    size,
    storageclass,
    "default-ssl-certificate": defaultSslCertificate,
  }).flatMap(([key, value]) => (value === undefined ? [] : `${key}=${value}`));
  const addons = args.some((word) => splitAddonWord(word)) ? await listAddons(dataDir) : [];
  const isNative = (word: string): boolean => flag !== undefined || hasNativeMeaning(addons, word, dialect);
  const { requests, others } = translateAddons("enable", args, isNative, options);
  // With --repo, every argument is a chart in that repository.
  const { words, settings } =
    flags.repo === undefined ? await parseAddonArguments(others) : { words: others, settings: [] };
  const sources = words.filter((word) => flags.repo !== undefined || isAddonSource(word));
  const names = words.filter((word) => !sources.includes(word));
  if (names.length > 0) checkBuiltInNames(await listAddons(dataDir), names);
  // A built-in add-on without arguments has no further checks.
  const isPlain =
    dialect === undefined && Object.keys(sourceFlags).length === 0 && args.every(isBuiltInAddon);
  if (dryRun && isPlain) return context.print(`${names.join(", ")} would be enabled; nothing was changed`);
  if (flag !== undefined && (sources.length !== 1 || names.length > 0))
    throw new Error(`--${flag} requires exactly one directory or chart, and no other add-on`);
  // Apply settings first, or the add-on would briefly run with its previous setting.
  for (const { setting, given } of settings)
    if (given.length > 0) await setting.set(dataDir, given, (text) => context.progress.line(text));
  await toggleAll(context, flags, "enable", names, requests);
  for (const { setting } of settings) context.print(`  ${await setting.describe(dataDir)}`);
  for (const source of sources) {
    const { planCustomAddon } = await import("#addons/installer/enable.ts");
    const plan = await planCustomAddon(context, dataDir, { ...sourceFlags, source, hooks });
    for (const change of plan.changes) context.print(`  ${change}`);
    if (!dryRun) await plan.apply(timeoutMs);
    context.print(`${plan.name} ${dryRun ? "can be enabled; nothing was changed" : "is enabled"}`);
  }
}

export async function disableCommand(
  context: CommandContext,
  args: string[],
  flags: ToggleFlags,
): Promise<void> {
  const { dataDir, hooks } = flags;
  const timeoutMs = flags.timeout * 1000;
  const addons = await listAddons(dataDir);
  const { requests, others: words } = translateAddons("disable", args, (word) =>
    hasNativeMeaning(addons, word, flags.dialect),
  );
  const custom = words.map((word) => resolveCustomAddonName(addons, word));
  const names = words.filter((_, index) => custom[index] === undefined);
  await toggleAll(context, flags, "disable", names, requests);
  for (const name of custom.filter((each) => each !== undefined)) {
    const { disableCustomAddon } = await import("#addons/installer/disable.ts");
    await disableCustomAddon(context, dataDir, name, { timeoutMs, hooks });
    context.print(`${name} is disabled`);
  }
}

/** Paths and custom add-ons take precedence over MicroK8s' names: a user's chart may be called metrics-server. */
function hasNativeMeaning(
  addons: readonly ListedAddon[],
  word: string,
  dialect: ToggleFlags["dialect"],
): boolean {
  const origins = [resolve(word), `chart ${basename(word)}`];
  if (
    addons.some(
      ({ name, origin }) =>
        origin !== undefined && (isAddonSource(word) ? origins.includes(origin) : name === word),
    )
  )
    return true;
  return dialect === undefined && (isBuiltInAddon(word) || (isAddonSource(word) && existsSync(word)));
}

async function toggleAll(
  context: CommandContext,
  flags: ToggleFlags,
  verb: "enable" | "disable",
  names: string[],
  requests: readonly AddonRequest[],
): Promise<void> {
  const { dataDir } = flags;
  const warn = (text: string): void => context.progress.line(text);
  // The node rejects an unknown name. It must do so before any setting changes.
  const unknown = names.filter((name) => !isBuiltInAddon(name));
  if (unknown.length > 0 && requests.length > 0) await toggleAddons(dataDir, { [verb]: unknown });
  for (const request of requests) await applyAddonSettings(dataDir, request, warn);
  const all = [...names, ...requests.flatMap(({ addons }) => addons)];
  if (all.length > 0) await toggleBuiltIn(context, flags, verb, all);
  for (const request of requests) {
    await toggleCharts(context, dataDir, verb, request, {
      timeoutMs: flags.timeout * 1000,
      hooks: flags.hooks,
    });
    context.print((await describeRequest(dataDir, verb, request)).join("\n"));
  }
}

function checkBuiltInNames(addons: readonly ListedAddon[], names: readonly string[]): void {
  for (const name of names) {
    const addon = addons.find((each) => each.name === name);
    if (addon?.origin !== undefined)
      throw new Error(`"${name}" is ${stateOf(addon)}: to change it, enable ${addon.origin} again`);
    if (addon === undefined && existsSync(name))
      throw new Error(`unknown add-on "${name}": to enable the directory, use ./${name}`);
  }
}

async function toggleBuiltIn(
  context: CommandContext,
  { dataDir, timeout }: ToggleFlags,
  verb: "enable" | "disable",
  names: string[],
): Promise<void> {
  const toggled = toggleAddons(dataDir, { [verb]: names });
  if (verb === "enable" && !(await resolvesWithin(toggled, silentWaitMs)))
    context.progress.line("still working: an add-on that downloads packages can take a few minutes");
  const { changed, failures, nextSteps } = await toggled;
  const report = (line: string): void => context.progress.line(printable([line]));
  const found =
    verb === "enable"
      ? await waitForAddons(context, dataDir, names, { timeoutMs: timeout * 1000, report })
      : [];
  for (const { kind, cause } of found) if (kind === "note") report(`warning: ${cause}`);
  const blockers = found.filter(({ kind }) => kind !== "note");
  const lines = changed.map(
    ({ name }) =>
      `${name} is ${verb}d${blockers.some(({ addon }) => addon === name) ? ", but does not work yet" : ""}`,
  );
  context.print([...lines, ...nextSteps.map((each) => `  ${each}`)].join("\n"));
  const errors =
    verb === "enable"
      ? blockers.map(({ addon, cause }) => `${addon}: ${cause} (the cluster keeps retrying)`)
      : failures;
  for (const error of errors) report(error);
  if (errors.length > 0) process.exitCode = 1;
}

function stateOf({ enabled, running, error, waitsFor, origin }: ListedAddon): string {
  const disabledState = origin === undefined ? "disabled" : "being removed";
  const desiredState = enabled ? "enabled" : disabledState;
  if (error) return `${desiredState}, failing: ${error}`;
  if (waitsFor) return `${desiredState}, waiting for ${waitsFor}`;
  return enabled && !running ? "enabled, starting" : desiredState;
}
