/** Reads /etc/default/trivet: shell-style assignments, which are never executed. */
import { readFileSync } from "node:fs";
import { hasCode } from "#lib/base/errors.ts";

export const environmentFile = "/etc/default/trivet";

export interface EnvironmentFile {
  variables: Record<string, string>;
  /** One message for each line that was skipped. A message never quotes a value, which may contain a password. */
  errors: string[];
}

const assignment = /^(?:export\s+)?([A-Za-z_]\w*)\s*=(.*)$/;
const commentOrExport = /^(?:#.*|export(?:\s+\w+)+)?$/;
const valueAndComment =
  /^\s*?(?:'(?<literal>[^']*)'|"(?<quoted>[^"]*)"|(?<bare>|[^\s"'`“”„‘’‚«»].*?))(?:\s+#.*)?$/;
/** A shell would read a second assignment or command here. */
const secondStatement = /\s\w+=|;(\s|$)/;
/** A backslash before a letter or digit is literal, as in DOMAIN\user. */
const shellEscape = /\\(?![\p{L}\d])/u;
const reference = /\$(?:([A-Za-z_]\w*)|\{([^}]*)\}|\()/g;

/** A missing file has no variables. Neither has a file that only root may read, for other users. */
export function readEnvironmentFile(path = environmentFile): EnvironmentFile {
  try {
    const bytes = readFileSync(path);
    // Windows PowerShell writes UTF-16.
    const encoding = { fffe: "utf-16le", feff: "utf-16be" }[bytes.toString("hex", 0, 2)];
    return parse(new TextDecoder(encoding).decode(bytes), path);
  } catch (error) {
    if (hasCode(error, "ENOENT", "EACCES")) return { variables: {}, errors: [] };
    throw error;
  }
}

function parse(text: string, path: string): EnvironmentFile {
  const variables = new Map<string, string>();
  const errors: string[] = [];
  for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
    if (commentOrExport.test(line.trim())) continue;
    try {
      variables.set(...parseAssignment(line.trim(), variables));
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      errors.push(`${path}:${index + 1}: ${error.message}`);
    }
  }
  // The order is part of containerd's configuration digest.
  return { variables: Object.fromEntries([...variables].sort(([a], [b]) => (a < b ? -1 : 1))), errors };
}

function parseAssignment(line: string, earlier: ReadonlyMap<string, string>): [name: string, value: string] {
  if (line.includes("\0") || line.includes("\uFFFD"))
    throw new SyntaxError("the line is not valid UTF-8 text");
  const [, name, rest = ""] = assignment.exec(line) ?? [];
  if (name === undefined) throw new SyntaxError("expected NAME=VALUE");
  const parts = valueAndComment.exec(rest)?.groups;
  if (parts === undefined) throw new SyntaxError(`the value of ${name} has unbalanced or unsupported quotes`);
  const { literal, quoted, bare = "" } = parts;
  if (secondStatement.test(bare))
    throw new SyntaxError(
      `expected one NAME=VALUE per line, without ";"; otherwise put the value of ${name} in quotes`,
    );
  if (shellEscape.test(quoted ?? bare))
    throw new SyntaxError(
      `"\\" is not an escape character; write the value of ${name} on one line, in single quotes`,
    );
  const value = literal ?? expand(quoted ?? bare, earlier);
  if (name === "TRIVET_CONTAINERD" && value !== "host" && value !== "")
    throw new SyntaxError(`${name} must be "host" or empty`);
  return [name, /^https?_proxy$/i.test(name) ? escapeUserInfo(value) : value];
}

function expand(value: string, variables: ReadonlyMap<string, string>): string {
  return value.replace(
    reference,
    (text, plain: string | undefined, braced: string | undefined, at: number) => {
      const known = variables.get(plain ?? braced ?? "");
      if (known !== undefined) return known;
      const isInPassword = braced === undefined && value.includes("@", at);
      if (isInPassword) return text;
      throw new SyntaxError(
        '"$" must name a variable from an earlier line; put a literal "$" in single quotes',
      );
    },
  );
}

/** In a URL, "#", "/" and "?" would end the authority. Existing escapes are kept. */
function escapeUserInfo(url: string): string {
  return url.replace(
    /^(\w+:\/\/|)(.*)@/,
    (_, scheme: string, userInfo: string) =>
      `${scheme}${userInfo.replace(/%(?![\da-f]{2})|[^\w%:$&+,;=]/giu, encodeURIComponent)}@`,
  );
}
