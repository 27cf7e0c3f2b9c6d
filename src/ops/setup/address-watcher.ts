/**
 * Follows the host's network while the node runs. The process exits when its address changes, and the supervisor
 * restarts it: certificates, routes and rules all contain the address. Pods keep running.
 *
 * A node with peers stays on its network device. The only node of a cluster moves to any device, and retains its
 * address while the host has none to offer.
 */
import { checkNotDuplicate } from "#cluster/membership/duplicate-check.ts";
import { readIdentity } from "#cluster/state/identity.ts";
import type { NodeIdentity } from "#cluster/state/identity.ts";
import { isOnNetwork, isPlaceholder, nextAddress, roamingAddress } from "#cluster/state/moved-address.ts";
import type { AddressChange, DeviceAddress } from "#cluster/state/moved-address.ts";
import { exitCodes, FatalError } from "#lib/base/errors.ts";
import type { Logger } from "#lib/base/ports.ts";
import { hasRetainingDevice, releaseAddress, retainAddress } from "#network/overlay/retained-address.ts";
import { hostAddresses } from "#ops/service/host-addresses.ts";
import { candidateAddresses, changeAddress, chooseSecondAddress } from "./node-address.ts";

const checkIntervalMs = 5000;

export class AddressWatcher {
  readonly #dataDir: string;
  readonly #identity: NodeIdentity;
  readonly #logger: Logger;
  readonly #timer: NodeJS.Timeout | undefined;
  #checks: Promise<void> = Promise.resolve();
  #isOnlyNode: (() => Promise<boolean>) | undefined;
  /** The node's address as the host last had it. */
  #lastKnown: DeviceAddress | undefined;
  #isRetaining = false;

  constructor(dataDir: string, identity: NodeIdentity, logger: Logger) {
    this.#dataDir = dataDir;
    this.#identity = identity;
    this.#logger = logger;
    // A peer port of 0 means that only the API server runs.
    if (identity.ports.peer === 0) return;
    this.#lastKnown = this.#findOwn();
    this.#timer = setInterval(() => void this.#queueCheck(), checkIntervalMs).unref();
  }

  /** Until this call, the node is assumed to have peers. Resolves when a single node can use its address. */
  roamWhile(isOnlyNode: () => Promise<boolean>): Promise<void> {
    this.#isOnlyNode = isOnlyNode;
    return this.#queueCheck();
  }

  /** Returns lines for `trivet status`. */
  notes(): string[] {
    return this.#isRetaining ? [`network: offline; only this host can reach ${this.#identity.address}`] : [];
  }

  async close(): Promise<void> {
    clearInterval(this.#timer);
    await this.#checks;
    await this.#setRetaining(false);
  }

  #queueCheck(): Promise<void> {
    this.#checks = this.#checks
      .then(() => (hostAddresses().includes(this.#identity.address) ? this.#onAssigned() : this.#onMissing()))
      .catch((error: unknown) => {
        this.#logger.error("failed to check the host's address", { error: String(error) });
        if (error instanceof FatalError) process.exit(error.exitCode);
      });
    return this.#checks;
  }

  async #onAssigned(): Promise<void> {
    const identity = this.#identity;
    if (this.#isRetaining) this.#lastKnown = this.#findOwn();
    await this.#setRetaining(false);
    if (identity.addressGiven === true) return;
    this.#lastKnown ??= this.#findOwn();
    // After a brief loss of its link, a server returns to the device on which its clients expect it.
    const { previousDevice } = identity;
    const home =
      previousDevice &&
      candidateAddresses(identity).find((each) => each.device === previousDevice && isOnNetwork(each));
    if (home && home.address !== identity.address && (await this.#mayRoam()))
      return this.#move({ address: home.address, previousDevice: undefined });
    const second = chooseSecondAddress(this.#dataDir, identity);
    if (second !== undefined && second !== identity.secondAddress && (await this.#mayRoam()))
      this.#restart(second);
  }

  async #onMissing(): Promise<void> {
    const [identity, lost, candidates] = [
      this.#identity,
      this.#lastKnown,
      candidateAddresses(this.#identity),
    ];
    const routed = candidates.filter(({ hasDefaultRoute }) => hasDefaultRoute);
    // On a connected host, an address that the user set is either behind NAT or a mistake that must not be hidden.
    if (identity.addressGiven === true)
      return this.#setRetaining(routed.length === 0 && (await this.#mayRoam()));
    const knowsDevice = (lost ?? identity.addressDevice) !== undefined;
    const address = nextAddress(identity, knowsDevice ? candidates : routed, lost);
    if (address !== undefined) return this.#move({ address });
    if (!(await this.#mayRoam())) return this.#setRetaining(false);
    const change = roamingAddress(identity, candidates, lost);
    return change === undefined ? this.#setRetaining(true) : this.#move(change);
  }

  async #mayRoam(): Promise<boolean> {
    return isPlaceholder(this.#identity.address) || (await this.#isOnlyNode?.()) === true;
  }

  #findOwn(): DeviceAddress | undefined {
    return candidateAddresses(this.#identity).find(({ address }) => address === this.#identity.address);
  }

  async #setRetaining(shouldRetain: boolean): Promise<void> {
    if (shouldRetain === this.#isRetaining && (!shouldRetain || hasRetainingDevice())) return;
    const { address } = this.#identity;
    await (shouldRetain ? retainAddress(address) : releaseAddress());
    this.#isRetaining = shouldRetain;
    if (shouldRetain) this.#logger.info("the host is offline; retaining the node's address", { address });
  }

  async #move(change: AddressChange): Promise<never> {
    const [dataDir, identity] = [this.#dataDir, this.#identity];
    await this.#setRetaining(false);
    await checkNotDuplicate(dataDir, identity, identity.address);
    // A command may already have set a different address for the next start.
    const stored = readIdentity(dataDir);
    if (stored?.address === identity.address) await changeAddress(dataDir, stored, change, this.#logger);
    this.#restart(change.address);
  }

  /** A graceful stop would only wait for dead connections. */
  #restart(address: string): never {
    this.#logger.error(`restarting because the node's address changed to ${address}`);
    process.exit(exitCodes.addressChanged);
  }
}
