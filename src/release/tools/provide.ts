/** Provides kubectl or Helm to a command that needs it immediately. */
import { dirname } from "node:path";
import type { OperationContext } from "#lib/async/progress.ts";
import type { Tool } from "./origins.ts";
import { hostEnvironment } from "#lib/http/host-environment.ts";
import { isOnReadOnlyMount } from "#lib/host/paths.ts";
import { downloadPath, findTool, createDirectories } from "./locations.ts";
import type { FetchEvent } from "./background.ts";

/** Returns the path of the binary, and downloads it first if the host has none. */
export async function provideTool(
  context: OperationContext,
  tool: Tool,
  notify?: (event: FetchEvent) => void,
): Promise<string> {
  const found = findTool(context.launcher, tool);
  if (found !== undefined) return found;
  const { fetchTool } = await import("./fetch.ts");
  const file = downloadPath(tool);
  if (isOnReadOnlyMount(file))
    throw new Error(`failed to download ${tool}: ${dirname(file)} is read-only; add ${tool} to the image`);
  createDirectories(dirname(file));
  // "asking" reports that the download is starting, and "answered" that a server has responded.
  notify?.("asking");
  await fetchTool(tool, file, {
    environment: hostEnvironment(),
    report: (line) => context.progress.line(line),
    onResponse: () => notify?.("answered"),
  });
  return file;
}
