/**
 * Parses the values that follow a built-in add-on's name, such as the address range in `trivet enable loadbalancer
 * 192.0.2.200-192.0.2.220`. Each add-on's handler is loaded on demand.
 */

interface AddonSetting {
  /** Applies the values. If they are invalid, rejects without changing anything. */
  set(dataDir: string, words: readonly string[], warn: (text: string) => void): Promise<void>;
  /** Returns one line that describes the current setting. */
  describe(dataDir: string): Promise<string>;
}

interface Grammar {
  /** Matches the add-on's values, including malformed ones, so that a typo is not mistaken for an add-on name. */
  argument: RegExp;
  load(): Promise<AddonSetting>;
}

const grammars = new Map<string, Grammar>([
  [
    "loadbalancer",
    {
      argument: /^(nodes$|\d+\.|[\da-f]{0,4}:)/i,
      load: async () => (await import("#ops/setup/addresses/pool.ts")).poolSetting,
    },
  ],
]);

/** Splits the arguments into add-on names and the setting values that follow them. */
export async function parseAddonArguments(
  args: readonly string[],
): Promise<{ words: string[]; settings: { setting: AddonSetting; given: string[] }[] }> {
  const words: string[] = [];
  const settings: { setting: AddonSetting; given: string[] }[] = [];
  let grammar: Grammar | undefined;
  for (const word of args) {
    if (grammar?.argument.test(word)) {
      settings.at(-1)!.given.push(word);
      continue;
    }
    words.push(word);
    grammar = grammars.get(word);
    if (grammar !== undefined) settings.push({ setting: await grammar.load(), given: [] });
  }
  return { words, settings };
}
