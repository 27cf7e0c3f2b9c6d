/** Evaluates the panels of Grafana dashboards against Prometheus. */
import type { Prometheus } from "./prometheus.ts";

interface Panel {
  title: string;
  type?: string;
  targets?: { expr?: string; hide?: boolean }[];
  /** The panel is drawn once for each value of this variable. */
  repeat?: string;
  panels?: Panel[];
}

interface Variable {
  name: string;
  type: string;
  query: string | { query: string };
  includeAll?: boolean;
  allValue?: string | null;
}

export interface Dashboard extends Panel {
  templating: { list: Variable[] };
}

/** Returns the panels that have a query. */
export function panelsOf({ panels = [] }: Panel): Panel[] {
  return panels.flatMap((panel) =>
    panel.type !== "row" && queriesOf(panel).length > 0 ? panel : panelsOf(panel),
  );
}

/** Returns the titles of the panels for which no query returns a finite number. */
export async function emptyPanels(prometheus: Prometheus, dashboard: Dashboard): Promise<string[]> {
  const values = await chooseValues(prometheus, dashboard);
  const empty: string[] = [];
  for (const panel of panelsOf(dashboard)) {
    let hasPoints = false;
    for (const query of queriesOf(panel))
      hasPoints ||= await prometheus.hasPoints(interpolate(query, values));
    if (!hasPoints) empty.push(`${dashboard.title}: ${panel.title}`);
  }
  return empty;
}

function queriesOf({ targets = [] }: Panel): string[] {
  return targets.flatMap(({ expr, hide }) => (expr && !hide ? expr : []));
}

/** Chooses "All" where a variable offers it, and otherwise the first value. */
async function chooseValues(prometheus: Prometheus, dashboard: Dashboard): Promise<Map<string, string>> {
  const values = new Map([["__rate_interval", "2m"]]);
  const repeated = panelsOf(dashboard).map(({ repeat }) => repeat);
  for (const { name, type, query, includeAll, allValue } of dashboard.templating.list) {
    if (type !== "query") continue;
    const text = interpolate(typeof query === "string" ? query : query.query, values);
    const [, selector = "", label = ""] = /^label_values\((.*),\s*(\w+)\)$/s.exec(text.trim()) ?? [];
    const options = await prometheus.get<string[]>(`label/${label}/values`, { "match[]": selector });
    const isAll = includeAll && !repeated.includes(name);
    values.set(name, isAll ? allValue || options.join("|") : (options[0] ?? ""));
  }
  return values;
}

function interpolate(query: string, values: ReadonlyMap<string, string>): string {
  return query.replaceAll(/\$(\w+|\{\w+\})/g, (match) => values.get(match.replaceAll(/[${}]/g, "")) ?? match);
}
