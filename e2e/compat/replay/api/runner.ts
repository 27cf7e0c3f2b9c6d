/** Replays or records API scenarios. The server must run without controllers, scheduler and nodes. */
import { isObject } from "#lib/base/json.ts";
import { covers, describeDifference, findDifferences, mapStrings, parsePath } from "../json.ts";
import type { Difference, Path } from "../json.ts";
import { runScenarios } from "../report.ts";
import type { Failure, Report } from "../report.ts";
import { isAddedField } from "./added-fields.ts";
import { RawClient } from "./client.ts";
import { ScenarioRun } from "./scenario-run.ts";
import type { ApiScenario, Step, StepResponse } from "./scenario.ts";

const concurrency = 6;

export async function replayApi(
  kubeconfigPath: string,
  scenarios: ReadonlyMap<string, ApiScenario>,
): Promise<Report> {
  using client = new RawClient(kubeconfigPath);
  return await runScenarios(scenarios, concurrency, async (scenario) => {
    const responses = await new ScenarioRun(client, scenario).run();
    return allSteps(scenario).flatMap((step) => compare(scenario, step, responses.get(step)));
  });
}

/** Replaces the responses in the given scenarios with the server's. */
export async function recordApi(
  kubeconfigPath: string,
  scenarios: ReadonlyMap<string, ApiScenario>,
): Promise<Report> {
  using client = new RawClient(kubeconfigPath);
  return await runScenarios(scenarios, concurrency, async (scenario) => {
    for (const step of allSteps(scenario)) delete step.response?.events;
    for (const [step, response] of await new ScenarioRun(client, scenario).run())
      step.response = maskIgnored(response, ignoredBy(scenario, step)) as StepResponse;
    return [];
  });
}

function allSteps({ steps = [] }: { steps?: Step[] }): Step[] {
  return steps.flatMap((step) => [step, ...allSteps(step)]);
}

function compare(scenario: ApiScenario, step: Step, response: StepResponse | undefined): Failure[] {
  const isIgnored = ignoredBy(scenario, step);
  const [expected, actual] = [step.response, response].map((each) =>
    scenario.compareResourceVersions
      ? each
      : mapStrings(each, (text) => text.replace(/<rv:\d+>/g, "<rv>"), String),
  );
  return findDifferences(expected, actual)
    .filter((difference) => !isIgnored(difference.path) && !isRewordedColumn(difference))
    .filter((difference) => !isAddedField(step.request.path, difference))
    .map((difference) => ({
      field: `${step.name}: ${difference.path.join(".")}`,
      message: `${step.name}: ${describeDifference(difference)}`,
    }));
}

/** A table column needs a description where upstream has one, but the wording is Trivet's own. */
function isRewordedColumn({ path, expected, actual }: Difference): boolean {
  const isDescription = path.at(-1) === "description" && path.at(-3) === "columnDefinitions";
  return isDescription && Boolean(expected) && typeof actual === "string" && actual !== "";
}

function ignoredBy(scenario: ApiScenario, step: Step): (path: Path) => boolean {
  const patterns = [...(scenario.ignore ?? []), ...(step.ignore ?? [])].map(({ path }) => parsePath(path));
  return (path) => patterns.some((pattern) => covers(pattern, path));
}

function maskIgnored(value: unknown, isIgnored: (path: Path) => boolean, path: Path = []): unknown {
  if (isIgnored(path)) return "<ignored>";
  const mask = (child: unknown, key: string | number): unknown =>
    maskIgnored(child, isIgnored, [...path, key]);
  if (Array.isArray(value)) return value.map(mask);
  if (!isObject(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, child]) => [key, mask(child, key)]));
}
