/**
 * Decides where each file appears on the site. The manual is at the top level. The repository's other Markdown files
 * are below /project, so that links to them work offline.
 */
import { join } from "node:path";
import { slug } from "github-slugger";
import { resolveLink } from "./page.ts";
import type { Page } from "./page.ts";

export interface SidebarSection {
  text: string;
  collapsed: boolean;
  items: { text: string; link: string }[];
}

/** Makes a section of each heading of the index, with the links below it. The introduction below the title is omitted. */
export function sidebarOf(index: Page): SidebarSection[] {
  const [title] = index.anchors;
  const entries = index.links.filter(({ section }) => slug(section) !== title);
  const sections = Map.groupBy(entries, ({ section }) => section);
  return Array.from(sections, ([text, links], position) => ({
    text,
    collapsed: position > 0,
    items: links.map((link) => ({ text: link.text, link: `/${sitePath(link.path)}` })),
  }));
}

export function sitePath(path: string): string {
  const moved = path.startsWith("docs/") ? path.slice("docs/".length) : `project/${path}`;
  return moved.replace(/README\.md$/, "index.md");
}

/** Returns a link's address on the site, or undefined if the site lacks its target, such as a source file. */
export function siteHref(from: string, href: string, published: ReadonlySet<string>): string | undefined {
  const target = resolveLink(from, href);
  if (target === undefined || href.startsWith("#")) return href;
  const path = [target.path, join(target.path, "README.md")].find((each) => published.has(each));
  return path && `/${sitePath(path)}${target.anchor ? `#${target.anchor}` : ""}`;
}
