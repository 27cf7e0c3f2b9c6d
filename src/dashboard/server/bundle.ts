/**
 * A minimal JavaScript bundler for the dashboard, which saves the browser one request per module. Each module becomes a
 * function that returns its exports. That is correct only for modules that have no import cycle and never reassign an
 * export. Only named imports and exports are supported, which is all that Trivet and Preact use.
 */

export interface Module {
  /** The specifier by which other modules import this one. */
  name: string;
  /** The JavaScript source. */
  text: string;
}

/** A statement starts a line or, in minified code, follows another statement. */
const listPattern = /(?:^|(?<=[;}]))(import|export)\s*\{([\w$\s,]*)\}\s*(?:from\s*"([^"\n]+)")?;?/gm;
const declarationPattern = /^export (?=(?:async function|function|class|const) ([\w$]+))/gm;

/**
 * `modules` must be in dependency order, and the bundle has the exports of the last one. Modules that are not in the
 * list are imported from the bundle at `baseBundleUrl`.
 */
export function bundleModules(modules: readonly Module[], baseBundleUrl = ""): string {
  const variables = modules.map(({ name }) => variableOf(name));
  const used = new Set<string>();
  const bodies = modules.map((module) => transformModule(module, used));
  const external = [...used].filter((each) => !variables.includes(each));
  return [
    external.length === 0 ? "" : `import { ${external.join(", ")} } from "${baseBundleUrl}";`,
    ...bodies.map(({ text }, index) => `export const ${variables[index]} = (function () {\n${text}\n})();`),
    `export const { ${bodies.at(-1)?.exported.join(", ")} } = ${variables.at(-1)};`,
  ].join("\n");
}

function transformModule({ name, text }: Module, used: Set<string>): { text: string; exported: string[] } {
  const exports = new Map<string, string>();
  const body = text
    .replaceAll(declarationPattern, (_, declared: string) => {
      exports.set(declared, declared);
      return "";
    })
    .replaceAll(listPattern, (_, keyword: string, list: string, from: string | undefined) => {
      const names = [...list.matchAll(/([\w$]+)(?:\s+as\s+([\w$]+))?/g)];
      const source = from && variableOf(from);
      if (source) used.add(source);
      if (keyword === "import")
        return `const { ${names.map(([, a, b = a]) => `${a}: ${b}`).join(", ")} } = ${source};`;
      for (const [, inner = "", outer = inner] of names)
        exports.set(outer, source ? `${source}.${inner}` : inner);
      return "";
    });
  const unsupported = /^(import|export)\b[^(.].*/m.exec(body)?.[0];
  if (unsupported !== undefined)
    throw new Error(`failed to bundle ${name}: unsupported statement: ${unsupported.slice(0, 80)}`);
  const members = [...exports].map(([outer, inner]) => `${outer}: ${inner}`);
  return { text: `${body}\nreturn { ${members.join(", ")} };`, exported: [...exports.keys()] };
}

function variableOf(name: string): string {
  return `$${name.replaceAll(/\W/g, "_")}`;
}
