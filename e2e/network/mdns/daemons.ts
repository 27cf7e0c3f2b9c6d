/** Runs the real Avahi and systemd-resolved in a network namespace of the test host, each with a private /run. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { mdnsPrograms } from "../../../scripts/test-programs/mdns.ts";
import { waitFor } from "../../harness/harness.ts";

const enter =
  'mount --bind "$0" /run && mount --bind /run/passwd /etc/passwd && mount --bind /run/group /etc/group';

export class Daemon implements AsyncDisposable {
  readonly runDir = mkdtempSync(join(tmpdir(), "trivet-mdns-"));
  log = "";
  readonly #process: ChildProcess;

  /** The daemon joins the network namespace of `pid`. `files` are written below its /run. */
  constructor(pid: number, user: string, argv: string[], files: Record<string, string>) {
    const accounts = {
      passwd: `${user}:x:0:0::/:/bin/false\n${readFileSync("/etc/passwd", "utf8")}`,
      group: `${user}:x:0:\n${readFileSync("/etc/group", "utf8")}`,
    };
    for (const [name, content] of Object.entries({ ...accounts, ...files })) {
      mkdirSync(dirname(join(this.runDir, name)), { recursive: true });
      writeFileSync(join(this.runDir, name), content);
    }
    const variables = [`LD_LIBRARY_PATH=${mdnsPrograms.libraryPath}`, "SYSTEMD_LOG_TARGET=console"];
    const shell = ["sh", "-c", `${enter} && exec env "$@"`, this.runDir, ...variables, ...argv];
    this.#process = spawn("nsenter", [`--net=/proc/${pid}/ns/net`, "unshare", "--mount", ...shell], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    this.#process.stderr!.on("data", (chunk) => (this.log += String(chunk)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#process.kill()) await once(this.#process, "exit");
    rmSync(this.runDir, { recursive: true, force: true });
  }
}

export class Avahi extends Daemon {
  constructor(pid: number, hostname: string) {
    const flags = ["--file=/run/avahi.conf", "--no-drop-root", "--no-chroot", "--no-rlimits"];
    const config = `[server]\nhost-name=${hostname}\nenable-dbus=no\n[publish]\npublish-aaaa-on-ipv4=yes\n`;
    super(pid, "avahi", [mdnsPrograms.avahi, ...flags], { "avahi.conf": config });
  }

  /** Returns the name that Avahi has after probing. It appends a number after a conflict. */
  hostname(): Promise<string> {
    return waitFor("Avahi's start", () => {
      const found = [...this.log.matchAll(/Host name is (\S+)\. /g)].at(-1)?.[1];
      if (found === undefined) throw new Error(this.log);
      return found;
    });
  }

  /** Asks as nss-mdns does, so the response may come from Avahi's cache. A miss takes five seconds. */
  async resolve(name: string, family: "IPV4" | "IPV6" = "IPV4"): Promise<string | undefined> {
    const socket = connect(join(this.runDir, "avahi-daemon/socket"));
    socket.write(`RESOLVE-HOSTNAME-${family} ${name}\n`);
    return /^\+ .* (\S+)$/m.exec(await text(socket))?.[1];
  }
}

/** Its DNS stub listens at 127.0.0.53. systemd-networkd would write the file that enables mDNS on the interface. */
export function startResolved(pid: number, interfaceIndex: number, mode: "yes" | "resolve"): Daemon {
  return new Daemon(pid, "systemd-resolve", [mdnsPrograms.resolved()], {
    "systemd/resolved.conf.d/test.conf": "[Resolve]\nMulticastDNS=yes\nLLMNR=no\nFallbackDNS=\n",
    [`systemd/netif/links/${interfaceIndex}`]: `ADMIN_STATE=configured\nOPER_STATE=routable\nMDNS=${mode}\n`,
  });
}
