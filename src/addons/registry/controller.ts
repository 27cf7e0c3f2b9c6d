/**
 * Runs on every control-plane node while the built-in image registry is enabled. One node is the primary, which accepts
 * pushes, and another is the standby, which holds a read-only copy. The controller takes a vacant role, runs the server
 * and replication for it, and records their state in a ConfigMap (the placement). Anything that fails or exits is
 * restarted.
 */
import { errorMessage, toError } from "#lib/base/errors.ts";
import { registryPort } from "#kube/contracts/registry.ts";
import { Reconciler } from "#lib/async/reconciler.ts";
import type { RegistryContext } from "./context.ts";
import { forgetPrimary, hasCopied } from "./copy.ts";
import { RegistryClient } from "./registry-client.ts";
import { nextPlacement, serving, withStaleCopy } from "./placement.ts";
import { downloadRegistryBinary, findRegistryBinary } from "./binary.ts";
import { RegistryRecords } from "./records.ts";
import { startServer } from "./server.ts";
import type { RegistryServer } from "./server.ts";
import { Standby } from "./standby.ts";

const downloadRetryIntervalMs = 600_000;

export class RegistryController {
  readonly records: RegistryRecords;
  readonly #context: RegistryContext;
  readonly #reconciler: Reconciler;
  readonly #stop = new AbortController();
  #server: RegistryServer | undefined;
  #replication: { source: string; server: RegistryServer; standby: Standby } | undefined;
  #download: { startedMs: number; program: Promise<string> } | undefined;
  #nextRun = Promise.withResolvers<Error | undefined>();

  constructor(context: RegistryContext) {
    this.#context = context;
    const options = { ...context, name: "running the registry", coalesceMs: 50, resyncMs: 3_600_000 };
    this.#reconciler = new Reconciler(options, () => this.#run());
    this.records = new RegistryRecords(context, () => this.#reconciler.trigger());
  }

  get standby(): Standby | undefined {
    return this.#replication?.standby;
  }

  /** Triggers a reconciliation and waits for it. Resolves with its error, if any. */
  reconcileNow(): Promise<Error | undefined> {
    // Retry a failed download now: a user is waiting, and may have just fixed access to the package mirror.
    this.#download = undefined;
    this.#reconciler.trigger();
    return this.#nextRun.promise;
  }

  primary(signal = this.#stop.signal): RegistryClient {
    const { primary = "" } = this.records.placement();
    const host = this.records.nodes().get(primary)?.address;
    if (!host) throw new Error('the registry has no primary yet: see "trivet status"');
    // Among the cluster's certificates, only those of API servers have this name.
    const target = { host, port: registryPort, servername: "kubernetes.default.svc", signal };
    return new RegistryClient(`the registry on ${primary}`, {
      ...this.#context.clientCertificates(),
      ...target,
    });
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.records.close();
    await this.#reconciler.close();
    this.#nextRun.resolve(new Error("the registry has stopped"));
    await Promise.all([this.standby?.close(), this.#server?.stop()]);
  }

  async #run(): Promise<void> {
    if (!this.records.synced) return;
    const { resolve } = this.#nextRun;
    this.#nextRun = Promise.withResolvers();
    try {
      await this.#reconcile();
      resolve(undefined);
    } catch (error) {
      resolve(toError(error));
      throw error;
    }
  }

  async #reconcile(): Promise<void> {
    const { records } = this;
    const { nodeName, dir } = this.#context;
    await records.updatePlacement((current) => {
      const hasLostCopy = current.currentCopy === nodeName && !hasCopied(dir);
      return nextPlacement(hasLostCopy ? withStaleCopy(current) : current, records.nodes(), nodeName);
    });
    let failure: string | undefined;
    try {
      await this.#runRole();
    } catch (error) {
      failure = errorMessage(error);
      throw error;
    } finally {
      if (!this.#stop.signal.aborted) await this.#recordState(failure);
    }
  }

  async #runRole(): Promise<void> {
    const { nodeName, dir } = this.#context;
    const { primary = "", standby } = this.records.placement();
    // A primary that loses power does not close its connections, so reconnect whenever its Node's state changes.
    const source = JSON.stringify([primary, standby, this.records.nodes().get(primary)]);
    if (this.#replication?.source !== source || this.#replication.server !== this.#server) {
      await this.standby?.close();
      this.#replication = undefined;
    }
    if (primary !== nodeName && standby !== nodeName) return this.#server?.stop();
    const server = this.#server ?? (await this.#start());
    if (primary === nodeName) return forgetPrimary(dir);
    const onState = () => this.#reconciler.trigger();
    const connect = (signal: AbortSignal) => this.primary(signal);
    this.#replication ??= { source, server, standby: new Standby(nodeName, server.store, connect, onState) };
  }

  async #start(): Promise<RegistryServer> {
    const server = await startServer(this.#context, this.records, await this.#ensureBinary());
    this.#server = server;
    void server.exited.then((reason) => {
      this.#context.logger.info("registry server stopped", { reason });
      this.#server = undefined;
      this.#reconciler.trigger();
    });
    return server;
  }

  /** Checks the disk for the binary on every call, but limits how often a download is attempted. */
  async #ensureBinary(): Promise<string> {
    const { dir, clock } = this.#context;
    const installed = findRegistryBinary(dir);
    if (installed !== undefined) return installed;
    if (
      this.#download === undefined ||
      clock.monotonicMs() - this.#download.startedMs > downloadRetryIntervalMs
    )
      this.#download = {
        startedMs: clock.monotonicMs(),
        program: downloadRegistryBinary(dir, this.#stop.signal),
      };
    return this.#download.program;
  }

  async #recordState(failure: string | undefined): Promise<void> {
    const { nodeName } = this.#context;
    await this.records.updatePlacement((current) => {
      if (current.primary === nodeName) return { ...current, primaryState: failure ?? serving };
      const standbyState = failure ?? this.standby?.state(current.standbyState);
      return current.standby === nodeName && standbyState !== undefined
        ? { ...current, standbyState }
        : current;
    });
    await this.records.publish();
  }
}
