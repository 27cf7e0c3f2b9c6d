/**
 * The fake network of a scenario (a scripted multi-member Raft test, see `scenario.ts`). It delivers messages in order,
 * unless a link is cut or is holding them.
 */

import type { Message, MessageType, NodeId } from "../types.ts";

export type SendOutcome = "sent" | "lost" | "held";

export class ScenarioNetwork {
  /** Every message so far, including lost ones. */
  readonly sent: Message[] = [];
  #queue: Message[] = [];
  #held: Message[] = [];
  /** Links are stored as "from>to". */
  readonly #cut = new Set<string>();
  readonly #holding = new Set<string>();
  /** Message types that are dropped on all links. */
  readonly #lostTypes = new Set<MessageType>();

  send(message: Message): SendOutcome {
    this.sent.push(message);
    const link = linkName(message.from, message.to);
    if (this.#cut.has(link) || this.#lostTypes.has(message.type)) return "lost";
    if (this.#holding.has(link)) {
      this.#held.push(message);
      return "held";
    }
    this.#queue.push(message);
    return "sent";
  }

  next(): Message | undefined {
    return this.#queue.shift();
  }

  cut(from: NodeId, to: NodeId): void {
    this.#cut.add(linkName(from, to));
  }

  reconnect(from: NodeId, to: NodeId): void {
    this.#cut.delete(linkName(from, to));
  }

  hold(from: NodeId, to: NodeId): void {
    this.#holding.add(linkName(from, to));
  }

  lose(type: MessageType): void {
    this.#lostTypes.add(type);
  }

  /** Restores all links and stops dropping messages. Held messages stay held. */
  heal(): void {
    this.#cut.clear();
    this.#lostTypes.clear();
  }

  /** Queues the held messages for late delivery. If `keepHolding` is true, later messages are held again. */
  release(isReversed: boolean, keepHolding: boolean): Message[] {
    const late = isReversed ? this.#held.toReversed() : this.#held;
    this.#held = [];
    if (!keepHolding) this.#holding.clear();
    this.#queue.push(...late);
    return late;
  }
}

function linkName(from: NodeId, to: NodeId): string {
  return `${from}>${to}`;
}
