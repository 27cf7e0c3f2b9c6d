/** Implements `trivet lab publish` and `lab unpublish`. */
import type { Lab } from "#lab/lab.ts";
import { formatPublishedPort, parsePublishedPort } from "#lab/published-ports.ts";
import type { CommandContext } from "../shared/context.ts";

/** A mapping replaces an earlier one of the same local port. */
export async function publishCommand(context: CommandContext, lab: Lab, texts: string[]): Promise<void> {
  const added = texts.map(parsePublishedPort);
  await lab.changePorts((ports) => [
    ...ports.filter(({ local }) => !added.some((each) => each.local === local)),
    ...added,
  ]);
  context.progress.line(`published ${added.map(formatPublishedPort).join(", ")}`);
}

export async function unpublishCommand(context: CommandContext, lab: Lab, texts: string[]): Promise<void> {
  const removed = texts.map((text) => parsePublishedPort(text).local);
  await lab.changePorts((ports) => {
    const unknown = removed.find((local) => !ports.some((each) => each.local === local));
    if (unknown !== undefined)
      throw new Error(`local port ${unknown} is not published; see "trivet lab list"`);
    return ports.filter(({ local }) => !removed.includes(local));
  });
  context.progress.line(`no longer publishing ${removed.join(", ")}`);
}
