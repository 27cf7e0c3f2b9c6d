/** Labelled form controls. */
import type { View } from "../html.ts";
import { tags } from "../html.ts";

const { input, label, option, select } = tags;

/** A search input. The "/" key focuses the first one on the page. */
export function filterBox(name: string, value: string, onChange: (value: string) => void): View {
  return input({
    type: "search",
    "aria-label": name,
    placeholder: name,
    value,
    onInput: (event) => onChange(event.currentTarget.value),
  });
}

export function checkbox(name: string, checked: boolean, onChange: (checked: boolean) => void): View {
  return label(
    ".check",
    input({ type: "checkbox", checked, onChange: (event) => onChange(event.currentTarget.checked) }),
    name,
  );
}

/** `options` are [value, label] pairs. */
export function dropdown(
  name: string,
  value: string,
  options: readonly (readonly [string, string])[],
  onChange: (value: string) => void,
): View {
  return select(
    { "aria-label": name, value, onChange: (event) => onChange(event.currentTarget.value) },
    options.map(([each, text]) => option({ key: each, value: each }, text)),
  );
}
