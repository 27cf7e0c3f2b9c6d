/** Runs one rsync between two hosts. The client runs on the receiving host, so the source only ever runs a sender. */
import { once } from "node:events";
import { constants } from "node:os";
import { createInterface } from "node:readline";
import { startProcess } from "#lib/host/subprocess.ts";
import { commandOn, remoteCommandLine } from "#migration/hosts/host.ts";
import type { Host } from "#migration/hosts/host.ts";

export interface Directory {
  host: Host;
  path: string;
}

export interface Transfer {
  from: Directory;
  to: Directory;
  /** Receives the total size of the files that this run has transferred so far. */
  onProgress(bytes: number): void;
}

export class RsyncError extends Error {
  override name = "RsyncError";
  /**
   * `no-space` means that rsync stopped, because it could not write a file's data. `refused` means that it could not
   * create a file or set an attribute for lack of space. Then, and with `vanished` and `partial`, it transferred the rest.
   */
  readonly kind: "no-space" | "refused" | "vanished" | "partial" | "other";

  constructor(kind: RsyncError["kind"], message: string) {
    super(message);
    this.kind = kind;
  }
}

const commonFlags = [
  "--archive",
  "--hard-links",
  "--acls",
  "--xattrs",
  "--sparse",
  "--numeric-ids",
  // An SELinux label belongs to the old pod. Any such filter replaces the default one, for system.*.
  "--filter=-x security.selinux",
  "--filter=-x system.*",
  // Compares nanoseconds, or a write in the second of the previous pass would be missed.
  "--modify-window=-1",
  // Sends paths in the protocol, where no shell sees them.
  "-s",
  "--info=progress2",
  "--no-human-readable",
];
const errorKinds: Record<number, RsyncError["kind"]> = { 23: "partial", 24: "vanished" };
/** rsync appends the error number to its message. */
const noSpace = new RegExp(`\\((${constants.errno.ENOSPC}|${constants.errno.EDQUOT})\\)$`);
const maxMessages = 3;

/**
 * rsync cannot connect two remote hosts, and nodes should not need each other's keys. So the client's "remote shell" is
 * the ssh session that started it: it writes the server's options as one line, and then passes the protocol through.
 * It uses dd, because the cat of uutils 0.8 waits for rsync's socket in splice(2), which blocks the reader of sshd's pipe.
 */
const relay = {
  client: 'exec "$@" 3<&0 4>&1 </dev/null >&2',
  shell:
    'shift 4; echo "$*" >&4; exec 5<&0; dd bs=128K status=none <&5 >&4 & exec dd bs=128K status=none <&3 4>&- 5<&- 2>&-',
  server: "read -r options && set -f && exec rsync --server --sender $options",
};

export async function rsync(transfer: Transfer, flags: readonly string[]): Promise<void> {
  const { client, server } = await startRsync(transfer, [...commonFlags, ...flags]);
  const messages: string[] = [];
  let isFull = false;
  for (const input of [client.stderr, server?.stderr ?? client.stdout])
    createInterface({ input }).on("line", (line) => {
      const bytes = /^\s*(\d+)\s+\d+%/.exec(line)?.[1];
      if (bytes !== undefined) return transfer.onProgress(Number(bytes));
      isFull ||= noSpace.test(line);
      if (line.trim() !== "" && messages.length < maxMessages)
        messages.push(line.replaceAll(/\p{Cc}/gu, " "));
    });
  await once(client, "close").finally(() => server?.kill());
  if (client.exitCode === 0) return;
  const { from, to } = transfer;
  const kind = errorKinds[client.exitCode ?? 0] ?? "other";
  const kindIfFull = kind === "other" ? "no-space" : "refused";
  throw new RsyncError(
    isFull ? kindIfFull : kind,
    `failed to copy ${from.path} from node ${from.host.name} to node ${to.host.name}: ${messages.join("; ") || "rsync was killed"}`,
  );
}

async function startRsync({ from, to }: Transfer, flags: readonly string[]) {
  // The lock waits for an rsync that has outlived a killed migration.
  const command = (...source: string[]) => [
    "flock",
    `${to.path}/.`,
    "rsync",
    ...flags,
    ...source,
    `${to.path}/`,
  ];
  const { ssh } = from.host;
  if (to.host.ssh === undefined) {
    const argv =
      ssh === undefined
        ? command(`${from.path}/`)
        : command(
            remoteShell(["ssh", ...ssh.options]),
            `--rsync-path=${remoteCommandLine(["rsync"])}`,
            `[${ssh.address}]:${escapeWildcards(from.path)}/`,
          );
    return { client: await startProcess(...commandOn(to.host, argv)) };
  }
  const argv = command(
    remoteShell(["sh", "-c", relay.shell, "sh"]),
    "--blocking-io",
    `source:${escapeWildcards(from.path)}/`,
  );
  const client = await startProcess(...commandOn(to.host, ["sh", "-c", relay.client, "sh", ...argv]));
  const server = await startProcess(...commandOn(from.host, ["sh", "-c", relay.server])).catch(
    (error: unknown) => {
      client.kill();
      throw error;
    },
  );
  // The client's exit code reports a broken connection.
  client.stdout.pipe(server.stdin).on("error", () => client.stdout.resume());
  server.stdout.pipe(client.stdin).on("error", () => server.kill());
  server.on("close", () => client.stdout.resume());
  client.on("close", () => server.stdout.destroy());
  return { client, server };
}

/** rsync splits this option itself. Within quotes, it reads a doubled quote as a literal one. */
function remoteShell(argv: readonly string[]): string {
  return `--rsh=${argv.map((word) => `'${word.replaceAll("'", "''")}'`).join(" ")}`;
}

/** The sender expands wildcards, and interprets backslashes only in a name that has one. */
function escapeWildcards(path: string): string {
  return path.replaceAll(/[^/]*[*?[][^/]*/g, (name) => name.replaceAll(/[*?[\\]/g, "\\$&"));
}
