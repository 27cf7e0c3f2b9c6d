/**
 * Functions that create Preact elements, such as `div(".card", …)` or `div({ id }, …)`. They replace JSX, which would need a
 * build step. Children are always text or elements: the page never parses a string as HTML.
 */
import type { ComponentChildren, JSX } from "preact";
import { h } from "preact";

export type View = JSX.Element;

type Tags = {
  [Name in keyof JSX.IntrinsicElements]: (
    classOrProperties: `.${string}` | JSX.IntrinsicElements[Name],
    ...children: ComponentChildren[]
  ) => View;
};

export const tags = new Proxy({} as Tags, {
  get:
    (_, name: string) =>
    (first: string | object, ...children: ComponentChildren[]) =>
      h(name, typeof first === "string" ? { class: first.replaceAll(".", " ").trim() } : first, ...children),
});

/** SVG paths on a 24×24 grid. */
const icons = {
  brand: "M3 7h18L12 20zM3 6a1 1 0 1 0 .01 0M21 6a1 1 0 1 0 .01 0M12 19a1 1 0 1 0 .01 0",
  overview: "M4 6h16L12 20z",
  metrics: "M3 17l5-6 4 3 4-8 5 7",
  history: "M4 12a8 8 0 1 0 2.5-5.8M4 4v4.5h4.5M12 8v4.5l3 2",
  kinds: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 14h6v6h-6z",
  search: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM20 20l-4.8-4.8",
  create: "M12 5v14M5 12h14",
  menu: "M4 7h16M4 12h16M4 17h16",
  theme: "M12 4a8 8 0 1 0 0 16 8 8 0 0 0 0-16zM12 4v16M12 9l5-3M12 14l7.5-4.5M12 19l7.5-4.5",
  close: "M6 6l12 12M18 6L6 18",
  good: "M5 12.5l4.5 4.5L19 7.5",
  alert: "M12 6v8M12 18v.01",
  link: "M14 5h5v5M19 5l-8 8M17 14v5H5V7h5",
};

export type IconName = keyof typeof icons;

export function icon(name: IconName): View {
  return tags.svg(
    { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" },
    tags.path({ d: icons[name] }),
  );
}
