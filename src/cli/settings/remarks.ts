/** Describes what the value of a setting means for this cluster, for `trivet settings get`, `set` and `unset`. */
import { errorMessage } from "#lib/base/errors.ts";
import { joinHostPort } from "#lib/base/host-port.ts";
import { unreachableTolerationSeconds } from "#kube/contracts/pod-failover.ts";
import { requireNode } from "#ops/admin-client/node-access.ts";
import { parseSetting } from "#ops/config/sources.ts";
import { readStatus } from "#ops/status/node-status.ts";

/** `isChanged` is set if the command has just changed the value. */
export async function remarksOn(
  dataDir: string,
  name: string,
  value: string,
  isChanged: boolean,
): Promise<string[]> {
  const ifChanged = (line: string): string[] => (isChanged ? [line] : []);
  switch (name) {
    case "pod-failover": {
      const time = parseSetting("pod-failover", value);
      return [
        `new pods tolerate an unreachable node for ${unreachableTolerationSeconds(time)} s`,
        ...ifChanged('existing pods keep their tolerations until "kubectl rollout restart" replaces them'),
      ];
    }
    case "api-address":
      return [
        ...(value === "off"
          ? []
          : [
              `the API server is available at https://${joinHostPort(value, requireNode(dataDir).ports.api)}`,
            ]),
        ...ifChanged('"trivet config" prints the new kubeconfig for other machines'),
      ];
    case "volume-trash":
      return ifChanged("volumes that are already in the trash keep their expiry");
    case "voters":
      return describeVoters(dataDir);
    case "undo-history":
      // The setting itself was read or written, so the command does not fail.
      return describeJournal(dataDir).catch((error) => [
        `failed to read the undo history: ${errorMessage(error)}`,
      ]);
    default:
      return [];
  }
}

async function describeVoters(dataDir: string): Promise<string[]> {
  const { members, voterTarget } = (await readStatus(dataDir)).highAvailability;
  const current = members.filter(({ role }) => role === "voter").length;
  if (current === voterTarget) return [];
  return [
    `voters now: ${current} of ${members.length} members; roles are adjusted automatically if there are enough nodes`,
  ];
}

async function describeJournal(dataDir: string): Promise<string[]> {
  const journal = await (await import("#ops/query/history-source.ts")).currentJournal(dataDir);
  if (journal === undefined) return [];
  const { describeGaps, describeHistoryRange } = await import("#ops/undo/report.ts");
  return [
    `this node's ${describeHistoryRange(journal, Date.now())}`,
    `changes in the history: ${journal.changes.length}, in ${Math.ceil(journal.sizeBytes / 1024)} KiB`,
    ...describeGaps(journal),
  ];
}
