/**
 * Resolves the imports between Trivet's own files by their text. Node would look for each one's package.json and real
 * path, which is a third of the time that a node needs to load. The launcher has it loaded first into every thread.
 */
import { registerHooks } from "node:module";

const sources = new URL("../", import.meta.url).href;
/** Packages hold JavaScript. */
const ending = import.meta.url.slice(-3);
const format = ending === ".js" ? "module" : "module-typescript";

registerHooks({
  resolve(specifier, context, next) {
    const { parentURL } = context;
    const isOwn = /^[#.]/.test(specifier) && specifier.endsWith(ending) && parentURL?.startsWith(sources);
    if (!isOwn) return next(specifier, context);
    const url = specifier.startsWith("#") ? sources + specifier.slice(1) : new URL(specifier, parentURL).href;
    return { url, format, shortCircuit: true };
  },
});
