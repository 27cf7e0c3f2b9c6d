/** What may be asked of a pod's log. */
import { forbidden, invalid, invalidError } from "#kinds/field-error.ts";
import type { FieldError } from "#kinds/field-error.ts";
import { badRequest } from "#base/status.ts";

/** Throws BadRequest for what is no number, and Invalid for numbers that make no sense. */
export function checkLogOptions(query: URLSearchParams, pod: string): void {
  const errors: FieldError[] = [];
  const check = (field: string, least: number, detail: string) => {
    const value = numberOf(query.get(field));
    if (value !== undefined && value < least) errors.push(invalid(field, value, detail));
  };
  check("tailLines", 0, "must be greater than or equal to 0");
  check("limitBytes", 1, "must be greater than 0");
  if (query.has("sinceSeconds") && query.has("sinceTime"))
    errors.push(forbidden("", "at most one of sinceTime or sinceSeconds may be specified"));
  else check("sinceSeconds", 1, "must be greater than 0");
  if (errors.length > 0) throw invalidError({ group: "", kind: "PodLogOptions", name: pod }, errors);
}

function numberOf(text: string | null): number | undefined {
  if (text === null || text === "") return undefined;
  if (!/^[+-]?\d+$/.test(text))
    throw badRequest(`strconv.ParseInt: parsing ${JSON.stringify(text)}: invalid syntax`);
  return Number(text);
}
