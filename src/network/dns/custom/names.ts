/** Matches names against zones and patterns. As in a Corefile, names are in lowercase and end with a dot. Pure. */
import { goPattern, patternProblem } from "#kube/cel/go-pattern.ts";
import { normalizeName } from "../settings.ts";
import { DirectiveError, unsupported } from "./corefile.ts";

export function qualified(name: string): string {
  return name.toLowerCase().replace(/\.?$/, ".");
}

export function readZone(text: string): string {
  const zone = text.replace(/^dns:\/\//, "").replace(/:53$/, "");
  if (zone !== "." && normalizeName(zone) === undefined) throw unsupported(text);
  return qualified(zone);
}

/** Returns the longest zone that contains the name. */
export function zoneOf(name: string, zones: readonly string[]): string | undefined {
  return zones
    .filter((zone) => zone === "." || `.${name}`.endsWith(`.${zone}`))
    .sort((a, b) => b.length - a.length)[0];
}

/** Returns undefined if the name does not match, or else a reader for groups by number or name. */
export type Pattern = (name: string) => ((group: string) => string) | undefined;

/**
 * Any pod chooses the names, so the search uses the linear-time engine. That engine does not capture, so JavaScript's
 * splits the matched text if a group is read.
 */
export function readPattern(source: string): Pattern {
  const problem = patternProblem(source);
  if (problem !== undefined) throw new DirectiveError(problem);
  const [automaton, splitter] = [goPattern(source), splitterOf(source)];
  return (name) => {
    if (!automaton.test(name)) return undefined;
    return (group) => {
      const match = splitter.exec(automaton.findAll(name, 1)[0] ?? "");
      return match?.groups?.[group] ?? match?.[Number(group)] ?? "";
    };
  };
}

function splitterOf(source: string): RegExp {
  // JavaScript gives these forms another meaning.
  if (/\[:\^?\w+:\]|\\[AzpPQ]/.test(source)) throw unsupported(source);
  const portable = source.replaceAll("(?P<", "(?<").replace("(?i)", "");
  try {
    return new RegExp(`^(?:${portable})$`, source.includes("(?i)") ? "i" : "");
  } catch {
    throw unsupported(source);
  }
}
