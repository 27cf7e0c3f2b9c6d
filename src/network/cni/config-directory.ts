/**
 * Keeps the built-in network's configuration current and in effect, together with the plugins that others have added
 * to it, and decides whether a pod may get a network. See DESIGN.md.
 */
import { mkdirSync, statSync } from "node:fs";
import { join } from "node:path";
import type { PodSpec } from "#kube/kinds/types/core-v1.d.ts";
import { equalJson } from "#lib/base/json.ts";
import type { Clock, Logger } from "#lib/base/ports.ts";
import { readIfExists, writeFileAtomicSync } from "#lib/host/files.ts";
import {
  addedPluginsIn,
  cniConflist,
  containsPodBridge,
  ownFileNames,
  usesOwnNetwork,
  withSettings,
} from "./cni-config.ts";
import type { CniSettings } from "./cni-config.ts";
import { demote, readConfigsUpTo, replaceConfig } from "./config-files.ts";
import type { ConfigFile } from "./config-files.ts";

export interface ConfigDirectoryOptions {
  directory: string;
  /** Only the standard directory contains the networks of other software. */
  layout: keyof typeof ownFileNames;
  /** Lists the added plugins for the node's next start. */
  recordPath: string;
  clock: Clock;
  logger: Logger;
}

/** The limit matters if a plugin was uninstalled while the node was down. */
const reinstallTimeoutMinutes = 5;
/** Some installers truncate the file before they write it. */
const writeGraceMs = 2_000;

export class ConfigDirectory {
  readonly #options: ConfigDirectoryOptions;
  readonly #ownName: string;
  #desired: { settings: CniSettings; cniVersion: string } | undefined;
  #recorded: string[];
  /** Set while the recorded plugins are expected to return. The time runs from the first pod that waits. */
  #awaiting: { deadlineMs?: number } | undefined = {};
  #isRecordFrozen = false;

  constructor(options: ConfigDirectoryOptions) {
    this.#options = options;
    this.#ownName = ownFileNames[options.layout];
    this.#recorded = readIfExists(options.recordPath)?.split("\n").filter(Boolean) ?? [];
  }

  /** False while containerd would use another network, or none. */
  get isInEffect(): boolean {
    const config = this.#read().find(({ isLoadable }) => isLoadable)?.config;
    return config !== undefined && (this.#options.layout === "private" || usesOwnNetwork(config));
  }

  /** The types of the plugins that others have chained to the network or put in front of it. */
  get addedPlugins(): string[] {
    const [first, ...others] = this.#read().filter(({ isLoadable }) => isLoadable);
    if (first?.config === undefined) return [];
    const delegate = containsPodBridge(first.config) ? undefined : others.at(-1)?.config;
    return [...new Set([first.config, delegate ?? {}].flatMap(addedPluginsIn))].sort();
  }

  /** Makes the node's network ready, so the bridge, the overlay and the rules must be in place. */
  apply(settings: CniSettings, cniVersion: string): void {
    this.#desired = { settings, cniVersion };
    mkdirSync(settings.dataDir, { recursive: true });
    this.repair();
    this.#updateRecord();
  }

  /** Call this before each new sandbox. Throws if the pod must wait. */
  requireReadyFor({ hostNetwork, volumes = [] }: Pick<PodSpec, "hostNetwork" | "volumes">): void {
    const { directory, clock } = this.#options;
    const isInstaller = volumes.some(({ hostPath }) =>
      /(^\/etc\/cni|\/cni\/net\.d)\/?$/.test(hostPath?.path ?? ""),
    );
    if (hostNetwork && !isInstaller) return;
    // containerd reloads the directory asynchronously.
    if (this.repair()) throw new Error(`the CNI configuration in ${directory} has just been repaired`);
    // An installer would extend another network if Trivet's were missing, but it may have to rewrite its corrupt file.
    if (isInstaller ? this.#read().length === 0 : !this.isInEffect)
      throw new Error(`the first CNI configuration in ${directory} is missing or invalid`);
    const missing = this.#updateRecord();
    if (isInstaller || missing.length === 0) return;
    this.#awaiting!.deadlineMs ??= clock.monotonicMs() + reinstallTimeoutMinutes * 60_000;
    throw new Error(
      `waiting up to ${reinstallTimeoutMinutes} minutes for ${missing.join(", ")} to be added to the CNI configuration again`,
    );
  }

  /** Call this before the node or its pods stop, because installers remove their plugins when they are terminated. */
  close(): void {
    try {
      this.#updateRecord();
    } catch (error) {
      this.#options.logger.warn("failed to read the CNI configuration", { error: String(error) });
    }
    this.#isRecordFrozen = true;
  }

  /** Returns true if it has changed a file. */
  repair(): boolean {
    const before = this.#read();
    for (const file of before) {
      if (file.name === this.#ownName && !containsPodBridge(file.config ?? {})) this.#demoteCorrupt(file);
      else if (this.#isForeign(file)) this.#demote(file, "it does not use the built-in network");
    }
    if (this.#desired) this.#write(this.#desired.settings, this.#desired.cniVersion);
    return !equalJson(before, this.#read());
  }

  #write(settings: CniSettings, cniVersion: string): void {
    const copies = this.#read().filter(({ config }) => config && containsPodBridge(config));
    for (const { path, text, config } of copies) {
      const updated = withSettings(config!, settings);
      if (!equalJson(updated, config)) replaceConfig(path, text, updated);
    }
    // Cilium renames the file that it has copied, and would rename a new one too.
    const hasOriginal = copies.some(({ name }) => name.startsWith(this.#ownName));
    if (hasOriginal && copies.some(({ isLoadable }) => isLoadable)) return;
    replaceConfig(join(this.#options.directory, this.#ownName), undefined, cniConflist(settings, cniVersion));
    this.#awaiting ??= {};
  }

  #isForeign({ config, isLoadable }: ConfigFile): boolean {
    return (
      this.#options.layout === "standard" && isLoadable && config !== undefined && !usesOwnNetwork(config)
    );
  }

  #demoteCorrupt(file: ConfigFile): void {
    if (Math.abs(this.#options.clock.nowMs() - statSync(file.path).mtimeMs) < writeGraceMs)
      throw new Error(`failed to read ${file.path}: another process is changing it`);
    // Installers and nerdctl fail on any corrupt configuration in the directory.
    this.#demote({ ...file, name: `${file.name}.invalid` }, "it is invalid");
  }

  #demote(file: ConfigFile, reason: string): void {
    this.#options.logger.warn(`renamed a CNI configuration, because ${reason}`, {
      path: file.path,
      to: demote(file),
    });
  }

  /** Returns the plugins that pods must wait for. */
  #updateRecord(): string[] {
    const { recordPath, clock, logger } = this.#options;
    if (this.#isRecordFrozen || !this.isInEffect) return [];
    const present = this.addedPlugins;
    const missing = this.#recorded.filter((type) => !present.includes(type));
    if (this.#awaiting && missing.length > 0) {
      if (clock.monotonicMs() < (this.#awaiting.deadlineMs ?? Infinity)) return missing;
      logger.warn("starting pods without CNI plugins that were not installed again", { plugins: missing });
    }
    this.#awaiting = undefined;
    try {
      if (!equalJson(present, this.#recorded)) writeFileAtomicSync(recordPath, present.join("\n"));
      this.#recorded = present;
    } catch (error) {
      logger.warn("failed to record the added CNI plugins", { error: String(error) });
    }
    return [];
  }

  #read(): ConfigFile[] {
    return readConfigsUpTo(this.#options.directory, this.#ownName);
  }
}
