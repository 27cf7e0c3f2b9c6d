/** Creates throwaway OpenPGP keys and signatures with the real gpg. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { findExecutable } from "#lib/host/paths.ts";
import { needs } from "#lib/testing/needs.test-support.ts";

export const skipUnlessGpg = !["gpg", "gpg-agent", "gpgv"].every(findExecutable) && needs.debianPackages;

export class SigningKeys implements Disposable {
  /** The agent's socket needs a short path. */
  readonly home = mkdtempSync("/tmp/trivet-gpg-");

  constructor(...names: string[]) {
    for (const name of names) this.gpg(["--quick-generate-key", name, "ed25519", "sign", "never"]);
  }

  publicKeys(...names: string[]): string {
    return this.gpg(["--armor", "--export", ...names]);
  }

  secretKeys(...names: string[]): string {
    return this.gpg(["--armor", "--export-secret-keys", ...names]);
  }

  sign(content: string | Buffer, ...names: string[]): string {
    return this.gpg(["--armor", "--detach-sign", ...names.map((name) => `--local-user=${name}`)], content);
  }

  gpg(args: string[], input: string | Buffer = ""): string {
    const flags = ["--homedir", this.home, "--batch", "--passphrase="];
    return execFileSync("gpg", [...flags, ...args], { input, encoding: "utf8", stdio: "pipe" });
  }

  [Symbol.dispose](): void {
    execFileSync("gpgconf", ["--homedir", this.home, "--kill", "gpg-agent"]);
    rmSync(this.home, { recursive: true, force: true });
  }
}
