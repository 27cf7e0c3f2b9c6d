/** The logger for tests that do not check the log. */
import type { Logger } from "#lib/base/ports.ts";

export const silentLogger: Logger = Object.freeze({ debug() {}, info() {}, warn() {}, error() {} });
