/** Implements `trivet/testing`. It runs in the user's process, on Node.js 22 or later. */
import { startClusterProcess } from "./cluster-process.ts";
import type * as declared from "./interface.d.ts";

export const startTestCluster: typeof declared.startTestCluster = async (options = {}) => {
  const { child, stop, ...access } = await startClusterProcess(options);
  // A test that forgets to stop its cluster must not hang.
  child.unref();
  child.channel?.unref();
  return { ...access, stop, [Symbol.asyncDispose]: stop };
};
