/** A client for the HTTP API of Prometheus. */
import assert from "node:assert/strict";

export type Labels = Record<string, string>;

export class Prometheus {
  readonly #address: string;

  constructor(address: string) {
    this.#address = address;
  }

  /** Returns the labels of the series whose current value is not NaN. */
  async query(query: string): Promise<Labels[]> {
    const { result } = await this.get<{ result: { metric: Labels; value: [number, string] }[] }>("query", {
      query,
    });
    return result.filter(({ value }) => value[1] !== "NaN").map(({ metric }) => metric);
  }

  /** Whether a graph of the last ten minutes has a point. */
  async hasPoints(query: string): Promise<boolean> {
    const end = Date.now() / 1000;
    const range = { query, start: String(end - 600), end: String(end), step: "15" };
    const { result } = await this.get<{ result: { values: [number, string][] }[] }>("query_range", range);
    return result.some(({ values }) => values.some(([, value]) => Number.isFinite(Number(value))));
  }

  async ruleErrors(): Promise<string[]> {
    const { groups } = await this.get<{ groups: { rules: { name: string; lastError?: string }[] }[] }>(
      "rules",
    );
    return groups
      .flatMap(({ rules }) => rules)
      .flatMap(({ name, lastError }) => (lastError ? `${name}: ${lastError}` : []));
  }

  async get<T>(path: string, parameters: Record<string, string> = {}): Promise<T> {
    const response = await fetch(
      `http://${this.#address}/api/v1/${path}?${new URLSearchParams(parameters).toString()}`,
    );
    const { data, error } = (await response.json()) as { data: T; error?: string };
    assert.equal(error, undefined, `${error} in ${JSON.stringify(parameters)}`);
    return data;
  }
}
