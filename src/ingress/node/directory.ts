/**
 * Manages the working directory of a node's ingress proxy (nginx): its scripts, certificates and routing table. Root
 * owns the directory, and nginx reads it through its group. nginx can write only below `run`, where root opens nothing,
 * and below `control` until it has created its socket there. The nginx master holds the named pipe `lifeline` open, so
 * that its exit can be detected.
 */
import { randomUUID } from "node:crypto";
import * as fs from "node:fs";
import { join, resolve } from "node:path";
import { rotateLog } from "#lib/host/rotate-log.ts";
import * as v from "valibot";
import { parseJson } from "#lib/base/validate.ts";
import { runSync } from "#lib/host/subprocess.ts";
import { createAuthority, issueCertificate } from "#cluster/pki/certificates.ts";
import { readIfExists } from "#lib/host/files.ts";
import { proxyUid } from "#kube/contracts/policy-aliases.ts";
import { lifelineFile, placeholderFile, tableFileOf } from "../config/nginx.ts";
import type { Frame, Table } from "../plan/model.ts";
import type { Change } from "../table-changes.ts";
import { prefaceScriptOf } from "./processes.ts";
import { mountSecretFiles, requireSecretFilesInMemory } from "./secret-files.ts";

const logBytesMax = 1 << 20;
const filePrefix = "file ";
const scriptsDir = join(import.meta.dirname, "scripts");

export class ProxyDirectory {
  readonly path: string;
  readonly log: string;
  /** The name and source of each script in this release. */
  readonly scripts = fs
    .readdirSync(scriptsDir)
    .map((name) => [name, fs.readFileSync(join(scriptsDir, name), "utf8")] as const);

  /** How many more characters may be appended to the table file before it is rewritten. */
  #appendBudget = 0;

  constructor(path: string) {
    this.path = path;
    this.log = join(path, "nginx.log");
  }

  async prepare(): Promise<void> {
    await mountSecretFiles(this.path, proxyUid);
    for (const name of ["", "files", "scripts"]) this.#ensureDirectory(name, 0, 0o750);
    for (const [name, text] of this.scripts) {
      const path = name.endsWith(".js") ? prefaceScriptOf(this.path) : `scripts/${name}`;
      if (this.read(path) !== text) this.write(path, text);
    }
    const lifeline = join(this.path, lifelineFile);
    if (!fs.existsSync(lifeline)) runSync("mkfifo", ["-m", "660", lifeline], { timeoutMs: 30_000 });
    fs.chownSync(lifeline, 0, proxyUid);
    // Keep an existing placeholder certificate, because nginx cannot resume TLS sessions after it changes.
    if (/END (EC )?PRIVATE KEY-----/.test(this.read(placeholderFile) ?? "")) return;
    const request = { commonName: "Trivet ingress placeholder", hosts: ["ingress.invalid"], validDays: 3650 };
    const authority = await createAuthority("Trivet ingress placeholder authority", request.validDays);
    const { certificate, key } = await issueCertificate(authority, { ...request, usages: ["server"] });
    this.write(placeholderFile, certificate + key);
  }

  /** Recreates the directories that nginx writes to. Call this only while nginx is stopped. */
  clearForStart(): void {
    for (const name of ["run", "control"]) {
      fs.rmSync(join(this.path, name), { recursive: true, force: true });
      this.#ensureDirectory(name, proxyUid, 0o700);
    }
  }

  /** Revokes write access, so that nginx cannot replace the socket that root connects to with a symlink. */
  sealControl(): void {
    this.#ensureDirectory("control", 0, 0o700);
  }

  read(name: string): string | undefined {
    return readIfExists(resolve(this.path, name));
  }

  /** Unlike `writeFileAtomic`, this sets the group and does not flush: every file is rewritten after a reboot. */
  write(name: string, text: string): void {
    const path = resolve(this.path, name);
    fs.writeFileSync(`${path}.new`, text, { mode: 0o640 });
    fs.chownSync(`${path}.new`, 0, proxyUid);
    fs.chmodSync(`${path}.new`, 0o640);
    fs.renameSync(`${path}.new`, path);
  }

  /**
   * Writes the table and its files. `overwriteFiles` also replaces existing files, which a crash may have left behind.
   */
  writeTable(table: Table, configId: string, overwriteFiles: boolean): void {
    requireSecretFilesInMemory(this.path);
    const entries: Change[] = [];
    for (const [key, value] of table) {
      if (!key.startsWith(filePrefix)) entries.push([key, value]);
      else {
        const path = `files/${key.slice(filePrefix.length)}`;
        if (!/^files\/\w+$/.test(path)) throw new Error("the routing table contains an invalid file name");
        if (overwriteFiles || !fs.existsSync(join(this.path, path)))
          this.write(path, parseJson(v.string(), value, key));
      }
    }
    const text = encodeBatch(entries);
    this.write(tableFileOf(configId), `${randomUUID()}\n${text}`);
    this.#appendBudget = text.length;
  }

  /**
   * Appends changes, so that workers need not reread the whole table. Returns false if the caller must rewrite the
   * table instead. That is the case if the file has doubled in size, or if a file or certificate has changed, so that
   * unused keys do not stay on the node.
   */
  appendToTable(changes: Change[], configId: string): boolean {
    if (changes.some(([key]) => key.startsWith(filePrefix) || key.startsWith("certificate "))) return false;
    requireSecretFilesInMemory(this.path);
    const text = encodeBatch(changes);
    this.#appendBudget -= text.length;
    if (this.#appendBudget >= 0) fs.appendFileSync(join(this.path, tableFileOf(configId)), text);
    return this.#appendBudget >= 0;
  }

  /** Returns the frame of a configuration's table. nginx has loaded at least its profiles. */
  readFrame(configId: string): Frame | undefined {
    const prefix = "frame\t";
    const line = this.read(tableFileOf(configId))
      ?.split("\n")
      .findLast((each) => each.startsWith(prefix));
    return line === undefined ? undefined : (JSON.parse(line.slice(prefix.length)) as Frame);
  }

  /** The placeholder always loads. No peer trusts it as a certificate, and it verifies no peer as a CA bundle. */
  replaceWithPlaceholder(file: string): void {
    this.write(`files/${file}`, fs.readFileSync(join(this.path, placeholderFile), "utf8"));
  }

  /** Deletes files that are no longer used. Call this after nginx has loaded both the table and the configuration. */
  removeStaleFiles(table: Table, configId: string): void {
    const stale = fs
      .readdirSync(join(this.path, "files"))
      .flatMap((name) => (table.has(filePrefix + name) ? [] : `files/${name}`));
    for (const name of stale) if (name !== tableFileOf(configId)) fs.rmSync(join(this.path, name));
  }

  rotateLog(): void {
    rotateLog(this.log, logBytesMax);
  }

  #ensureDirectory(name: string, uid: number, mode: number): void {
    const path = join(this.path, name);
    fs.mkdirSync(path, { recursive: true, mode });
    fs.chownSync(path, uid, proxyUid);
    fs.chmodSync(path, mode);
  }
}

/** Encodes changes in the format that `scripts/entries.lua` reads. */
function encodeBatch(changes: Change[]): string {
  return `${changes.map(([key, value = ""]) => `${key.replaceAll(/[\t\n]/g, " ")}\t${value}\n`).join("")}\n`;
}
