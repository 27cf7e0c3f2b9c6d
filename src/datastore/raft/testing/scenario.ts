/**
 * Runs Raft scenarios that are written as text. Each line is a command, and its output lists the resulting events in
 * order. After each command, the cluster runs until it is idle. To keep work pending, first cut or hold the link, or
 * stall the disk. The `expect` commands are in `scenario-expectations.ts`.
 *
 *     members 1 2 3 [learners 4] [joining 5] [LIMIT=VALUE ...]
 *     elect N | campaign N | tick COUNT [N ...] | transfer N to M | forget-leader N ...
 *     propose N TEXT | change N +4 ~3 -2 | read N ID
 *     cut 1-2 1>3 ... | reconnect 1-2 ... | isolate N | partition 1 2 / 3 4 5 | lose KIND | heal
 *     hold 1>2 ... | release [once|reversed]     once: keeps holding later messages
 *     stall N | flush N | stall-apply N | apply N | crash N | restart N | compact N INDEX
 *     snapshots N on|off | lost-contact N M | snapshot-failed N M | status
 *     forget-leader        lets followers vote as if their election timeout had passed
 *     quietly COMMAND      outputs only leader changes
 *     rejected COMMAND     expects a rejection, and outputs the reason
 */

import { assert } from "#lib/base/assert.ts";
import { ProposalDroppedError } from "../types.ts";
import type { Message, MessageType, NodeId, RaftLimits } from "../types.ts";
import { validateMessage } from "../validate.ts";
import { expectThat } from "./scenario-expectations.ts";
import { ScenarioInvariants } from "./scenario-invariants.ts";
import { initialState, ScenarioMember } from "./scenario-member.ts";
import type { AppliedState } from "./scenario-member.ts";
import { ScenarioNetwork } from "./scenario-network.ts";
import type { SendOutcome } from "./scenario-network.ts";
import { isPlainHeartbeat, formatMember, formatMessage, parseChange } from "./scenario-notation.ts";

/** This is far more than any scenario needs, so reaching it indicates a livelock. */
const maxDeliveries = 50_000;

export class Scenario {
  readonly members = new Map<NodeId, ScenarioMember>();
  readonly network = new ScenarioNetwork();
  readonly #invariants = new ScenarioInvariants(this.members);
  /** The contents of snapshots by token. */
  readonly states = new Map<string, AppliedState>();
  #output: string[] = [];
  #isQuiet = false;

  /** Runs one command and returns its output. Throws AssertionError if an expectation or invariant fails. */
  run(line: string): string[] {
    this.#output = [];
    const [first = "", ...rest] = line.split(" ");
    this.#isQuiet = first === "quietly";
    if (first === "rejected") this.#expectRejection(rest.join(" "));
    else if (first === "expect") expectThat(this.members, rest);
    else this.#execute(this.#isQuiet ? rest : [first, ...rest]);
    this.settle();
    return this.#output;
  }

  member(word: NodeId | string | undefined): ScenarioMember {
    const member = this.members.get(Number(word));
    assert(member !== undefined, `member ${word} must exist`);
    return member;
  }

  #expectRejection(line: string): void {
    let reason: string | undefined;
    try {
      this.#execute(line.split(" "));
    } catch (error) {
      if (!(error instanceof ProposalDroppedError)) throw error;
      reason = error.message;
    }
    assert(reason !== undefined, `"${line}" must be rejected`);
    this.#print(`rejected: ${reason}`);
  }

  #execute([command = "", ...words]: string[]): void {
    if (command === "members") return this.#createMembers(words);
    if (this.#runNetworkCommand(command, words) || this.#runMemberCommand(command, words)) return undefined;
    if (command === "status") {
      for (const each of this.members.values()) for (const line of formatMember(each)) this.#print(line);
      return undefined;
    }
    if (command === "tick") return this.#tick(words);
    const { running: node } = this.member(words[0]);
    switch (command) {
      case "elect":
        node.campaign();
        this.settle();
        assert(node.role === "leader", `${words[0]} must win the election`);
        break;
      case "campaign":
        node.campaign();
        break;
      case "propose":
        node.propose(new TextEncoder().encode(words[1]));
        break;
      case "change":
        node.proposeConfChange(parseChange(words.slice(1)));
        break;
      case "read":
        node.readIndex(words[1] ?? "");
        break;
      case "transfer":
        node.transferLeadership(Number(words[2]));
        break;
      case "forget-leader":
        for (const word of words) this.member(word).running.member.leader = 0;
        break;
      case "lost-contact":
        node.onUnreachable(Number(words[1]));
        break;
      case "snapshot-failed":
        node.onSnapshotFailed(Number(words[1]));
        break;
      default:
        throw new Error(`unknown command ${command}`);
    }
    return undefined;
  }

  #createMembers(words: string[]): void {
    const options = words.filter((word) => word.includes("="));
    const lists: Record<string, NodeId[]> = { voters: [], learners: [], joining: [] };
    let list = lists["voters"];
    for (const word of words.filter((each) => !each.includes("="))) {
      if (word in lists) list = lists[word];
      else list?.push(Number(word));
    }
    const { voters = [], learners = [], joining = [] } = lists;
    // A joining member learns the configuration from a snapshot, so the cluster must start with one.
    const initial = initialState(joining.length > 0 ? 1 : 0, voters, learners);
    for (const id of [...voters, ...learners, ...joining]) {
      const state = joining.includes(id) ? initialState(0, [], []) : initial;
      const report = (line: string): void => this.#print(line);
      const limits = parseLimits(options);
      this.members.set(id, new ScenarioMember({ id, state, limits, states: this.states, report }));
    }
  }

  #tick([count, ...ids]: string[]): void {
    const members = ids.length === 0 ? [...this.members.values()] : ids.map((id) => this.member(id));
    for (let tick = 0; tick < Number(count); tick++) {
      for (const { node } of members) node?.tick();
      this.settle();
    }
  }

  #runNetworkCommand(command: string, words: string[]): boolean {
    const others = (id: NodeId): NodeId[] => [...this.members.keys()].filter((other) => other !== id);
    const each = (action: (from: NodeId, to: NodeId) => void): void => {
      for (const [from, to] of words.flatMap(parseLink)) action(from, to);
    };
    const { network } = this;
    if (command === "cut") each((from, to) => network.cut(from, to));
    else if (command === "reconnect") each((from, to) => network.reconnect(from, to));
    else if (command === "hold") each((from, to) => network.hold(from, to));
    else if (command === "lose") for (const type of words) network.lose(type as MessageType);
    else if (command === "heal") network.heal();
    else if (command === "isolate") {
      for (const id of words.map(Number)) {
        for (const other of others(id)) for (const pair of bothWays(id, other)) network.cut(...pair);
      }
    } else if (command === "partition") {
      const sides = words
        .join(" ")
        .split(" / ")
        .map((side) => side.split(" ").map(Number));
      for (const side of sides) {
        for (const id of side)
          for (const other of others(id)) if (!side.includes(other)) network.cut(id, other);
      }
    } else if (command === "release") {
      const late = network.release(words[0] === "reversed", words[0] === "once");
      for (const message of late) this.#printMessage(message, "late");
    } else return false;
    return true;
  }

  #runMemberCommand(command: string, words: string[]): boolean {
    const member = (): ScenarioMember => this.member(words[0]);
    if (command === "stall") member().isDiskStalled = true;
    else if (command === "flush") member().isDiskStalled = false;
    else if (command === "stall-apply") member().isApplyStalled = true;
    else if (command === "apply") member().isApplyStalled = false;
    else if (command === "crash") member().crash();
    else if (command === "restart") member().start();
    else if (command === "compact") member().compact(Number(words[1]));
    else if (command === "snapshots") member().canMakeSnapshots = words[1] === "on";
    else return false;
    return true;
  }

  /** Runs until the cluster is idle, checking the invariants after each step. */
  settle(): void {
    for (let deliveries = 0; ; deliveries++) {
      assert(deliveries < maxDeliveries, "the cluster must become idle");
      for (const member of this.members.values()) this.#work(member);
      const message = this.network.next();
      if (message === undefined) return;
      this.#deliver(message);
    }
  }

  #deliver(message: Message): void {
    const node = this.members.get(message.to)?.node;
    if (node === undefined) return;
    // Every message from a correct member must pass the validation that production uses.
    const validationError = validateMessage(message, { id: message.to, term: node.member.term });
    assert(validationError === undefined, `${formatMessage(message)}: ${validationError}`);
    node.receive(message);
  }

  #work(member: ScenarioMember): void {
    for (let outgoing = member.work(); outgoing !== undefined; outgoing = member.work()) {
      this.#invariants.check();
      for (const message of outgoing) this.#printMessage(message, this.network.send(message));
    }
  }

  #printMessage(message: Message, outcome: SendOutcome | "late"): void {
    if (isPlainHeartbeat(message)) return;
    this.#print(`${formatMessage(message)}${outcome === "sent" ? "" : ` (${outcome})`}`);
  }

  #print(line: string): void {
    if (!this.#isQuiet || line.includes("became leader")) this.#output.push(line);
  }
}

function parseLink(word: string): [NodeId, NodeId][] {
  const [, from, kind, to] = /^(\d+)([->])(\d+)$/.exec(word) ?? [];
  if (from === undefined || to === undefined) throw new Error(`invalid link: ${word}`);
  return kind === ">" ? [[Number(from), Number(to)]] : bothWays(Number(from), Number(to));
}

function bothWays(one: NodeId, other: NodeId): [NodeId, NodeId][] {
  return [
    [one, other],
    [other, one],
  ];
}

/** Parses words such as `windowAppends=2`. */
function parseLimits(words: string[]): Partial<RaftLimits> {
  return Object.fromEntries(
    words.map((word) => word.split("=")).map(([key = "", value]) => [key, Number(value)]),
  );
}
